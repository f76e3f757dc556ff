/**
 * Retries calls that failed for lack of file descriptors, memory or threads. Such a call has changed nothing, and the
 * shortage often ends soon.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { isScriptoriumError } from '../base/errors.ts';

const FIRST_PAUSE_MILLIS = 100;
const LAST_PAUSE_MILLIS = 1600;

/** Calls `attempt` and returns its result. Retries for about three seconds if the error is RESOURCE_EXHAUSTED. */
export async function retry<T>(attempt: () => Promise<T>): Promise<T> {
  for (let millis = FIRST_PAUSE_MILLIS; millis <= LAST_PAUSE_MILLIS; millis *= 2) {
    try {
      return await attempt();
    } catch (error) {
      if (!isScriptoriumError(error) || error.code !== 'RESOURCE_EXHAUSTED') throw error;
    }
    await pause(millis);
  }
  return attempt();
}
