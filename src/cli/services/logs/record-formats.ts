/** How records travel through a pipe. No form of input makes the reader hold more than one record's worth of it. */
import { isUtf8 } from 'node:buffer';
import { MAX_RECORD_BYTES } from '../../../apps/logs/format/out-of-line.ts';
import type { LogRecord } from '../../../apps/logs/format/queries.ts';
import { ScriptoriumError } from '../../../base/errors.ts';

export const FORMATS = ['lines', 'json', 'binary'] as const;
export type Format = (typeof FORMATS)[number];

const NEWLINE = Buffer.from('\n');
const LENGTH_BYTES = 4;
/** JSON spells a control character with six bytes. */
const MAX_UNIT_BYTES = { lines: MAX_RECORD_BYTES, json: 7 * MAX_RECORD_BYTES, binary: LENGTH_BYTES + MAX_RECORD_BYTES };

const bufferOf = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length);

/** How JSON holds the bytes of a record. */
export const contentOf = (bytes: Uint8Array): { text: string } | { base64: string } =>
  isUtf8(bytes) ? { text: bufferOf(bytes).toString() } : { base64: bufferOf(bytes).toString('base64') };

/** The pieces that stand for a record of the log `log`. */
export function encodeRecord(format: Format, log: string, record: LogRecord): readonly Uint8Array[] {
  const { logId, index, timestampMillis, bytes } = record;
  if (format === 'lines') return [bytes, NEWLINE];
  if (format === 'binary') {
    const length = Buffer.allocUnsafe(LENGTH_BYTES);
    length.writeUInt32LE(bytes.length);
    return [length, bytes];
  }
  return [Buffer.from(JSON.stringify({ log, index, logId, timestampMillis, ...contentOf(bytes) })), NEWLINE];
}

/** Cuts a stream of bytes into records. Its methods yield all records before a mistake, and then throw. */
export class RecordDecoder {
  readonly #format: Format;
  #rest: Buffer = Buffer.alloc(0);
  /** Free memory behind `#rest`, so that a long record is not copied anew for each chunk. */
  #free: Buffer = Buffer.alloc(0);
  #count = 0;

  constructor(format: Format) {
    this.#format = format;
  }

  *push(chunk: Buffer): Generator<Uint8Array, void> {
    const length = this.#rest.length + chunk.length;
    if (chunk.length > this.#free.length) {
      const memory = Buffer.concat([this.#rest], this.#rest.length + length);
      [this.#rest, this.#free] = [memory, memory.subarray(this.#rest.length)];
    }
    this.#free = this.#free.subarray(chunk.copy(this.#free));
    this.#rest = Buffer.from(this.#rest.buffer, this.#rest.byteOffset, length);
    if (this.#format === 'binary' || chunk.includes(NEWLINE))
      for (let unit = this.#cut(); unit !== null; unit = this.#cut()) yield this.#recordOf(unit);
    if (this.#rest.length > MAX_UNIT_BYTES[this.#format])
      throw new ScriptoriumError('TOO_LARGE', `record ${this.#count + 1} of the input has more than 16 MiB`);
  }

  /** The last line needs no line feed. */
  *end(): Generator<Uint8Array, void> {
    if (this.#rest.length === 0) return;
    if (this.#format === 'binary') throw this.#malformed('is cut off');
    yield this.#recordOf(this.#rest);
  }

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

/** Null for whatever `Buffer` would silently change: broken UTF-8, half a surrogate pair, foreign characters in base64. */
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
