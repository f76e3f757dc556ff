/**
 * Checks the settings of a typed state machine against its schema.
 *
 * The log records the settings as the user gave them, without the schema's defaults and conversions. Each thread that
 * loads the code runs the schema on them again. The schema is part of the code, so a replay gets the same values.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { decodeSettings, encodeSettings, isPlainObject, type MachineSettings } from '../../../base/machine-settings.ts';
import type { CheckedDefinition } from '../format/definition.ts';
import { describeIssues, issuesOf, verdictOf } from './outcomes.ts';

/** A definition together with the settings that it runs with. */
export interface ConfiguredDefinition extends CheckedDefinition {
  /** The context that the definition's `state` function, its migrations and its queries receive. */
  readonly context: { readonly settings: MachineSettings };
}

export const configured = (definition: CheckedDefinition, settings: MachineSettings): ConfiguredDefinition => ({
  ...definition,
  context: Object.freeze({ settings }),
});

/**
 * Runs the schema on the `given` settings, and returns the frozen result. Throws BAD_OPTION with a message that names
 * each wrong or missing field.
 */
export function checkSettings({ name, settings: schema }: CheckedDefinition, given: unknown): MachineSettings {
  const text = encodeSettings(given);
  if (schema === null) {
    if (text === undefined) return decodeSettings(text);
    refuse(`the machine ${name} takes no settings; declare them in defineMachine, as \`settings: z.object({ … })\``);
  }
  // The schema gets a copy that is not frozen, because some libraries fill in their defaults in place.
  const verdict = verdictOf(schema, 'the settings', JSON.parse(text ?? '{}'));
  if (verdict.issues !== undefined) {
    const problem = text === undefined ? 'needs settings, and none were given' : 'refuses its settings';
    refuse(`the machine ${name} ${problem}: ${describeIssues(issuesOf(verdict.issues))}`);
  }
  const settings = decodeSettings(encodeSettings(verdict.value, "the schema's output for settings"));
  const dropped = findDropped(decodeSettings(text), verdict.value, 'settings');
  if (dropped !== null)
    refuse(`the schema of the machine ${name} does not keep ${dropped}; correct that name, or leave it out`);
  return settings;
}

/**
 * Returns the path of a field that is in `given` but not in the schema's output `kept`, or null if there is none.
 *
 * Most schemas strip unknown fields silently, which would hide two mistakes. A misspelt name would leave the default in
 * force. And `{ ...process.env }` would write the whole environment to the log, which records the settings as given.
 */
function findDropped(given: unknown, kept: unknown, path: string): string | null {
  const areArrays = Array.isArray(given) && Array.isArray(kept) && given.length === kept.length;
  if (!areArrays && !(isPlainObject(given) && isPlainObject(kept))) return null;
  for (const [key, value] of Object.entries(given as object)) {
    const below = areArrays ? `${path}[${key}]` : `${path}.${key}`;
    if (!Object.hasOwn(kept as object, key)) return below;
    const dropped = findDropped(value, Reflect.get(kept as object, key), below);
    if (dropped !== null) return dropped;
  }
  return null;
}

function refuse(message: string): never {
  throw new ScriptoriumError('BAD_OPTION', message);
}
