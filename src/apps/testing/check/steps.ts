/**
 * The messages between `checkMachine` and its worker thread. The thread runs a sequence of steps on several instances
 * of a state machine, and compares each instance with a reference instance.
 */
import type { Bundle } from '../../../node/machine/code.ts';
import type { JsonSchema } from './from-schema.ts';

/** One step of a test sequence. `text` describes the step in error messages. `index`, if present, is its log index. */
export type Step = { readonly text: string } & (
  | { readonly kind: 'command'; readonly name: string; readonly bytes: Uint8Array; readonly index: number }
  /**
   * In a real cluster, only one worker gets a query. To imitate that, some instances skip the queries whose `isForAll`
   * is false (see `Treatment.queries` in compare.ts).
   */
  | { readonly kind: 'query'; readonly name: string; readonly bytes: Uint8Array; readonly isForAll: boolean }
  | { readonly kind: 'advance'; readonly millis: number; readonly index: number }
  /** Simulates the restart of a worker: reloads the state machine's module, and restores the state from a snapshot. */
  | { readonly kind: 'restart' }
);

/**
 * How a call ended. `invalid`: the schema rejected the input. `failed`: the call threw an error other than a `Refusal`.
 */
export type Ending = 'returned' | 'refused' | 'invalid' | 'failed';

export interface Outcome {
  readonly ending: Ending;
  /** The code of the `Refusal`, if the call was refused. */
  readonly code?: string;
  /** The result or error, in human-readable form. */
  readonly text: string;
}

/**
 * The kind of fault that `checkMachine` has found.
 * - `nondeterministic`: the same commands gave different results or states, or used the host's clock or randomness.
 * - `module-state`: data outside the state affects results, so a worker that has restarted differs from the others.
 * - `query-changes-state`: a worker that has answered a query differs from a worker that has not.
 * - `snapshot`: the state cannot be stored, or is different after `restore`.
 * - `failed-timer`: a timer's handler throws or refuses. A timer has no caller that would see the error.
 * - `untested`: a command or query was refused, was invalid or failed in every call, so its code was not tested.
 */
export type CheckFailure =
  | 'nondeterministic'
  | 'module-state'
  | 'query-changes-state'
  | 'snapshot'
  | 'failed-timer'
  | 'untested';

export interface Counterexample {
  readonly kind: CheckFailure;
  /** The position in `steps` of the step that revealed the fault, or -1 if the initial states already differ. */
  readonly position: number;
  readonly detail: string;
}

/** The `workerData` of the thread. */
export interface Setup {
  readonly bundle: Bundle;
  /** The bundle converted to CommonJS, which loads faster. Null if the bundle cannot be converted. */
  readonly commonJs: string | null;
  /** The URL of the state machine's module. */
  readonly home: string;
}

/**
 * The input schema of each command or query, by name. `none` means that the handler has no schema. `unknown` means that
 * the schema's library cannot convert it to JSON Schema.
 */
export type InputSchemas = ReadonlyMap<string, JsonSchema | 'none' | 'unknown'>;

/** The thread's first message, which describes the loaded state machine. */
export interface Description {
  /** Null for a byte-level state machine. */
  readonly typed: { readonly commands: InputSchemas; readonly queries: InputSchemas } | null;
  readonly canSnapshot: boolean;
}

export interface TestCase {
  readonly steps: readonly Step[];
  /** Whether to load the module as a real worker does. That is slow, but errors then point to the user's code. */
  readonly isExact: boolean;
  /** If set, only this kind of fault is looked for. Used while `checkMachine` shortens a failing sequence. */
  readonly only?: CheckFailure;
}

/** The thread's answer to a `TestCase`. `counterexample` is null if no fault was found. */
export interface Verdict {
  readonly counterexample: Counterexample | null;
  /** The outcome of each step that has run. Null for a step that is neither a command nor a query. */
  readonly outcomes: readonly (Outcome | null)[];
}
