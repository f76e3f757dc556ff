/** The HTTP response headers of the Durable Streams protocol. */

import { systemClock } from '../../base/clock.ts';
import { random } from '../../base/random.ts';
import type { ResponseHeaders } from './http/exchange.ts';

/** Headers for every response. */
export const COMMON: ResponseHeaders = {
  'access-control-allow-origin': '*',
  'access-control-expose-headers': '*',
  'x-content-type-options': 'nosniff',
};

/**
 * Headers for responses that carry a stream's content. A writer may have stored HTML in the stream, so `sandbox` keeps
 * a browser from running that HTML with the rights of this origin.
 */
export const CONTENT: ResponseHeaders = {
  ...COMMON,
  'cross-origin-resource-policy': 'cross-origin',
  'content-security-policy': 'sandbox',
};

export const METHODS = 'GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS';

export const PREFLIGHT: ResponseHeaders = {
  ...COMMON,
  'access-control-allow-methods': METHODS,
  // The wildcard does not cover `authorization`, and the protocol's conformance suite requires `if-none-match` by name.
  'access-control-allow-headers': 'authorization, content-type, if-none-match, *',
  'access-control-max-age': '7200',
};

/**
 * Returns the common headers, plus the next offset and whether the stream is closed. The caller may add further
 * headers.
 */
export function tailHeaders(offset: string, isClosed: boolean): Record<string, string> {
  const headers: Record<string, string> = { ...COMMON, 'stream-next-offset': offset };
  if (isClosed) headers['stream-closed'] = 'true';
  return headers;
}

const CURSOR = { zeroMillis: Date.UTC(2024, 9, 9), intervalMillis: 20_000, maxJitter: 180 };

/**
 * Returns the value for the header `stream-cursor`. A reader that waits for new records puts this cursor into the URL
 * of its next request. `echoed` is the cursor in the current request, or 0 if the request has none.
 *
 * The cursor is normally the number of the current 20 s interval. Readers that wait at the same offset then use the
 * same URL, so a proxy can merge their requests. The result always exceeds `echoed`. If it did not, a reader could
 * request the same URL again and again, and get the same cached response each time.
 */
export function nextCursor(echoed: number): number {
  const current = Math.max(1, Math.floor((systemClock.wallMillis() - CURSOR.zeroMillis) / CURSOR.intervalMillis));
  return echoed < current ? current : echoed + 1 + Math.floor(random() * CURSOR.maxJitter);
}
