/** Polls for a condition, such as a state that a server reports, until the condition holds or a timeout expires. */
import { setTimeout as pause } from 'node:timers/promises';

/** The pause between polls grows, because polling takes processor time from the servers that are being waited for. */
const FIRST_PAUSE_MILLIS = 10;
const MAX_PAUSE_MILLIS = 100;
const TIMEOUT_MILLIS = 60_000;

/**
 * Calls `ask` until its result is not undefined, and returns that result. `what` describes the awaited condition, for
 * the error that is thrown on timeout.
 */
export async function until<T>(
  what: string,
  ask: () => Promise<T | undefined> | T | undefined,
  timeoutMillis = TIMEOUT_MILLIS,
): Promise<T> {
  const deadline = performance.now() + timeoutMillis;
  for (let millis = FIRST_PAUSE_MILLIS; ; millis = Math.min(MAX_PAUSE_MILLIS, 1.25 * millis)) {
    const answer = await ask();
    if (answer !== undefined) return answer;
    if (performance.now() > deadline) throw new Error(`timed out after ${timeoutMillis / 1000} s waiting for ${what}`);
    await pause(millis);
  }
}
