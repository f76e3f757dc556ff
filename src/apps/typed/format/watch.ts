/**
 * The binary format of watched queries, which are long polls. A request holds an ordinary query, and the hash of the
 * answer that the client already has. The worker replies as soon as the query's answer has a different hash, or when
 * the wait times out. The state machine sees only the ordinary query.
 */
import * as codec from '../../../wire/codec.ts';
import { TYPED_QUERY } from './calls.ts';

const { custom, rest, struct, tagged, u32 } = codec;

/**
 * Answers are identified by their SHA-256 hash. Unlike a version counter, a hash means the same on every worker, and
 * after a restart or a deploy.
 */
const HASH_BYTES = 32;
/** The hash that a client sends while it has no answer. Hashes are Latin-1 strings, so they can be keys of a Map. */
export const NO_HASH = '\0'.repeat(HASH_BYTES);

/**
 * A pseudo-query for waiting on any change of the state. Its answer changes whenever the worker has applied commands,
 * and differs between workers.
 */
export const ANY_CHANGE = new Uint8Array(0);

export const asKey = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');

const HASH = custom(
  (reader) => asKey(reader.raw(HASH_BYTES)),
  (writer, hash) => writer.raw(Buffer.from(hash, 'latin1')),
);

/** A watch request. The worker waits up to `waitMillis` for an answer whose hash is not `knownHash`. */
export const WATCH_REQUEST = tagged(TYPED_QUERY.watch, struct({ waitMillis: u32, knownHash: HASH, query: rest }));
export type WatchRequest = codec.ValueOf<typeof WATCH_REQUEST>;

/** The current answer and its hash. `answer` is empty if the hash equals the request's `knownHash`. */
export const WATCH_REPLY = struct({ hash: HASH, answer: rest });
export type WatchReply = codec.ValueOf<typeof WATCH_REPLY>;
