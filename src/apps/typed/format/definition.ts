/** The TypeScript types of a typed state machine's definition. The types of its client are inferred from these. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { StateMachineFactory } from '../../../node/machine/contract.ts';

export type SchemaIssue = StandardSchemaV1.Issue;

/** Options of `CommandContext.after`. */
export interface TimerOptions {
  /**
   * Names the timer, for `cancel`. A pending timer with the same id is replaced.
   * @defaultValue none: the timer cannot be cancelled
   */
  readonly id?: string;
}

/**
 * The logs to which a machine emits events, by name. Each name maps to the schema of events that are stored as JSON, or
 * to `'bytes'` for events that are raw bytes.
 */
export type EventSchemas = Readonly<Record<string, StandardSchemaV1 | 'bytes'>>;

/** The type of the event that `emit` takes for a log with this schema. */
export type EventOf<Schema> = Schema extends StandardSchemaV1 ? StandardSchemaV1.InferInput<Schema> : Uint8Array;
/** The type of the event that is stored in a log with this schema: the schema's output. */
export type StoredEventOf<Schema> = Schema extends StandardSchemaV1 ? StandardSchemaV1.InferOutput<Schema> : Uint8Array;

/** The schema of a machine's settings. Its input and its output are objects. */
export type SettingsSchema = StandardSchemaV1<object | undefined, object>;

/** A value that is read-only, including all nested values. */
export type Frozen<Value> = Value extends object ? { readonly [Key in keyof Value]: Frozen<Value[Key]> } : Value;

/** What handlers read as `settings`: the output of the schema. A machine without a schema has an empty object. */
export type SettingsIn<Schema> = Schema extends StandardSchemaV1
  ? Frozen<StandardSchemaV1.InferOutput<Schema>>
  : Record<never, never>;

/** The settings that a machine is started with: the input of its schema. `Of` is `typeof machine`. */
export type SettingsOf<Of> = Of extends { readonly definition: { readonly settings: infer Schema } }
  ? [Schema] extends [null]
    ? Record<string, never>
    : NonNullable<StandardSchemaV1.InferInput<Extract<Schema, StandardSchemaV1>>>
  : object;

/** Makes the option `settings` compulsory for a machine whose schema has a field without a default. */
export type SettingsOption<Of> =
  Record<never, never> extends SettingsOf<Of> ? unknown : { readonly settings: SettingsOf<Of> };

/** The context that `state`, migrations and queries receive. The context of a command extends it. */
export interface SettingsContext<Settings = unknown> {
  /**
   * The settings in force at this point in the log, after parsing by the machine's schema. They are frozen.
   * For instance: `command((state, _input, { settings }) => (state.totalCents += settings.priceCents))`.
   */
  readonly settings: Settings;
}

/** One method of `CommandLog`. As in pino, the fields come first and are optional. An error becomes the field `err`. */
export interface LogMethod {
  (message: string): void;
  (fields: object, message?: string): void;
}

/** The logger of a command or timer. Its methods never throw, and have no effect on the state or the result. */
export interface CommandLog {
  /** Details that help to find a fault. */
  readonly debug: LogMethod;
  /** A normal event. */
  readonly info: LogMethod;
  /** Something has gone wrong, but the command can go on. */
  readonly warn: LogMethod;
  /** Something has failed and needs attention. */
  readonly error: LogMethod;
}

/**
 * What a command can do besides changing the state. If the command throws, none of these effects happen. The context is
 * valid only while the command runs.
 */
export interface CommandContext<
  Timers extends Handlers = Handlers,
  Events extends EventSchemas = EventSchemas,
  Settings = unknown,
> extends SettingsContext<Settings> {
  /** The log's time at this entry, in milliseconds since 1970. It never decreases. `Date.now()` gives the same. */
  readonly now: number;
  /** The index of this log entry. Calls that were batched into one entry have the same index. */
  readonly index: number;
  /**
   * Writes to the `logger` of the node or worker that leads. A line appears once in the cluster, although the command
   * runs on every worker and again in replays. Unlike the other effects, the line also appears if the command throws,
   * and then has the field `outcome`. A crash of the leader can lose the lines of the commands that were in flight.
   *
   * The fields are copied at once, up to about 8 KiB. Getters and `toJSON` are not called.
   * For instance: `context.log.info({ seat, user }, 'seat held')`.
   */
  readonly log: CommandLog;
  /**
   * Returns a number in [0, 1) that is the same on every worker. Within a command, `Math.random()` behaves the same
   * way. Never use the number for secrets.
   */
  random(): number;
  /**
   * Sets a timer that runs the handler `name` once, when `millis` have passed on the log's clock. The handler may be in
   * `timers` or in `commands`. The name and the input are checked when the timer is set. TypeScript checks them too,
   * if `timers` is written above `commands` in the machine's definition.
   */
  after<Name extends keyof Timers & string>(
    millis: number,
    name: Name,
    ...rest: undefined extends InputOf<Timers[Name]>
      ? [input?: InputOf<Timers[Name]>, options?: TimerOptions]
      : [input: InputOf<Timers[Name]>, options?: TimerOptions]
  ): void;
  /** Removes the pending timer with this id. Returns whether there was one. */
  cancel(id: string): boolean;
  /**
   * Appends an event of at most 1 MiB to one of the logs in `events`, as part of this log entry. The output of the
   * log's schema is stored as JSON. Throws if the schema refuses the event, or if JSON would lose a part of it.
   */
  emit<Log extends keyof Events & string>(log: Log, event: EventOf<Events[Log]>): void;
}

/**
 * The last argument of `command` and `query`.
 * @example const options = { revision: 2 };
 */
export interface RevisionOptions {
  /**
   * Raise this whole number when callers of the new handler must not be answered by the old one, for example because the
   * result has a new field. During a rolling deploy, a restarted node then holds its calls of this handler back until
   * its own code runs. Otherwise the running rules answer them.
   * @defaultValue 1
   */
  readonly revision?: number;
}

/** A command or query. `Input` is what a caller passes, and `Result` what it gets. */
export interface Handler<Input = unknown, Result = unknown> {
  /** The schema of the input; null if the handler takes no input. */
  readonly schema: StandardSchemaV1 | null;
  /** The user's function that implements the command or query. */
  readonly run: (state: never, input: never, context: never) => unknown;
  /** See `RevisionOptions.revision`. */
  readonly revision: number;
  /** Carries the input and result types for the compiler. It is never set at run time. */
  readonly types?: { readonly input: Input; readonly result: Result };
}

/** Commands or queries by their names. */
export type Handlers = Readonly<Record<string, Handler>>;

/** What a caller passes to a command or query; `undefined` if it takes nothing. */
export type InputOf<Of extends Handler> = NonNullable<Of['types']>['input'];
/** What a caller gets from a command or query. */
export type ResultOf<Of extends Handler> = NonNullable<Of['types']>['result'];

/** Makes a handler that returns a promise fail to compile. */
export type Synchronous<Result> = Result &
  (Result extends PromiseLike<unknown> ? 'a handler cannot be async' : unknown);

/** Makes a command, with or without an input. Its handler changes `state` in place. */
export interface CommandBuilder<
  State,
  Timers extends Handlers = Handlers,
  Events extends EventSchemas = EventSchemas,
  Settings = unknown,
> {
  <Schema extends StandardSchemaV1, Result>(
    schema: Schema,
    run: (
      state: State,
      input: StandardSchemaV1.InferOutput<Schema>,
      context: CommandContext<Timers, Events, Settings>,
    ) => Synchronous<Result>,
    options?: RevisionOptions,
  ): Handler<StandardSchemaV1.InferInput<Schema>, Result>;
  <Result>(
    run: (state: State, input: undefined, context: CommandContext<Timers, Events, Settings>) => Synchronous<Result>,
    options?: RevisionOptions,
  ): Handler<undefined, Result>;
}

/** Makes a query, with or without an input. Its handler cannot change `state`, and has no clock and no randomness. */
export interface QueryBuilder<State, Settings = unknown> {
  <Schema extends StandardSchemaV1, Result>(
    schema: Schema,
    run: (
      state: State,
      input: StandardSchemaV1.InferOutput<Schema>,
      context: SettingsContext<Settings>,
    ) => Synchronous<Result>,
    options?: RevisionOptions,
  ): Handler<StandardSchemaV1.InferInput<Schema>, Result>;
  <Result>(
    run: (state: State, input: undefined, context: SettingsContext<Settings>) => Synchronous<Result>,
    options?: RevisionOptions,
  ): Handler<undefined, Result>;
}

/**
 * How long a machine remembers idempotency keys, and how much room they may take. All times are in milliseconds on the
 * log's clock, from the first use of a key. A deploy that changes the times changes them only for new keys.
 *
 * One scope can use 8/9 of each limit. So it can go on for ever with `8/9 * maxKeys` keyed calls in each window, as long
 * as these calls, at 56 bytes plus the size of the result each, also fit into `8/9 * maxBytes`. The defaults allow 9,200
 * calls a second with small results, and at least 5,000 with results of 200 bytes.
 * @example
 * const idempotency = { windowMillis: 5 * 60_000, commands: { charge: { windowMillis: 24 * 3_600_000 } } };
 */
export interface IdempotencyOptions {
  /**
   * For this long, a key is never forgotten. If such keys leave no room, calls with new keys fail with OVERLOADED.
   * @defaultValue `keepMillis` if that is given, and otherwise 120,000 (two minutes)
   */
  readonly windowMillis?: number;
  /**
   * After its window, a key stays until it has this age, unless its room is needed. It cannot be below `windowMillis`.
   * If only `keepMillis` is given, it is the window too.
   * @defaultValue 86,400,000 (a day), or the window if that is longer
   */
  readonly keepMillis?: number;
  /**
   * The most keys that are remembered, up to 8,000,000.
   * @defaultValue 1,250,000
   */
  readonly maxKeys?: number;
  /**
   * The most memory that the keys and their results take, from 16 MiB to 3 GiB. A deploy needs copies of them.
   * @defaultValue 168 MiB, but at most a quarter of the machine's memory; at least 320 bytes for each key if `maxKeys` is
   * given
   */
  readonly maxBytes?: number;
  /**
   * Another window for the keys of some commands, by the name of the command. It may exceed `keepMillis`.
   * @defaultValue none: all commands have the machine's window
   */
  readonly commands?: Readonly<Record<string, { readonly windowMillis: number }>>;
}

/** Adds one to a decimal number at the type level: `Successor<'19'>` is `'20'`. */
export type Successor<Digits extends string> = Digits extends `${infer Tens}9`
  ? `${Tens extends '' ? 1 : Successor<Tens>}0`
  : {
      [Last in 0 | 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8]: Digits extends `${infer Tens}${Last}`
        ? `${Tens}${[1, 2, 3, 4, 5, 6, 7, 8, 9][Last]}`
        : never;
    }[0 | 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8];

/**
 * The type that the migration to version `To` must return: the input of the next migration, or `State` if there is no
 * next one. `Olds` maps each version to the input type of its migration.
 */
export type Migrated<To, Olds, State> = [Successor<`${To & (number | string)}`>] extends [
  `${infer Next extends number}`,
]
  ? Olds extends Record<Next, infer Old>
    ? Old
    : State
  : State;

/** Limits what a machine keeps for `scriptorium rollback`: its state from before a migration, and the calls since. */
export interface RollbackBounds {
  /**
   * How long the earlier state is kept after the migration, in milliseconds on the log's clock. With 0 it is not kept.
   * @defaultValue 86,400,000 (a day)
   */
  readonly keepMillis?: number;
  /**
   * The most commands and timers that are recorded after a migration, at most 8,000,000. Recording also stops when the
   * recorded calls reach `max(256 * maxCalls, 16 MiB)` bytes, or a quarter of a memory below 1 GiB. A rollback replays
   * the recorded calls, and blocks writes while it does so.
   * Calls that were made after recording stopped are lost in a rollback.
   * @defaultValue 1,000,000
   */
  readonly maxCalls?: number;
}

/**
 * Where a command or query has the key that picks its shard: the name of a field of its input, or `true` if the input
 * itself is the key. The key must be a string. With `null`, the call has no key, and the caller picks the shard.
 */
export type ShardKey = string | true | null;

/** The argument of `defineMachine`. Write `settings` and `state` first: types are inferred from the top down. */
export interface MachineDefinition<
  State,
  Commands extends Handlers,
  Queries extends Handlers,
  Timers extends Handlers,
  Events extends EventSchemas = EventSchemas,
  Olds = unknown,
  Schema extends SettingsSchema | null = null,
> {
  /** The identity of the machine, independent of its file name. The cluster refuses code that has another name. */
  readonly name: string;
  /** The version of the state's shape, counted from 1; by default 1. The code may change without a new version. */
  readonly version?: number;
  /**
   * The schema of the values that the machine is started with, such as a price. Its input and output must be plain
   * objects of JSON values. Settings are refused if they have a field that the schema strips, such as a misspelt one.
   * Settings are stored in the log with the code, so changing them takes a deploy.
   * For instance: `settings: z.object({ priceCents: z.number().int().default(500) })`.
   * @defaultValue none: the machine refuses all settings
   */
  readonly settings?: Schema;
  /** Makes the initial state: an object of plain data. */
  readonly state: (context: SettingsContext<SettingsIn<Schema>>) => State;
  /**
   * Functions that convert the state from one version to the next, keyed by the new version. A migration declares the
   * type of the state that it takes. It must return the input type of the next migration, and the last migration must
   * return the type of `state`. A new top-level field needs no migration, because `state` supplies its initial value.
   * For instance: `migrations: { 2: (old: { cents: number }): State => ({ money: { cents: old.cents } }) }`.
   */
  readonly migrations?: {
    readonly [To in keyof Olds]: (
      old: Olds[To],
      context: SettingsContext<SettingsIn<NoInfer<Schema>>>,
    ) => NoInfer<Migrated<To, Olds, State>>;
  };
  /** How many idempotency keys are remembered, and for how long. */
  readonly idempotency?: IdempotencyOptions;
  /** How long the state from before a migration is kept, so that the migration can be rolled back. */
  readonly rollback?: RollbackBounds;
  /**
   * The named logs to which commands emit events. The logs exist as soon as the code is deployed. Clients cannot append
   * to them, delete them, or become their only writer with `acquire`.
   * @defaultValue No logs are declared, and commands may emit any event to any log. If a log begins with an event,
   * clients cannot append to that log or acquire it, but can delete it.
   */
  readonly events?: Events;
  /** Commands that only timers run. No client can call them. */
  readonly timers?: (command: CommandBuilder<State, Handlers, Events, SettingsIn<Schema>>) => Timers;
  /** The handlers that change the state, by name, each with its input schema. A handler that throws changes nothing. */
  readonly commands: (command: CommandBuilder<State, Timers, Events, SettingsIn<Schema>>) => Commands;
  /** The handlers that only read the state, by name. */
  readonly queries?: (query: QueryBuilder<State, SettingsIn<Schema>>) => Queries;
  /**
   * For a machine with several shards: where each command or query has its key, by its name. Clients then send each
   * call to the shard that holds its key, and a shard refuses any other key with INVALID_INPUT. Every command must be
   * listed. For instance: `shardKeys: { charge: 'tenant', owed: true, reset: null }`.
   * @defaultValue none: the caller picks a shard with `shard(key)`, and no shard checks the key
   */
  readonly shardKeys?: Readonly<Record<string, ShardKey>>;
}

/** A definition after it was checked, with its defaults and handlers. */
export interface CheckedDefinition<
  State = unknown,
  Commands extends Handlers = Handlers,
  Queries extends Handlers = Handlers,
  Events extends EventSchemas = EventSchemas,
  Schema extends SettingsSchema | null = SettingsSchema | null,
> {
  /** The identity of the machine. The cluster refuses code that has another name. */
  readonly name: string;
  /** The version of the state's shape. */
  readonly version: number;
  /** The schema of its settings; null if it takes none. */
  readonly settings: Schema;
  /** Makes the initial state. */
  readonly state: (context: never) => State;
  /** For each version, the function that converts the state from the previous version. */
  readonly migrations: Readonly<Record<number, (old: never, context: never) => object>>;
  /** The options for idempotency keys as they were given. Their defaults depend on the version of the runtime. */
  readonly idempotency: IdempotencyOptions;
  /** How long the state from before a migration is kept. */
  readonly rollback: Required<RollbackBounds>;
  /** The declared event logs, in an object without a prototype; null if the machine declares none. */
  readonly events: Events | null;
  /**
   * The handlers that only timers run, by name. Like `commands` and `queries`, this object has no prototype, so looking
   * up a name like "constructor" is safe.
   */
  readonly timers: Handlers;
  /** The handlers that change the state, by name. */
  readonly commands: Commands;
  /** The handlers that read the state, by name. */
  readonly queries: Queries;
  /** Where the commands and queries have their keys; null if the machine does not say. */
  readonly shardKeys: ReadonlyMap<string, ShardKey> | null;
}

/** What `defineMachine` returns. */
export interface Machine<
  State = unknown,
  Commands extends Handlers = Handlers,
  Queries extends Handlers = Handlers,
  Events extends EventSchemas = EventSchemas,
  Schema extends SettingsSchema | null = SettingsSchema | null,
> extends StateMachineFactory {
  /** What was given to `defineMachine`, with the defaults filled in. */
  readonly definition: CheckedDefinition<State, Commands, Queries, Events, Schema>;
}
