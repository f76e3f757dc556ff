/** What can be compared of two definitions in different threads, without running a command. */
import { inspect } from 'node:util';
import type { CheckedDefinition } from '../format/definition.ts';

const WHOLE = {
  depth: null,
  maxArrayLength: null,
  maxStringLength: null,
  breakLength: Infinity,
  compact: true,
  colors: false,
  sorted: false,
  showHidden: false,
  numericSeparator: false,
};

/** The keys name the parts of a definition for a message. */
export function traitsOf(definition: CheckedDefinition): Map<string, string> {
  const { name, version, idempotency, rollback, migrations, events, state } = definition;
  const traits = new Map<string, string>();
  const add = (part: string, read: () => unknown): void => {
    try {
      traits.set(part, inspect(read(), WHOLE));
    } catch {
      traits.set(part, 'unknown');
    }
  };
  add('its name, version or bounds', () => [name, version, idempotency, rollback, Object.keys(migrations)]);
  add('its initial state', () => state({ settings: {} } as never));
  add('its events', () => Object.keys(events ?? {}));
  for (const [log, schema] of Object.entries(events ?? {})) add(`the schema of events.${log}`, () => textOf(schema));
  for (const section of ['commands', 'queries', 'timers'] as const) {
    add(`its ${section}`, () => Object.keys(definition[section]));
    for (const [call, { schema }] of Object.entries(definition[section]))
      add(`the schema of ${section}.${call}`, () => textOf(schema));
  }
  return traits;
}

/** Without defaults, which may be drawn anew each time. */
function textOf(schema: unknown): string {
  const options = { target: 'draft-2020-12', libraryOptions: { unrepresentable: 'any' } };
  const described = Object(schema)['~standard']?.jsonSchema?.input(options);
  return JSON.stringify(described, (key, value) => (key === 'default' ? undefined : value));
}
