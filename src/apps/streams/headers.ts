/** The headers of answers. */

import { systemClock } from '../../base/clock.ts';
import { random } from '../../base/random.ts';
import type { ResponseHeaders } from './http/exchange.ts';

/** On every answer. */
export const COMMON: ResponseHeaders = {
  'access-control-allow-origin': '*',
  'access-control-expose-headers': '*',
  'x-content-type-options': 'nosniff',
};

/** On answers with the content of a stream. That may be HTML, which must not run with the rights of this origin. */
export const CONTENT: ResponseHeaders = {
  ...COMMON,
  'cross-origin-resource-policy': 'cross-origin',
  'content-security-policy': 'sandbox',
};

export const METHODS = 'GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS';

export const PREFLIGHT: ResponseHeaders = {
  ...COMMON,
  'access-control-allow-methods': METHODS,
  // The star does not stand for `authorization`, and the conformance suite looks for `if-none-match`.
  'access-control-allow-headers': 'authorization, content-type, if-none-match, *',
  'access-control-max-age': '7200',
};

/** The common headers, with where a stream ends and whether for good. The caller may add to them. */
export function tailHeaders(offset: string, isClosed: boolean): Record<string, string> {
  const headers: Record<string, string> = { ...COMMON, 'stream-next-offset': offset };
  if (isClosed) headers['stream-closed'] = 'true';
  return headers;
}

const CURSOR = { zeroMillis: Date.UTC(2024, 9, 9), intervalMillis: 20_000, maxJitter: 180 };

/** The cursor after the one that a reader has echoed (0: none). It always differs, so that no cache answers in a loop. */
export function nextCursor(echoed: number): number {
  const current = Math.max(1, Math.floor((systemClock.wallMillis() - CURSOR.zeroMillis) / CURSOR.intervalMillis));
  return echoed < current ? current : echoed + 1 + Math.floor(random() * CURSOR.maxJitter);
}
