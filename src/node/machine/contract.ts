/**
 * The contract of a state machine, which applies each committed entry once, in log order. It must give the same state
 * and results on every worker, so it must not use a clock, I/O, or randomness other than `EntryContext.random`.
 */
import type { MachineCode, RestoreMark } from '../../core/types.ts';

/** What a state machine may know of the log entry that it applies. */
export interface EntryContext {
  /** The entry's position in the log. It grows with each command, and may jump. */
  readonly index: number;
  /** The term of the leader that appended it. */
  readonly term: number;
  /** The leader's timestamp of this entry in milliseconds since 1970. It never decreases. Use it instead of a clock. */
  readonly timestampMillis: number;
  /**
   * Returns a number in [0, 1), the next one with each call, and the same numbers on every worker. Use it instead of other
   * randomness, but never for secrets: who knows the log can compute them.
   */
  random(): number;
}

/** What new code is told when it takes over the state. */
export interface CodeChange {
  /** The code that has run so far. */
  readonly from: MachineCode;
  /** Starts `machine.runDeadlineMillis` anew. For a bounded number of steps, each of which is like a command. */
  progressed(): void;
}

/** The byte contract. All methods are synchronous, and the same commands must give the same state on every worker. */
export interface StateMachine {
  /**
   * The identity of the state machine, such as `counter`. A worker whose machine has another name is refused, and
   * such code never takes over the state. The file may be called anything. A machine without a name can get one by a deploy; until
   * then, any code whose `restore` accepts the state takes it over.
   */
  readonly name?: string;
  /**
   * Applies one committed command, valid only during the call, and returns its result, if any. A thrown error becomes
   * the result (R33), so it must be deterministic too. A result has at most 4 MiB. All results of one log batch have at
   * most 16 MiB: a result beyond that is dropped, and its caller gets TOO_LARGE with outcome `executed`.
   */
  apply(command: Uint8Array, context: EntryContext): Uint8Array | undefined;
  /**
   * Answers a query from the current state alone, without changing it: no clock, and no counters of this instance.
   * Snapshots are verified by comparing answers. The answer has at most 4 MiB.
   */
  read(query: Uint8Array): Uint8Array;
  /**
   * Yields the whole state in pieces of up to 1 GiB, usually as a generator. Each piece is copied before the next is
   * asked for. No command is applied until the last one, but queries may be. With `snapshot`, there must be `restore`.
   * A snapshot may be given up midway. Its iterator is then closed before the next command, so clean up in `finally`.
   */
  snapshot?(): Iterable<Uint8Array>;
  /**
   * Takes the state from a snapshot. Called at most once, before any command, with all pieces as they were yielded. From
   * then on, the state machine must answer exactly like the one that made the snapshot. It may keep the pieces.
   * `change` is given only at a change of code.
   */
  restore?(pieces: Iterable<Uint8Array>, change?: CodeChange): void;
  /**
   * Returns a text that stands for the whole state, such as a hash that `apply` keeps up to date. Only the first 64
   * characters count. Called about once a second, after the same log entries on all workers, so that they notice if their
   * states differ, and to verify each snapshot. It must take much less than a millisecond, and change nothing.
   */
  digest?(): string;
  /**
   * Returns what workers compare of a result; without it, they compare all of it. Only for results that quote the message of a
   * built-in error, which versions of Node.js word differently. Of a thrown error, only the `code` is compared. It must not throw.
   */
  comparable?(result: Uint8Array, command: Uint8Array): Uint8Array;
  /**
   * The names of the services that must run beside this state machine (see `scriptorium/service`). A worker that lacks one
   * refuses to load it.
   */
  readonly requiredServices?: readonly string[];
  /**
   * Only with `requiredServices`: returns what they should know, by their names, such as the next deadline or the keys that have
   * changed since the last call. Called after each run of entries, and before a service starts. That differs between workers, so
   * no result may depend on it. It is copied to the main thread by structured cloning: keep it small.
   */
  report?(): Readonly<Record<string, unknown>>;
  /**
   * Called where a restore or a recovery has cut the history, before any command of the new cluster. Clients may still know numbers
   * that were given out in the part that is lost; no other history has `context.index`. It must not throw.
   */
  clusterRestored?(mark: RestoreMark, context: EntryContext): void;
  /** Called instead of `apply` for a command that an operator has had skipped with `scriptorium skip`. It must not throw. */
  skipped?(context: EntryContext): void;
}

/**
 * The default export of a state machine's module: creates it in its initial state. `settings` is the frozen object that the log
 * records with this code, or undefined if there are none. To refuse the settings, throw.
 */
export type StateMachineFactory = (settings: unknown) => StateMachine;
