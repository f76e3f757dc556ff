/** Waiting for what a server reports about itself: asked again and again until it is so, with a deadline that fails. */
import { setTimeout as pause } from 'node:timers/promises';

/** The pause grows, because asking takes the processors from the servers that are awaited. */
const FIRST_PAUSE_MILLIS = 10;
const MAX_PAUSE_MILLIS = 100;
const TIMEOUT_MILLIS = 60_000;

/** Resolves to the first answer of `ask` that is not undefined; rejects naming `what` after a minute, unless told otherwise. */
export async function until<T>(
  what: string,
  ask: () => Promise<T | undefined> | T | undefined,
  timeoutMillis = TIMEOUT_MILLIS,
): Promise<T> {
  const deadline = performance.now() + timeoutMillis;
  for (let millis = FIRST_PAUSE_MILLIS; ; millis = Math.min(MAX_PAUSE_MILLIS, 1.25 * millis)) {
    const answer = await ask();
    if (answer !== undefined) return answer;
    if (performance.now() > deadline) throw new Error(`waited ${timeoutMillis / 1000} s in vain for ${what}`);
    await pause(millis);
  }
}
