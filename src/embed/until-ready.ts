/**
 * Makes `node.ready()` wait indefinitely if the caller gives no deadline. A default deadline would be harmful: an
 * application that gave up would exit, although its peers may need its vote to become ready themselves.
 */
import { isScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';

const FIRST_MILLIS = 10_000;
const REPEAT_MILLIS = 60_000;

/** Calls `ready` until it succeeds. Each time that a call times out, logs a warning with the reason. */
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
      log.warn({ why: error.message }, 'ready() is still waiting');
    }
  }
}
