/** Decoders, which turn the bytes of a named log's records into the `value` that readers see. */
import { unpinned } from '../../../base/unpinned.ts';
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

/** Returns the record with bytes that do not keep its whole page alive. */
export function unpinnedRecord(record: LogRecord): LogRecord {
  const { logId, index, timestampMillis, bytes } = record;
  const own = unpinned(bytes);
  return own === bytes ? record : { logId, index, timestampMillis, bytes: own };
}

/** Returns the record as a reader gets it, with its decoded `value` unless the decoder is the default one. */
export const withValue = <Value>(inPage: LogRecord, decode: Decoder<Value>): RecordOf<Value> =>
  decoded(unpinnedRecord(inPage), decode);

/** Like `withValue`, for a record that is already unpinned. */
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

type Pages = AsyncIterable<readonly LogRecord[]>;

/** Yields each page that is not empty as one batch. */
export async function* batchesIn<Value>(pages: Pages, decode: Decoder<Value>): AsyncGenerator<RecordOf<Value>[], void> {
  for await (const page of pages) yield* batchOf(page, decode);
}

/** Yields, for each page, a generator that decodes a record only when it is asked for. */
export async function* recordsIn<Value>(
  pages: Pages,
  decode: Decoder<Value>,
): AsyncGenerator<Generator<RecordOf<Value>, void>> {
  for await (const page of pages) yield eachOf(page, decode);
}

function* eachOf<Value>(page: readonly LogRecord[], decode: Decoder<Value>): Generator<RecordOf<Value>, void> {
  for (const record of page) yield decoded(record, decode);
}
