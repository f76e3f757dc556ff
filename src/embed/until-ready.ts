/** Waits for a node without a deadline. A program that gave up would end, and take its vote from the peers that it waits for. */
import { isScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';

const FIRST_MILLIS = 10_000;
const REPEAT_MILLIS = 60_000;

/** Asks again at each deadline of `ready`, and says what was missing. */
export async function untilReady(
  ready: (deadlineMillis: number) => Promise<unknown>,
  signal: AbortSignal,
  log: Logger,
): Promise<void> {
  for (let millis = FIRST_MILLIS; ; millis = REPEAT_MILLIS) {
    try {
      await ready(millis);
      return;
    } catch (error) {
      const isLate = isScriptoriumError(error) && ['DEADLINE_BEFORE_SEND', 'NO_QUORUM'].includes(error.code);
      if (!isLate || signal.aborted) throw error;
      log.warn({ why: error.message }, 'ready() still waits');
    }
  }
}
