/** The option `--machine-settings`, which every command has that takes a state machine of the user's. */
import { readFileSync } from 'node:fs';
import { encodeSettings, type MachineSettings } from '../../base/machine-settings.ts';
import { badOption, text } from './options.ts';

export const settingsOption = text({
  placeholder: 'json-or-file',
  rule: 'a JSON object, or a file that has one',
  test: (value) => value !== '',
});

export const machineSettings = settingsOption({
  description: 'Settings of --machine: a JSON object, or a file with one. They are stored in the log: no secrets.',
});

/** The path that the option names; undefined if it is the JSON itself. */
export const settingsFileIn = (given: string | undefined): string | undefined =>
  given?.trimStart().startsWith('{') ? undefined : given;

/** Returns undefined if the option was not given. Throws BAD_OPTION if it has no settings that can be stored. */
export function readSettings(given: string | undefined, option = '--machine-settings'): MachineSettings | undefined {
  if (given === undefined) return undefined;
  const file = settingsFileIn(given);
  let settings: MachineSettings;
  try {
    settings = JSON.parse(file === undefined ? given : readFileSync(file, 'utf8'));
  } catch (error) {
    throw badOption(`${option} needs a JSON object, or a file that has one: ${(error as Error).message}`);
  }
  encodeSettings(settings, option);
  return settings;
}
