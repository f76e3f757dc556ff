/**
 * `defineMachine`, which validates the definition of a typed state machine and returns a factory for it. A running
 * machine patches and freezes JavaScript's built-ins. Merely defining a machine does not, so an application can safely
 * import its machine's module. Nor does it load the code that runs machines, which an application's thread never needs.
 */

import { types } from 'node:util';
import { ScriptoriumError } from '../../../base/errors.ts';
import { nearest } from '../../../base/options.ts';
import { requireModule } from '../../../base/require-module.ts';
import { checkNodeVersion } from '../../../base/supported-node.ts';
import { CALL_NAME, isTakenLogName } from '../format/calls.ts';
import type {
  CheckedDefinition,
  EventSchemas,
  Handler,
  Handlers,
  IdempotencyOptions,
  Machine,
  MachineDefinition,
  SettingsSchema,
  ShardKey,
} from '../format/definition.ts';
import { DEFAULT_REVISION } from '../format/revisions.ts';
import { IDEMPOTENCY_RANGES } from '../keys/options.ts';
import { markOrigin } from './origin.ts';

const FIELDS = [
  'name',
  'version',
  'settings',
  'state',
  'migrations',
  'idempotency',
  'rollback',
  'events',
  'timers',
  'commands',
  'queries',
  'shardKeys',
];
const DAY_MILLIS = 24 * 60 * 60 * 1000;
const BOUNDS = {
  rollback: {
    keepMillis: { min: 0, defaultValue: DAY_MILLIS, max: 2 ** 45 },
    maxCalls: { min: 1, defaultValue: 1_000_000, max: 8_000_000 },
  },
};
const MAX_VERSION = 2 ** 31;

/**
 * Defines a state machine whose state is plain data and whose commands and queries are functions. Export the result
 * from a module of its own, import it in the application, and pass it to `startNode`.
 * @throws BAD_OPTION if the definition is invalid. The message names the mistake.
 * @example
 * export default defineMachine({
 *   name: 'counter',
 *   state: () => ({ count: 0 }),
 *   commands: (command) => ({ add: command(z.number(), (state, amount) => (state.count += amount)) }),
 *   queries: (query) => ({ count: query((state) => state.count) }),
 * });
 */
export function defineMachine<
  State extends object,
  Commands extends Handlers,
  Queries extends Handlers = Record<never, never>,
  Timers extends Handlers = Handlers,
  Events extends EventSchemas = EventSchemas,
  Olds = unknown,
  Schema extends SettingsSchema | null = null,
>(
  definition: MachineDefinition<State, Commands, Queries, Timers, Events, Olds, Schema>,
): Machine<State, Commands, Queries, Events, NoInfer<Schema>> {
  const checked = check(definition) as CheckedDefinition<State, Commands, Queries, Events, Schema>;
  const factory = (settings: unknown) => {
    checkNodeVersion();
    const { TypedMachine } = requireModule<typeof import('./machine.ts')>(import.meta.url, './machine.js');
    return new TypedMachine(checked, settings);
  };
  return markOrigin(Object.assign(factory, { definition: checked }), defineMachine);
}

function check(given: unknown): CheckedDefinition {
  const fields = fieldsOf(given, 'the definition', FIELDS);
  const { name, version = 1, settings = null, state, migrations = {} } = fields;
  if (typeof name !== 'string' || !CALL_NAME.test(name))
    refuse('`name` must be 1 to 200 ASCII characters without spaces');
  checkInteger(version, '`version`', MAX_VERSION);
  if (settings !== null && !isSchema(settings))
    refuse('`settings` must be a Standard Schema (zod, valibot, arktype…); pass the values themselves to `startNode`');
  checkFunction(state, '`state`', 'state: () => ({ count: 0 })');
  for (const [to, migration] of Object.entries(fieldsOf(migrations, '`migrations`'))) {
    if (!/^[1-9]\d*$/.test(to) || Number(to) < 2 || Number(to) > version)
      refuse(
        `migrations.${to}: the key must be the version that the migration leads to, ` +
          `from 2 up to \`version\` (${version})`,
      );
    checkFunction(migration, `migrations.${to}`, '(old) => ({ ...old, prices: new Map() })');
  }
  const commands = handlersOf(fields.commands, 'commands', 'command');
  const timers = handlersOf(fields.timers ?? (() => ({})), 'timers', 'command');
  const queries = handlersOf(fields.queries ?? (() => ({})), 'queries', 'query');
  const twice = Object.keys(timers).find((one) => one in commands);
  if (twice !== undefined)
    refuse(`${twice} is in both \`timers\` and \`commands\`; remove one of the two (a timer can also run a command)`);
  const events = fields.events === undefined ? null : eventsOf(fields.events);
  return {
    name,
    version,
    settings,
    state,
    migrations,
    idempotency: idempotencyOf(fields.idempotency, commands),
    rollback: boundsOf('rollback', fields.rollback),
    events,
    timers,
    commands,
    queries,
    shardKeys: fields.shardKeys === undefined ? null : shardKeysOf(fields.shardKeys, commands, queries),
  } as CheckedDefinition;
}

function eventsOf(given: unknown): EventSchemas {
  const events = fieldsOf(given, '`events`');
  for (const [name, schema] of Object.entries(events)) {
    if (!CALL_NAME.test(name)) refuse(`events.${name}: a name must be 1 to 200 ASCII characters without spaces`);
    if (isTakenLogName(name))
      refuse(`events.${name}: the name is reserved for the client's \`logs.${name}\`; choose another name`);
    if (schema !== 'bytes' && !isSchema(schema))
      refuse(`events.${name} must be a Standard Schema (zod, valibot, arktype…) or 'bytes'`);
    if (Object(schema).async === true)
      refuse(`the schema of events.${name} is async, but a state machine cannot wait; use a synchronous schema`);
  }
  return Object.freeze(Object.assign(Object.create(null), events));
}

function shardKeysOf(given: unknown, commands: Handlers, queries: Handlers): ReadonlyMap<string, ShardKey> {
  const keys = new Map(Object.entries(fieldsOf(given, '`shardKeys`')));
  for (const [name, key] of keys) {
    const handlers = [commands[name] ?? [], queries[name] ?? []].flat();
    if (handlers.length === 0)
      refuse(
        `shardKeys.${name}: the machine has no such command or query${nearest(name, Object.keys({ ...commands, ...queries }))}`,
      );
    if (key !== null && key !== true && typeof key !== 'string')
      refuse(`shardKeys.${name} must be the name of a field of the input, true if the input is the key, or null`);
    if (key !== null && handlers.some(({ schema }) => schema === null))
      refuse(`shardKeys.${name} must be null, because ${name} takes no input`);
  }
  const missing = Object.keys(commands).find((name) => !keys.has(name));
  if (missing !== undefined)
    refuse(
      `\`shardKeys\` lacks the command ${missing}; name its key, or give it null to let the caller pick the shard`,
    );
  return keys as Map<string, ShardKey>;
}

function idempotencyOf(given: unknown, commands: Handlers): IdempotencyOptions {
  const fields = fieldsOf(given ?? {}, '`idempotency`', [...Object.keys(IDEMPOTENCY_RANGES), 'commands']);
  for (const [key, { min, max }] of Object.entries(IDEMPOTENCY_RANGES))
    if (fields[key] != null) checkInteger(fields[key], `idempotency.${key}`, max, min);
  const options: IdempotencyOptions = Object.fromEntries(Object.entries(fields).filter(([, value]) => value != null));
  if ((options.windowMillis ?? 0) > (options.keepMillis ?? Infinity))
    refuse('idempotency.keepMillis cannot be below idempotency.windowMillis, during which a key is never forgotten');
  for (const [name, own] of Object.entries(fieldsOf(options.commands ?? {}, '`idempotency.commands`'))) {
    const path = `idempotency.commands.${name}`;
    if (!(name in commands)) refuse(`${path}: the machine has no such command${nearest(name, Object.keys(commands))}`);
    const { windowMillis } = fieldsOf(own, path, ['windowMillis']);
    checkInteger(windowMillis, `${path}.windowMillis`, IDEMPOTENCY_RANGES.windowMillis.max);
  }
  return options;
}

function boundsOf(section: keyof typeof BOUNDS, given: unknown = {}): object {
  const fields = fieldsOf(given, `\`${section}\``, Object.keys(BOUNDS[section]));
  const bounds = Object.entries(BOUNDS[section]).map(([key, { min, defaultValue, max }]) => {
    const value = fields[key] ?? defaultValue;
    checkInteger(value, `${section}.${key}`, max, min);
    return [key, value];
  });
  return Object.fromEntries(bounds);
}

/**
 * Calls `make`, which is the definition's `commands`, `timers` or `queries` function, and validates the handlers that
 * it returns. `builder` is the name that error messages use for the argument of `make`: `command` or `query`.
 */
function handlersOf(make: unknown, section: string, builder: string): Handlers {
  const example = `${builder}(Schema, (state, input) => …)`;
  checkFunction(make, `\`${section}\``, `${section}: (${builder}) => ({ name: ${example} })`);
  const built = new Map<unknown, readonly unknown[]>();
  const build = (...parts: unknown[]): object => {
    const token = {};
    built.set(token, parts);
    return token;
  };
  const handlers: Record<string, Handler> = Object.create(null);
  for (const [name, token] of Object.entries(fieldsOf(make(build), `what \`${section}\` returns`))) {
    const path = `${section}.${name}`;
    if (!CALL_NAME.test(name)) refuse(`${path}: a name must be 1 to 200 ASCII characters without spaces`);
    if (name === 'then') refuse(`${path}: \`await\` would mistake the client for a promise; choose another name`);
    const given = built.get(token) ?? refuse(`${path} must be made by the builder, as in ${name}: ${example}`);
    const last = given.at(-1);
    const hasOptions = given.length > 1 && (last === undefined || (typeof last === 'object' && !isSchema(last)));
    const parts = hasOptions ? given.slice(0, -1) : given;
    const options = fieldsOf((hasOptions && last) || {}, `the last argument of ${path}`, ['revision']);
    const { revision = DEFAULT_REVISION } = options;
    checkInteger(revision, `the revision of ${path}`, MAX_VERSION);
    if (section === 'timers' && options.revision !== undefined)
      refuse(`${path} needs no revision, because no client calls a timer; leave it out`);
    const run = parts.at(-1);
    checkFunction(run, `the handler of ${path}`, example);
    if (parts.length > 2 || (parts.length === 2 && !isSchema(parts[0])))
      refuse(`${path}: the only argument allowed before the handler is one Standard Schema (zod, valibot, arktype…)`);
    if (parts.length === 1 && isSchema(run)) refuse(`${path} has a schema but no handler; write ${example}`);
    const schema = parts.length === 2 ? (parts[0] as Handler['schema']) : null;
    if (schema !== null && 'async' in schema && schema.async === true)
      refuse(`the schema of ${path} is async; a state machine cannot wait, so make such checks before the call`);
    handlers[name] = { schema, run, revision };
  }
  return Object.freeze(handlers);
}

const isSchema = (value: unknown): boolean => typeof Object(value)['~standard']?.validate === 'function';

function fieldsOf(value: unknown, what: string, known?: readonly string[]): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) refuse(`${what} must be an object`);
  const unknown = known && Object.keys(value).find((key) => !known.includes(key));
  if (unknown !== undefined) refuse(`${what} has no field \`${unknown}\`; the valid fields are ${known?.join(', ')}`);
  return value as Record<string, unknown>;
}

function checkInteger(value: unknown, what: string, max: number, min = 1): asserts value is number {
  if (typeof value !== 'number' || !Number.isInteger(value) || value < min || value > max)
    refuse(`${what} must be an integer from ${min} to ${max}`);
}

function checkFunction(value: unknown, what: string, example: string): asserts value is (given: unknown) => unknown {
  if (typeof value !== 'function') refuse(`${what} must be a function, like ${example}`);
  if (types.isAsyncFunction(value) || types.isGeneratorFunction(value))
    refuse(`${what} is async or a generator; a state machine cannot wait, so emit an event and do the work outside`);
}

function refuse(why: string): never {
  throw new ScriptoriumError('BAD_OPTION', `defineMachine: ${why}`);
}
