/** The messages between `checkMachine` and its worker thread. */
import type { Bundle } from '../../../node/machine/code.ts';
import type { JsonSchema } from './from-schema.ts';

/** `text` is the step as a report shows it. */
export type Step = { readonly text: string } & (
  | { readonly kind: 'command'; readonly name: string; readonly bytes: Uint8Array; readonly index: number }
  /** A query reaches one worker only, unless `isForAll`. */
  | { readonly kind: 'query'; readonly name: string; readonly bytes: Uint8Array; readonly isForAll: boolean }
  | { readonly kind: 'advance'; readonly millis: number; readonly index: number }
  /** A worker starts again from a snapshot, so its module is loaded anew. */
  | { readonly kind: 'restart' }
);

/** `invalid`: the schema has turned the input away. `failed`: something else than a `Refusal` was thrown. */
export type Ending = 'returned' | 'refused' | 'invalid' | 'failed';

export interface Outcome {
  readonly ending: Ending;
  /** The result or error, for people. */
  readonly text: string;
}

/**
 * What `checkMachine` has found.
 * - `nondeterministic`: the same commands gave different results or states, or clock or randomness of the host were asked for.
 * - `module-state`: something outside the state matters, so a worker that has restarted differs from the others.
 * - `query-changes-state`: a worker that has answered a query differs from one that has not.
 * - `snapshot`: the state cannot be stored, or is another one after `restore`.
 * - `failed-timer`: a timer throws or refuses, which no caller would see.
 * - `untested`: the inputs did not get through, so nothing is known.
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
  /** Of the step at which it showed; -1 before the first. */
  readonly position: number;
  readonly detail: string;
}

export interface Setup {
  readonly bundle: Bundle;
  /** See `asCommonJs`. */
  readonly commonJs: string | null;
  readonly home: string;
}

/** The inputs of each command or query: their schema, `none`, or `unknown` if its library gives no JSON Schema. */
export type InputSchemas = ReadonlyMap<string, JsonSchema | 'none' | 'unknown'>;

/** The thread's first message. */
export interface Description {
  /** Null for a byte-level state machine. */
  readonly typed: { readonly commands: InputSchemas; readonly queries: InputSchemas } | null;
  readonly canSnapshot: boolean;
}

export interface TestCase {
  readonly steps: readonly Step[];
  /** Load the module as a worker does. That is slow, but errors then name the user's lines. */
  readonly isExact: boolean;
  /** The kind of fault that is being narrowed down. */
  readonly only?: CheckFailure;
}

export interface Verdict {
  readonly counterexample: Counterexample | null;
  /** For each step that has run; null if it is no call. */
  readonly outcomes: readonly (Outcome | null)[];
}
