/** Decoders, which turn the bytes of a named log's records into the `value` that readers see. */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { compactCopyOf, copyOf, MIN_OWN_BYTES } from '../../../base/unpinned.ts';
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
  const starts = [0];
  for (const { bytes } of page) starts.push(starts.at(-1)! + (bytes.length < MIN_OWN_BYTES ? bytes.length : 0));
  const spare = spares.take(starts.at(-1)!);
  for (let at = 0; at < page.length; at++) if (starts[at]! < starts[at + 1]!) spare.set(page[at]!.bytes, starts[at]);
  for (let at = 0; at < page.length && signal?.aborted !== true; at++) {
    const record = page[at]!;
    if (record.bytes.length > 0) yield decoded(record, decode);
    else yield decoded({ ...record, bytes: copyOf(spare.subarray(starts[at], starts[at + 1])) }, decode);
  }
  spares.give(spare);
}
