/**
 * Makes `node.ready()` wait indefinitely if the caller gives no deadline. A default deadline would be harmful: an
 * application that gave up would exit, although its peers may need its vote to become ready themselves.
 * This file also words the error of a call that has waited for the node in vain.
 */
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';

const FIRST_MILLIS = 10_000;
const REPEAT_MILLIS = 60_000;
const NOT_READY = 'the node is not ready yet: ';

/** Gives a missed deadline the reason why the node is not ready, unless it has one. Returns any other error as it is. */
export function explainDelay(error: ScriptoriumError, why: string): ScriptoriumError {
  if (error.code !== 'DEADLINE_BEFORE_SEND' || error.message.startsWith(NOT_READY)) return error;
  return new ScriptoriumError(error.code, NOT_READY + why, { cause: error.cause });
}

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
