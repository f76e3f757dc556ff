/**
 * Binary format of watched queries. The worker answers them; the state machine sees only the query inside.
 *
 *   request: `u8 kind`, `u32 waitMillis`, the hash of the answer that the caller has, and an encoded query.
 *   reply: the hash of the present answer, and that answer unless the caller has it.
 */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { TYPED_QUERY } from './calls.ts';

/** SHA-256. A hash, unlike a counter, means the same on every worker, and after a restart or a deploy. */
const HASH_BYTES = 32;
/** For a caller that has no answer yet. Hashes are handled as Latin-1 text, which compares and serves as a key. */
export const NO_HASH = '\0'.repeat(HASH_BYTES);

/** In place of a query. Its answer changes whenever the worker has applied commands, and differs between workers. */
export const ANY_CHANGE = new Uint8Array(0);

export interface WatchRequest {
  /** For how long the worker may wait for another answer than `knownHash`. */
  readonly waitMillis: number;
  readonly knownHash: string;
  readonly query: Uint8Array;
}

export interface WatchReply {
  readonly hash: string;
  /** Empty if the caller has it. */
  readonly answer: Uint8Array;
}

export const asKey = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');

export function encodeWatchRequest({ waitMillis, knownHash, query }: WatchRequest): Uint8Array {
  const writer = new ByteWriter(5 + HASH_BYTES + query.length);
  writer.u8(TYPED_QUERY.watch);
  writer.u32(waitMillis);
  writer.raw(Buffer.from(knownHash, 'latin1'));
  writer.raw(query);
  return writer.written();
}

/** The query is a view of `bytes`. */
export function decodeWatchRequest(bytes: Uint8Array): WatchRequest {
  const reader = new ByteReader(bytes, 1);
  return { waitMillis: reader.u32(), knownHash: asKey(reader.raw(HASH_BYTES)), query: bytes.subarray(5 + HASH_BYTES) };
}

export const encodeWatchReply = ({ hash, answer }: WatchReply): Uint8Array =>
  Buffer.concat([Buffer.from(hash, 'latin1'), answer]);

export const decodeWatchReply = (bytes: Uint8Array): WatchReply => ({
  hash: asKey(bytes.subarray(0, HASH_BYTES)),
  answer: bytes.subarray(HASH_BYTES),
});
