/**
 * The client's side of the `rollback` query. A typed state machine keeps a copy of its state from before each recent
 * migration, so that the migration can be rolled back. The query lists these copies, and reports the last rollback.
 */
import { TYPED_QUERY } from '../format/calls.ts';
import type { RollbackAnswer } from '../format/rollback.ts';
import { decodeValue } from '../values/index.ts';
import { answerOf } from './outcomes.ts';

export { encodeApprovedPlan, groupKey } from '../format/rollback.ts';
export { readFailure } from './outcomes.ts';

export const KEPT_QUERY = Uint8Array.of(TYPED_QUERY.rollback);

/** Decodes the answer to `KEPT_QUERY`, including the inputs of the calls that the last rollback's report lists. */
export function keptIn(answer: Uint8Array): RollbackAnswer<unknown> {
  const { last, ...rest } = answerOf('rollback', answer) as RollbackAnswer;
  const calls = last?.calls.map((call) => ({ ...call, input: decodeValue(call.input) })) ?? [];
  return { ...rest, last: last && { ...last, calls } };
}
