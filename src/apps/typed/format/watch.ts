/** Binary format of watched queries. The worker answers them; the state machine sees only the query inside. */
import * as codec from '../../../wire/codec.ts';
import { TYPED_QUERY } from './calls.ts';

const { custom, rest, struct, tagged, u32 } = codec;

/** SHA-256. A hash, unlike a counter, means the same on every worker, and after a restart or a deploy. */
const HASH_BYTES = 32;
/** For a caller that has no answer yet. Hashes are handled as Latin-1 text, which compares and serves as a key. */
export const NO_HASH = '\0'.repeat(HASH_BYTES);

/** In place of a query. Its answer changes whenever the worker has applied commands, and differs between workers. */
export const ANY_CHANGE = new Uint8Array(0);

export const asKey = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');

const HASH = custom(
  (reader) => asKey(reader.raw(HASH_BYTES)),
  (writer, hash) => writer.raw(Buffer.from(hash, 'latin1')),
);

/** `waitMillis`: for how long the worker may wait for another answer than the one with `knownHash`. */
export const WATCH_REQUEST = tagged(TYPED_QUERY.watch, struct({ waitMillis: u32, knownHash: HASH, query: rest }));
export type WatchRequest = codec.ValueOf<typeof WATCH_REQUEST>;

/** The present answer and its hash. `answer` is empty if the caller has it. */
export const WATCH_REPLY = struct({ hash: HASH, answer: rest });
export type WatchReply = codec.ValueOf<typeof WATCH_REPLY>;
