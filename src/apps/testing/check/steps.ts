/** The messages between `checkMachine` and its worker thread. */
import type { Bundle } from '../../../node/machine/code.ts';
import type { JsonSchema } from './from-schema.ts';

/** One step of a test sequence. `text` describes the step in error messages, and `index` is its log index. */
export type Step = { readonly text: string } & (
  | { readonly kind: 'command'; readonly name: string; readonly bytes: Uint8Array; readonly index: number }
  /** Unless `isForAll` is set, only the reference instance gets the query, as only one real worker would. */
  | { readonly kind: 'query'; readonly name: string; readonly bytes: Uint8Array; readonly isForAll: boolean }
  | { readonly kind: 'advance'; readonly millis: number; readonly index: number }
  /** A worker starts again from a snapshot, so its module is loaded anew. */
  | { readonly kind: 'restart' }
);

/**
 * How a call ended. `invalid`: the schema rejected the input. `failed`: the call threw an error other than a `Refusal`.
 */
export type Ending = 'returned' | 'refused' | 'invalid' | 'failed';

export interface Outcome {
  readonly ending: Ending;
  /** The result or error, for people. */
  readonly text: string;
}

/**
 * The kind of fault that `checkMachine` has found.
 * - `nondeterministic`: the same commands gave different results or states, or used the host's clock or randomness.
 * - `module-state`: data outside the state affects results, so a worker that has restarted differs from the others.
 * - `query-changes-state`: a worker that has answered a query differs from a worker that has not.
 * - `snapshot`: the state cannot be stored, or is different after `restore`.
 * - `failed-timer`: a timer throws or refuses, which no caller would see.
 * - `untested`: the inputs did not reach the handlers, so nothing was tested.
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
  /** The position of the step at which the fault showed, from 0. It is -1 if the initial states already differ. */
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

/** The input schema of each command or query. `none`: it has no schema. `unknown`: its library gives no JSON Schema. */
export type InputSchemas = ReadonlyMap<string, JsonSchema | 'none' | 'unknown'>;

/** The thread's first message, which describes the loaded state machine. */
export interface Description {
  /** Null for a byte-level state machine. */
  readonly typed: { readonly commands: InputSchemas; readonly queries: InputSchemas } | null;
  readonly canSnapshot: boolean;
}

export interface TestCase {
  readonly steps: readonly Step[];
  /** Load the module as a worker does. That is slow, but errors then name the user's lines. */
  readonly isExact: boolean;
  /** While a failing sequence is being shrunk, the only kind of fault to look for. */
  readonly only?: CheckFailure;
}

/** The thread's answer to a `TestCase`. `counterexample` is null if no fault was found. */
export interface Verdict {
  readonly counterexample: Counterexample | null;
  /** The outcome of each step that has run. Null for a step that is neither a command nor a query. */
  readonly outcomes: readonly (Outcome | null)[];
}
