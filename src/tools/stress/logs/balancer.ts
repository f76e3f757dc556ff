/**
 * A `fetch` that does what a load balancer does: it repeats a request at another worker if one gives no answer. The stock
 * producer needs that, since it gives up for good after one failure. Some requests are repeated although they were answered.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Random } from '../random.ts';

const ANSWER_MILLIS = 2_000;
const BETWEEN_ATTEMPTS_MILLIS = 20;
const LOST_ANSWERS = 0.02;

/** `workers`: addresses. `onRepeat` is told why, and when the attempt began. */
export function balancedFetch(
  workers: readonly string[],
  random: Random,
  onRepeat: (why: string, startMillis: number) => void,
): typeof fetch {
  let worker = random.pick(workers);
  return async (input, request = {}) => {
    for (const url = new URL(String(input)); ; worker = random.pick(workers)) {
      request.signal?.throwIfAborted();
      url.host = worker;
      const startMillis = performance.now();
      const answer = await attempt(url, request);
      if (typeof answer !== 'string' && !random.chance(LOST_ANSWERS)) return answer;
      onRepeat(typeof answer === 'string' ? answer : 'answer dropped on purpose', startMillis);
      await pause(BETWEEN_ATTEMPTS_MILLIS);
    }
  };
}

/** Resolves with the whole answer, or with why there is none. */
async function attempt(url: URL, request: RequestInit): Promise<Response | string> {
  try {
    const response = await fetch(url, { ...request, signal: AbortSignal.timeout(ANSWER_MILLIS) });
    const body = await response.arrayBuffer();
    return response.status >= 500
      ? `HTTP ${response.status}`
      : new Response(body.byteLength > 0 ? body : null, response);
  } catch {
    return 'no HTTP answer';
  }
}
