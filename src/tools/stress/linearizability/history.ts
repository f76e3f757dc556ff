/**
 * The input of the linearizability checker: the calls that clients made, and the answers that they received. Times are
 * values of one event counter (see recorder.ts). They are not clock readings, because a clock may stall or step back.
 */

/** One call on one key. A `compareAndSet` whose `expected` is undefined succeeds only if the key is absent. */
export type Action =
  | { readonly kind: 'get' }
  | { readonly kind: 'set'; readonly value: string }
  | { readonly kind: 'increment'; readonly by: number }
  | { readonly kind: 'append'; readonly text: string }
  | { readonly kind: 'compareAndSet'; readonly expected: string | undefined; readonly value: string }
  | { readonly kind: 'delete' }
  /** Reads and deletes atomically. */
  | { readonly kind: 'take' };

/** The result of a call that was executed but rejected by the store, such as an increment of a non-numeric value. */
export const REFUSED = Symbol('refused');

/**
 * The result of a call. Apart from REFUSED, it depends on the action:
 * - `get` and `take`: the value, or null if the key is absent;
 * - `set`: null;
 * - `increment`: the new number;
 * - `append`: the new length;
 * - `compareAndSet`: whether the value was set;
 * - `delete`: whether the key existed.
 */
export type Result = string | number | boolean | null | typeof REFUSED;

/**
 * How a call ended. An `unknown` call may take effect at any moment after its start, or never. For a `not-executed`
 * call, the cluster has guaranteed that it will never take effect.
 */
export type Ending<Answer = Result> =
  | { readonly kind: 'answered'; readonly at: number; readonly result: Answer }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'not-executed' };

export interface Operation<Call = Action, Answer = Result> {
  readonly client: string;
  readonly key: string;
  readonly action: Call;
  readonly startedAt: number;
  readonly ending: Ending<Answer>;
}
