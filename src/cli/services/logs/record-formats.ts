/**
 * Encodes and decodes the records that the `log` commands write to and read from pipes. There are three formats:
 * - `lines`: each record is one line.
 * - `json`: each record is a line of JSON, with its content in `text` or `base64`.
 * - `binary`: each record is its length as a little-endian u32, followed by its bytes.
 *
 * The decoder limits the size of an incomplete record, so that malformed input cannot fill the memory.
 */
import { isUtf8 } from 'node:buffer';
import { MAX_RECORD_BYTES } from '../../../apps/logs/format/out-of-line.ts';
import type { LogRecord } from '../../../apps/logs/format/queries.ts';
import { asBuffer } from '../../../base/bytes.ts';
import { ScriptoriumError } from '../../../base/errors.ts';

export const FORMATS = ['lines', 'json', 'binary'] as const;
export type Format = (typeof FORMATS)[number];

const NEWLINE = Buffer.from('\n');
const LENGTH_BYTES = 4;
/**
 * The largest encoded size of one record in each format. In JSON, one byte of content can take six bytes (`\u0001`).
 * The factor 7 also leaves room for the other fields.
 */
const MAX_UNIT_BYTES = { lines: MAX_RECORD_BYTES, json: 7 * MAX_RECORD_BYTES, binary: LENGTH_BYTES + MAX_RECORD_BYTES };

/** Returns the JSON field for a record's bytes: `text` if they are valid UTF-8, otherwise `base64`. */
export const contentOf = (bytes: Uint8Array): { text: string } | { base64: string } =>
  isUtf8(bytes) ? { text: asBuffer(bytes).toString() } : { base64: asBuffer(bytes).toString('base64') };

/** A record of a named log, or an entry of a `DurableLog`, which has only an index and bytes. */
export type Printed = Pick<LogRecord, 'index' | 'bytes'> & Partial<LogRecord>;

/**
 * Encodes a record of the log with the name or number `log`. Returns buffers to be written in order, which avoids
 * copying the record.
 */
export function encodeRecord(format: Format, log: string | number, record: Printed): readonly Uint8Array[] {
  const { logId, index, timestampMillis, bytes } = record;
  if (format === 'lines') return [bytes, NEWLINE];
  if (format === 'binary') {
    const length = Buffer.allocUnsafe(LENGTH_BYTES);
    length.writeUInt32LE(bytes.length);
    return [length, bytes];
  }
  return [Buffer.from(JSON.stringify({ log, index, logId, timestampMillis, ...contentOf(bytes) })), NEWLINE];
}

/** Splits a stream of bytes into records. On malformed input, its methods yield all earlier records and then throw. */
export class RecordDecoder {
  readonly #format: Format;
  /** The input that has not been decoded yet. */
  #rest: Buffer = Buffer.alloc(0);
  /**
   * Unused memory directly after `#rest`. New chunks are copied here, so that the start of a long record need not be
   * copied again for each chunk.
   */
  #free: Buffer = Buffer.alloc(0);
  /** The number of records decoded so far, for error messages. */
  #count = 0;

  constructor(format: Format) {
    this.#format = format;
  }

  /** Adds a chunk of input, and yields the records that are now complete. */
  *push(chunk: Buffer): Generator<Uint8Array, void> {
    const length = this.#rest.length + chunk.length;
    if (chunk.length > this.#free.length) {
      // Move to a buffer with room for `#rest` twice plus the chunk, so that the buffer grows geometrically.
      const memory = Buffer.concat([this.#rest], this.#rest.length + length);
      const free = memory.subarray(this.#rest.length);
      this.#rest = memory;
      this.#free = free;
    }
    this.#free = this.#free.subarray(chunk.copy(this.#free));
    this.#rest = Buffer.from(this.#rest.buffer, this.#rest.byteOffset, length);
    if (this.#format === 'binary' || chunk.includes(NEWLINE))
      for (let unit = this.#cut(); unit !== null; unit = this.#cut()) yield this.#recordOf(unit);
    if (this.#rest.length > MAX_UNIT_BYTES[this.#format])
      throw new ScriptoriumError('TOO_LARGE', `record ${this.#count + 1} of the input is larger than 16 MiB`);
  }

  /** Ends the input, and yields the last line if it has no line feed. Throws if a binary record is incomplete. */
  *end(): Generator<Uint8Array, void> {
    if (this.#rest.length === 0) return;
    if (this.#format === 'binary') throw this.#malformed('is cut off');
    yield this.#recordOf(this.#rest);
  }

  /**
   * Removes the next complete record from `#rest`, and returns it without its length or line feed. Null if there is
   * none.
   */
  #cut(): Buffer | null {
    const rest = this.#rest;
    const isBinary = this.#format === 'binary';
    if (isBinary && rest.length < LENGTH_BYTES) return null;
    const end = isBinary ? LENGTH_BYTES + rest.readUInt32LE() : rest.indexOf(NEWLINE);
    if (end === -1 || end > rest.length) return null;
    this.#rest = rest.subarray(isBinary ? end : end + 1);
    return rest.subarray(isBinary ? LENGTH_BYTES : 0, end);
  }

  #recordOf(unit: Buffer): Uint8Array {
    const record = this.#format === 'json' ? fromJson(unit) : unit;
    if (record === null) throw this.#malformed('is not a JSON object with either "text" or "base64"');
    this.#count++;
    return record;
  }

  #malformed(why: string): ScriptoriumError {
    return new ScriptoriumError('BAD_OPTION', `record ${this.#count + 1} of the input ${why}`);
  }
}

/**
 * Returns the bytes of the record in a line of JSON, or null if the line is invalid. A line also counts as invalid if
 * `Buffer` would silently alter its content: invalid UTF-8, half a surrogate pair, or characters that are not base64.
 */
function fromJson(line: Buffer): Buffer | null {
  if (!isUtf8(line)) return null;
  try {
    const { text, base64 } = JSON.parse(line.toString()) as Record<string, unknown>;
    const [given, encoding] = text === undefined ? ([base64, 'base64'] as const) : ([text, 'utf8'] as const);
    if (typeof given !== 'string' || (text !== undefined && base64 !== undefined)) return null;
    const bytes = Buffer.from(given, encoding);
    return bytes.toString(encoding) === given ? bytes : null;
  } catch {
    return null;
  }
}
