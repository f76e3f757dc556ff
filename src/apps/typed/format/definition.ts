/** The types of a typed state machine, from which those of its client follow. No code. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import type { StateMachineFactory } from '../../../service.ts';

export type SchemaIssue = StandardSchemaV1.Issue;

/** Options of `CommandContext.after`. */
export interface TimerOptions {
  /**
   * Names the timer, for `cancel`. A pending timer with the same id is replaced.
   * @defaultValue none: the timer cannot be cancelled
   */
  readonly id?: string;
}

/** What a command can do besides changing the state. If it throws, none of it happens. Valid only during the command. */
export interface CommandContext<Timers extends Handlers = Handlers> {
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
  /** Appends a record to a named log, in this log entry: bytes as they are, anything else as JSON. At most 1 MiB. */
  emit(log: string, event: unknown): void;
}

/** A command or query. `Input` is what a caller passes, and `Result` what it gets. */
export interface Handler<Input = unknown, Result = unknown> {
  /** Null if it takes no input. */
  readonly schema: StandardSchemaV1 | null;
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
export interface CommandBuilder<State, Timers extends Handlers = Handlers> {
  <Schema extends StandardSchemaV1, Result>(
    schema: Schema,
    run: (
      state: State,
      input: StandardSchemaV1.InferOutput<Schema>,
      context: CommandContext<Timers>,
    ) => Synchronous<Result>,
  ): Handler<StandardSchemaV1.InferInput<Schema>, Result>;
  <Result>(
    run: (state: State, input: undefined, context: CommandContext<Timers>) => Synchronous<Result>,
  ): Handler<undefined, Result>;
}

/** Makes a query, with or without an input. Its handler cannot change `state`, and has no clock and no chance. */
export interface QueryBuilder<State> {
  <Schema extends StandardSchemaV1, Result>(
    schema: Schema,
    run: (state: State, input: StandardSchemaV1.InferOutput<Schema>) => Synchronous<Result>,
  ): Handler<StandardSchemaV1.InferInput<Schema>, Result>;
  <Result>(run: (state: State) => Synchronous<Result>): Handler<undefined, Result>;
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

/** What `defineMachine` takes. Write `state` first: the compiler infers from top to bottom. */
export interface MachineDefinition<
  State,
  Commands extends Handlers,
  Queries extends Handlers,
  Timers extends Handlers,
> {
  /** Code with another name never takes over the state. */
  readonly name: string;
  /** The version of the state's shape, from 1 on; 1 if it is left out. Code may change without it. */
  readonly version?: number;
  /** Makes the initial state: an object of plain data. */
  readonly state: () => State;
  /** By the version that they lead to. Each takes the state of the version before, and returns the new one. */
  readonly migrations?: Readonly<Record<number, (old: never) => object>>;
  readonly idempotency?: IdempotencyOptions;
  /** Commands that only timers run. No client can call them. */
  readonly timers?: (command: CommandBuilder<State>) => Timers;
  readonly commands: (command: CommandBuilder<State, Timers>) => Commands;
  readonly queries?: (query: QueryBuilder<State>) => Queries;
}

/** A definition after it was checked, with its defaults and handlers. */
export interface CheckedDefinition<
  State = unknown,
  Commands extends Handlers = Handlers,
  Queries extends Handlers = Handlers,
> {
  readonly name: string;
  readonly version: number;
  readonly state: () => State;
  readonly migrations: Readonly<Record<number, (old: never) => object>>;
  readonly idempotency: Required<IdempotencyOptions>;
  /** These three have no prototype, so any name can be looked up. */
  readonly timers: Handlers;
  readonly commands: Commands;
  readonly queries: Queries;
}

/** What `defineMachine` returns: the default export of a state machine's module. */
export interface Machine<State = unknown, Commands extends Handlers = Handlers, Queries extends Handlers = Handlers>
  extends StateMachineFactory {
  readonly definition: CheckedDefinition<State, Commands, Queries>;
}
