/** Asks a typed state machine about the states that it keeps from before its migrations. */
import { TYPED_QUERY } from '../format/calls.ts';
import type { RollbackAnswer } from '../format/rollback.ts';
import { decodeValue } from '../values/index.ts';
import { answerOf } from './outcomes.ts';

export { encodeApprovedPlan } from '../format/rollback.ts';
export { readFailure } from './outcomes.ts';

export const KEPT_QUERY = Uint8Array.of(TYPED_QUERY.rollback);

/** Decodes the answer to `KEPT_QUERY`, with the inputs of its calls. */
export function keptIn(answer: Uint8Array): RollbackAnswer<unknown> {
  const { last, ...rest } = answerOf('rollback', answer) as RollbackAnswer;
  const calls = last?.calls.map((call) => ({ ...call, input: decodeValue(call.input) })) ?? [];
  return { ...rest, last: last && { ...last, calls } };
}
