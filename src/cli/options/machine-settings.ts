/**
 * The option `--machine-settings`: values that the user's state machine reads, given as JSON or as a file with JSON.
 */
import { readFileSync } from 'node:fs';
import { encodeSettings, type MachineSettings } from '../../base/machine-settings.ts';
import { badOption, text } from './options.ts';

export const settingsOption = text({
  placeholder: 'json-or-file',
  rule: 'a JSON object, or the path of a file that contains one',
  test: (value) => value !== '',
});

export const machineSettings = settingsOption({
  description:
    'Settings for --machine: a JSON object, or a file that contains one. They are stored in the log, so do not ' +
    'include secrets.',
});

/** Returns the path of the settings file, or undefined if the option is missing or holds the JSON itself. */
export const settingsFileIn = (given: string | undefined): string | undefined =>
  given?.trimStart().startsWith('{') ? undefined : given;

/**
 * Parses the value of a settings option; undefined if the option was not given. Throws BAD_OPTION if the value cannot
 * be read, or cannot be stored in the log. `option` is the flag that the error names.
 */
export function readSettings(given: string | undefined, option = '--machine-settings'): MachineSettings | undefined {
  if (given === undefined) return undefined;
  const file = settingsFileIn(given);
  let settings: MachineSettings;
  try {
    settings = JSON.parse(file === undefined ? given : readFileSync(file, 'utf8'));
  } catch (error) {
    throw badOption(`${option} must be a JSON object, or a file that contains one: ${(error as Error).message}`);
  }
  encodeSettings(settings, option); // called only for its checks
  return settings;
}
