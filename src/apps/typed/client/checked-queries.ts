/** Sends the queries and watches of a caller that has code of its own, under the rule of code-check.ts. */

import { pause } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { type Call, encodeCalls, OUTCOME, TYPED_QUERY } from '../format/calls.ts';
import { type CodeCheck, type Decision, deadlineOf, optionsUntil } from './code-check.ts';
import { answerOf, readFailure } from './outcomes.ts';
import type { Watches } from './watches.ts';

const RETRY_MILLIS = 50;
/** A watch has no deadline. It repeats each step that has taken this long. */
const STEP_MILLIS = 60_000;

const queryFor = (call: Call, { running }: Decision): Uint8Array => encodeCalls(TYPED_QUERY.query, [call], running);
const isHeld = ({ name }: Call, { whyHeld }: Decision): boolean => whyHeld !== null && whyHeld('query', name) !== null;

/** Resolves with the result of a query. A new or revised query waits for the deploy, or gets CODE_DIFFERS. */
export async function checkedQuery(
  service: Pick<LogService, 'read'>,
  check: CodeCheck,
  call: Call,
  options: CallOptions,
): Promise<unknown> {
  const deadlineAt = deadlineOf(options);
  for (let left = options; ; left = optionsUntil(deadlineAt, options)) {
    const { decision } = check;
    if (decision === null) await check.decide(left);
    else if (isHeld(call, decision))
      await check
        .untilChanged(decision, left)
        .catch(() => Promise.reject(check.refusalOf(decision, 'query', call.name)));
    else {
      let answer: Uint8Array;
      try {
        answer = await service.read(queryFor(call, decision), left);
      } catch (error) {
        throw readFailure(error);
      }
      if (answer[0] !== OUTCOME.otherCode) return answerOf(call.name, answer);
      check.doubt(decision);
    }
  }
}

/**
 * Yields the encoded answers of a watched query until `signal` aborts, across any number of deploys. A new or revised
 * query yields nothing until its deploy, and throws CODE_DIFFERS if no deploy is to be expected.
 */
export async function* checkedAnswers(
  watches: Watches,
  check: CodeCheck,
  call: Call,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void> {
  const step = { signal, deadlineMillis: STEP_MILLIS };
  let last: Uint8Array | null = null;
  while (!signal.aborted) {
    const { decision } = check;
    try {
      if (decision === null) await check.decide(step);
      else if (isHeld(call, decision)) await check.untilChanged(decision, step);
      else
        for await (const answer of watches.answers(queryFor(call, decision), signal)) {
          if (answer[0] === OUTCOME.otherCode) check.doubt(decision);
          if (decision !== check.decision) break;
          // A watch that begins again under other code first gets the answer that the reader may have already.
          if (last !== null && Buffer.compare(answer, last) === 0) continue;
          last = answer;
          yield answer;
        }
    } catch (error) {
      if (signal.aborted) return;
      if (!isScriptoriumError(error)) throw error;
      if (decision !== null && error.code === 'CODE_DIFFERS') throw check.refusalOf(decision, 'query', call.name);
      if (!error.retriable && !error.code.startsWith('DEADLINE_')) throw error;
      await pause(RETRY_MILLIS);
    }
  }
}
