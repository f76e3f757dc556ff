/** Decoders, which turn the bytes of a named log's records into the `value` that readers see. */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { compactCopyOf, copyOf, MIN_OWN_BYTES, SLAB_BYTES } from '../../../base/unpinned.ts';
import { PAGE_BYTES } from '../format/flushed-page.ts';
import type { LogRecord } from '../format/queries.ts';

/** Decodes the bytes of a record into its value. */
export type Decoder<Value> = (bytes: Uint8Array) => Value;

/**
 * What `read` and `follow` yield: a record, with its `value` if the log has a decoder.
 */
export type RecordOf<Value> = LogRecord &
  // `0 extends 1 & Value` holds only if `Value` is `any`. Without this case, `any` would count as a Uint8Array below.
  (0 extends 1 & Value
    ? { readonly value: Value }
    : [Value] extends [Uint8Array]
      ? unknown
      : { readonly value: Value });

/** The default decoder, which returns the bytes unchanged. */
export const asBytes: Decoder<Uint8Array> = (bytes) => bytes;

const UTF8 = new TextDecoder();
export const asJson: Decoder<unknown> = (bytes) => JSON.parse(UTF8.decode(bytes));

/** Returns the record with bytes that neither keep its page alive, nor give that page away if they are transferred. */
export function unpinnedRecord({ logId, index, timestampMillis, bytes }: LogRecord): LogRecord {
  return { logId, index, timestampMillis, bytes: compactCopyOf(bytes) };
}

/** Returns an unpinned record as a reader gets it, with its decoded `value` unless the decoder is the default one. */
const decoded = <Value>(record: LogRecord, decode: Decoder<Value>): RecordOf<Value> =>
  (decode === asBytes ? record : { value: decode(record.bytes), ...record }) as RecordOf<Value>;

/**
 * Yields the unpinned records of a page as one batch, as a reader gets them. If the decoder throws, the records before
 * the refused record are yielded first. So a reader of batches gets the same records as a reader of single records.
 */
function* batchOf<Value>(page: readonly LogRecord[], decode: Decoder<Value>): Generator<RecordOf<Value>[], void> {
  const batch = (decode === asBytes ? page.slice() : []) as RecordOf<Value>[];
  try {
    if (decode !== asBytes) for (const record of page) batch.push(decoded(record, decode));
  } catch (error) {
    if (batch.length > 0) yield batch;
    throw error;
  }
  if (batch.length > 0) yield batch;
}

export type Pages = AsyncIterable<readonly LogRecord[]>;

/** Yields each page that is not empty as one batch. */
export async function* batchesIn<Value>(pages: Pages, decode: Decoder<Value>): AsyncGenerator<RecordOf<Value>[], void> {
  for await (const page of pages) yield* batchOf(page, decode);
}

/** Yields, for each page, a generator that decodes a record only when it is asked for, and ends at an abort. */
export async function* recordsIn<Value>(
  pages: Pages,
  decode: Decoder<Value>,
  signal?: AbortSignal,
): AsyncGenerator<Generator<RecordOf<Value>, void>> {
  for await (const page of pages) yield eachOf(page, decode, signal);
}

const spares = new BufferPool(4 * PAGE_BYTES);

/**
 * The reader may detach the buffer of one record while the records that share it are still to come (base/unpinned.ts).
 * Those are then restored from a spare copy in pooled memory, which costs far less than a buffer for each record.
 */
function* eachOf<Value>(
  page: readonly LogRecord[],
  decode: Decoder<Value>,
  signal: AbortSignal | undefined,
): Generator<RecordOf<Value>, void> {
  const shared: ArrayBufferLike[] = [];
  /** For each record, the offsets at which it starts and ends in the spare copy. */
  const offsets = new Array<number>(2 * page.length);
  for (let at = 0; at < page.length; at++) {
    const { buffer, byteOffset, length } = page[at]!.bytes;
    if (length >= MIN_OWN_BYTES) continue;
    if (shared.length === 0 || buffer !== shared[shared.length - 1]) shared.push(buffer);
    offsets[2 * at] = (shared.length - 1) * SLAB_BYTES + byteOffset;
    offsets[2 * at + 1] = offsets[2 * at]! + length;
  }
  const spare = spares.take(shared.length * SLAB_BYTES);
  for (const [at, buffer] of shared.entries()) spare.set(new Uint8Array(buffer), at * SLAB_BYTES);
  for (let at = 0; at < page.length && signal?.aborted !== true; at++) {
    const record = page[at]!;
    if (record.bytes.length > 0) yield decoded(record, decode);
    else yield decoded({ ...record, bytes: copyOf(spare.subarray(offsets[2 * at], offsets[2 * at + 1])) }, decode);
  }
  spares.give(spare);
}
