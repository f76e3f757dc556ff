/**
 * Parses the path, headers and body of a Durable Streams request. Each function throws a `Refusal`, which becomes the
 * error response, if its part of the request is malformed.
 */

import { JSON_TYPE, splitMessages } from '../logs/format/json.ts';
import { MAX_OUT_OF_LINE_RECORDS } from '../logs/format/out-of-line.ts';
import { EXPIRY, mediaTypeOf, type Producer, type Settings, TEXT } from '../logs/format/streams.ts';
import type { Retention } from '../logs/format/tiers.ts';
import { may, type Right } from './http/access.ts';
import type { Exchange } from './http/exchange.ts';
import { type Position, parseOffset } from './offsets.ts';
import { nameIn, ROOT } from './paths.ts';
import { malformed, Refusal } from './refusal.ts';

const MEDIA_TYPE = /^[\w!#$%&'*+.^`|~-]+\/[\w!#$%&'*+.^`|~-]+$/;
const INTEGER = /^(0|[1-9]\d{0,15})$/;
const RFC_3339 = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i;

/** Returns the name of the log at `path`, after checking that the caller has `right` on that log. */
export function nameAt(path: string, { caller }: Exchange, right: Right): string {
  if (!path.startsWith(ROOT)) throw new Refusal(404, `streams are at ${ROOT}NAME`);
  const name = nameIn(path);
  if (name === null) throw malformed('a name must have 1 to 200 visible ASCII characters');
  if (!may(caller, right, name)) throw new Refusal(403, `the token does not grant ${right} access to ${name}`);
  return name;
}

export function parseInteger(text: string, what: string): number {
  if (INTEGER.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw malformed(`${what} must be an integer from 0 to 2^53 - 1, in plain digits`);
}

export function integerIn(exchange: Exchange, header: string): number | undefined {
  const text = exchange.header(header);
  return text === undefined ? undefined : parseInteger(text, header);
}

export function textIn(exchange: Exchange, header: string): string | undefined {
  const text = exchange.header(header);
  if (text === undefined || (text !== '' && TEXT.test(text))) return text;
  throw malformed(`${header} must have 1 to 255 ASCII characters`);
}

export const closesIn = (exchange: Exchange): boolean => exchange.header('stream-closed')?.toLowerCase() === 'true';

export function contentTypeIn(exchange: Exchange): string | undefined {
  const text = exchange.header('content-type');
  if (text === undefined || text === '') return undefined;
  if (TEXT.test(text) && MEDIA_TYPE.test(mediaTypeOf(text))) return text;
  throw malformed('content-type must be type/subtype, in at most 255 ASCII characters');
}

/** Splits the body into records. A JSON body gives one record for each message, and any other body is one record. */
export function recordsIn({ body }: Exchange, mediaType: string): readonly Uint8Array[] {
  if (body.length === 0) return [];
  if (mediaType !== JSON_TYPE) return [body];
  const messages = splitMessages(body, MAX_OUT_OF_LINE_RECORDS);
  if (messages === null) throw malformed('the body must be valid JSON in UTF-8');
  if (messages.length > MAX_OUT_OF_LINE_RECORDS)
    throw new Refusal(413, `a body must have at most ${MAX_OUT_OF_LINE_RECORDS} messages`);
  return messages;
}

export function producerIn(exchange: Exchange): Producer | null {
  const id = textIn(exchange, 'producer-id');
  const epoch = integerIn(exchange, 'producer-epoch');
  const sequence = integerIn(exchange, 'producer-seq');
  if (id !== undefined && epoch !== undefined && sequence !== undefined) return { id, epoch, sequence };
  if ((id ?? epoch ?? sequence) === undefined) return null;
  throw malformed('producer-id, producer-epoch and producer-seq must be given together');
}

/**
 * Returns the position at which `If-Match` expects the stream to end, or null for no condition. The header holds an
 * offset, or the ETag of a read that ended at that offset.
 */
export function expectedTailIn(exchange: Exchange): Position | null {
  const text = exchange.header('if-match');
  if (text === undefined || text === '*') return null;
  return parseOffset(asSent(text).replace(/^"(?:\d+:\d+:)?([\d_]+)(?::[cp])?"$/, '$1'), 'if-match');
}

/**
 * Returns ETags as this server has sent them. A proxy that compresses a response changes its ETag: nginx and Varnish put
 * `W/` before it, and Apache and lighttpd add the name of the encoding, as in `"…-gzip"`. The tag still names the same
 * records.
 */
export const asSent = (etags: string): string => etags.replace(/(?:W\/)?"([\d:_cp]+)(?:-[a-z]+)?"/g, '"$1"');

/** Parses the two `stream-retention-*` headers, in which 0 means no limit. Returns null if both are absent. */
export function retentionIn(exchange: Exchange): Retention | null {
  const seconds = integerIn(exchange, 'stream-retention-seconds');
  const bytes = integerIn(exchange, 'stream-retention-bytes');
  if (seconds === undefined && bytes === undefined) return null;
  return {
    ...(seconds ? { maxAgeMillis: Math.min(seconds * 1000, Number.MAX_SAFE_INTEGER) } : {}),
    ...(bytes ? { maxBytes: bytes } : {}),
  };
}

export function expiryIn(exchange: Exchange): Omit<Settings, 'contentType'> | null {
  const ttl = integerIn(exchange, 'stream-ttl');
  const at = exchange.header('stream-expires-at');
  if (at === undefined) return ttl === undefined ? null : { expiry: EXPIRY.ttl, expiryValue: ttl };
  if (ttl !== undefined) throw malformed('stream-ttl cannot be combined with stream-expires-at');
  const day = RFC_3339.exec(at)?.[1];
  const millis = Date.parse(at);
  // `Date` accepts a day such as 30 February and moves it into March, so check that the day survives a round trip.
  if (day === undefined || Number.isNaN(millis) || !new Date(day).toISOString().startsWith(day))
    throw malformed('stream-expires-at must be an RFC 3339 time, such as 2030-01-31T12:00:00Z');
  return { expiry: EXPIRY.at, expiryValue: Math.max(0, millis) };
}
