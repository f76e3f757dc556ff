/** Decoders, which turn the bytes of a named log's records into the `value` that readers see. */
import type { LogRecord } from '../format/queries.ts';

/** Decodes the bytes of a record into its value. `bytes` may be a view into a much larger buffer. */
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

/** Returns the record with its decoded `value`. With the default decoder, returns the record as it is. */
export const withValue = <Value>(record: LogRecord, decode: Decoder<Value>): RecordOf<Value> =>
  (decode === asBytes ? record : { value: decode(record.bytes), ...record }) as RecordOf<Value>;
