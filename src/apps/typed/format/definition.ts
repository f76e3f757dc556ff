/** The types of a typed state machine, from which those of its client follow. No code. */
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

/** The logs that a machine emits to, by their names: the schema of a log's events, which are stored as JSON, or `'bytes'`. */
export type EventSchemas = Readonly<Record<string, StandardSchemaV1 | 'bytes'>>;

/** What `emit` takes for a log that is declared so. */
export type EventOf<Schema> = Schema extends StandardSchemaV1 ? StandardSchemaV1.InferInput<Schema> : Uint8Array;
/** What its schema makes of that. */
export type StoredEventOf<Schema> = Schema extends StandardSchemaV1 ? StandardSchemaV1.InferOutput<Schema> : Uint8Array;

/** The schema of a machine's settings. It takes and gives an object. */
export type SettingsSchema = StandardSchemaV1<object | undefined, object>;

/** A value that cannot be changed at any level. */
export type Frozen<Value> = Value extends object ? { readonly [Key in keyof Value]: Frozen<Value[Key]> } : Value;

/** What handlers read as `settings`: the output of the schema. A machine without a schema has an empty object. */
export type SettingsIn<Schema> = Schema extends StandardSchemaV1
  ? Frozen<StandardSchemaV1.InferOutput<Schema>>
  : Record<never, never>;

/** The settings that a machine is started with: the input of its schema. Give `typeof machine`. */
export type SettingsOf<Of> = Of extends { readonly definition: { readonly settings: infer Schema } }
  ? [Schema] extends [null]
    ? Record<string, never>
    : NonNullable<StandardSchemaV1.InferInput<Extract<Schema, StandardSchemaV1>>>
  : object;

/** Makes the option `settings` compulsory for a machine whose schema has a field without a default. */
export type SettingsOption<Of> =
  Record<never, never> extends SettingsOf<Of> ? unknown : { readonly settings: SettingsOf<Of> };

/** What `state`, a migration and a query are given. A command has the same in its context. */
export interface SettingsContext<Settings = unknown> {
  /**
   * What the machine's schema has made of the settings that are in force at this place in the log. They are frozen.
   * For instance: `command((state, _input, { settings }) => (state.totalCents += settings.priceCents))`.
   */
  readonly settings: Settings;
}

/** What a command can do besides changing the state. If it throws, none of it happens. Valid only during the command. */
export interface CommandContext<
  Timers extends Handlers = Handlers,
  Events extends EventSchemas = EventSchemas,
  Settings = unknown,
> extends SettingsContext<Settings> {
  /** The log's time at this entry, in milliseconds since 1970. It never decreases. `Date.now()` gives the same. */
  readonly now: number;
  /** The index of this log entry. Calls that have travelled together share it. */
  readonly index: number;
  /** A number in [0, 1), the same on every worker. `Math.random()` does the same. Never use it for secrets. */
  random(): number;
  /**
   * Runs the handler `name` once, when `millis` of logged time have passed. It is one of `timers` or of `commands`. Name
   * and input are checked now, and by the compiler if `timers` stands before `commands`.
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
   * Appends an event of at most 1 MiB to one of the logs in `events`, in this log entry. What its schema makes of it is stored
   * as JSON. Throws if the schema refuses it, or if JSON would lose a part of it.
   */
  emit<Log extends keyof Events & string>(log: Log, event: EventOf<Events[Log]>): void;
}

/** A command or query. `Input` is what a caller passes, and `Result` what it gets. */
export interface Handler<Input = unknown, Result = unknown> {
  /** Null if it takes no input. */
  readonly schema: StandardSchemaV1 | null;
  /** The function that was given with the schema. */
  readonly run: (state: never, input: never, context: never) => unknown;
  /** Only for the compiler. */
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
  ): Handler<StandardSchemaV1.InferInput<Schema>, Result>;
  <Result>(
    run: (state: State, input: undefined, context: CommandContext<Timers, Events, Settings>) => Synchronous<Result>,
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
  ): Handler<StandardSchemaV1.InferInput<Schema>, Result>;
  <Result>(
    run: (state: State, input: undefined, context: SettingsContext<Settings>) => Synchronous<Result>,
  ): Handler<undefined, Result>;
}

/** How long and how many idempotency keys a machine remembers. */
export interface IdempotencyOptions {
  /**
   * A key is remembered for so much logged time after its first use.
   * @defaultValue 86,400,000 (a day)
   */
  readonly keepMillis?: number;
  /**
   * While so many are remembered, or 256 bytes of outcomes for each, calls with new keys get OVERLOADED. At most 8,000,000.
   * @defaultValue 1,000,000
   */
  readonly maxKeys?: number;
}

/** A number in decimal digits, plus one. */
export type Successor<Digits extends string> = Digits extends `${infer Tens}9`
  ? `${Tens extends '' ? 1 : Successor<Tens>}0`
  : {
      [Last in 0 | 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8]: Digits extends `${infer Tens}${Last}`
        ? `${Tens}${[1, 2, 3, 4, 5, 6, 7, 8, 9][Last]}`
        : never;
    }[0 | 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8];

/** What the migration to version `To` must return. `Olds` has what each migration takes. */
export type Migrated<To, Olds, State> = [Successor<`${To & (number | string)}`>] extends [
  `${infer Next extends number}`,
]
  ? Olds extends Record<Next, infer Old>
    ? Old
    : State
  : State;

/** How long a machine keeps its state from before a migration, and how many later calls, for `scriptorium rollback`. */
export interface RollbackBounds {
  /**
   * The state is kept for so much logged time after its migration. 0 keeps none.
   * @defaultValue 86,400,000 (a day)
   */
  readonly keepMillis?: number;
  /**
   * So many later commands and timers are recorded, or 256 bytes for each; a rollback loses further ones. Writes wait
   * while it replays them. At most 8,000,000.
   * @defaultValue 100,000
   */
  readonly maxCalls?: number;
}

/** What `defineMachine` takes. Write `settings` and `state` first: the compiler infers from top to bottom. */
export interface MachineDefinition<
  State,
  Commands extends Handlers,
  Queries extends Handlers,
  Timers extends Handlers,
  Events extends EventSchemas = EventSchemas,
  Olds = unknown,
  Schema extends SettingsSchema | null = null,
> {
  /** The identity of the machine, whatever its file is called. Code with another name never takes over the state. */
  readonly name: string;
  /** The version of the state's shape, from 1 on; 1 if it is left out. Code may change without it. */
  readonly version?: number;
  /**
   * The schema of the values that the machine is started with, such as a price. It must take and give a plain object of JSON
   * values, and keep each field that it is given. Settings are stored in the log with the code, and a change of them is a deploy.
   * For instance: `settings: z.object({ priceCents: z.number().int().default(500) })`.
   * @defaultValue none: the machine refuses all settings
   */
  readonly settings?: Schema;
  /** Makes the initial state: an object of plain data. */
  readonly state: (context: SettingsContext<SettingsIn<Schema>>) => State;
  /**
   * By the version that they lead to. Each declares the type of the state that it takes, and must return what the next one
   * takes; the last one, the type of `state`. A new top-level field needs none: it gets its value from `state`.
   * For instance: `migrations: { 2: (old: { cents: number }): State => ({ money: { cents: old.cents } }) }`.
   */
  readonly migrations?: {
    readonly [To in keyof Olds]: (
      old: Olds[To],
      context: SettingsContext<SettingsIn<NoInfer<Schema>>>,
    ) => NoInfer<Migrated<To, Olds, State>>;
  };
  /** How long and how many idempotency keys are remembered. */
  readonly idempotency?: IdempotencyOptions;
  /** How long the state from before a migration is kept, so that the migration can be taken back. */
  readonly rollback?: RollbackBounds;
  /**
   * The logs that commands emit to. They exist from the deploy on, and nobody else can append to them, acquire or delete them.
   * @defaultValue none: any event may go to any log unchecked, and a log is the machine's from its first record on
   */
  readonly events?: Events;
  /** Commands that only timers run. No client can call them. */
  readonly timers?: (command: CommandBuilder<State, Handlers, Events, SettingsIn<Schema>>) => Timers;
  /** The handlers that change the state, by name, each with the schema of its input. One that throws changes nothing. */
  readonly commands: (command: CommandBuilder<State, Timers, Events, SettingsIn<Schema>>) => Commands;
  /** The handlers that only read the state, by name. */
  readonly queries?: (query: QueryBuilder<State, SettingsIn<Schema>>) => Queries;
}

/** A definition after it was checked, with its defaults and handlers. */
export interface CheckedDefinition<
  State = unknown,
  Commands extends Handlers = Handlers,
  Queries extends Handlers = Handlers,
  Events extends EventSchemas = EventSchemas,
  Schema extends SettingsSchema | null = SettingsSchema | null,
> {
  /** What the state belongs to. Code with another name never takes it over. */
  readonly name: string;
  /** The version of the state's shape. */
  readonly version: number;
  /** The schema of its settings; null if it takes none. */
  readonly settings: Schema;
  /** Makes the initial state. */
  readonly state: (context: never) => State;
  /** The function that leads to each version from the one before. */
  readonly migrations: Readonly<Record<number, (old: never, context: never) => object>>;
  /** How long and how many idempotency keys are remembered. */
  readonly idempotency: Required<IdempotencyOptions>;
  /** How long the state from before a migration is kept. */
  readonly rollback: Required<RollbackBounds>;
  /** Null if the machine declares none. It has no prototype. */
  readonly events: Events | null;
  /** The handlers that only timers run, by name. Like `commands` and `queries` it has no prototype, so any name can be looked up. */
  readonly timers: Handlers;
  /** The handlers that change the state, by name. */
  readonly commands: Commands;
  /** The handlers that read it, by name. */
  readonly queries: Queries;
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
