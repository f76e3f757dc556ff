/**
 * The format of the results in the reply to a proposal. Each command has a u8 status, a u32 length, and that many
 * bytes. The status is one of:
 *
 * - 0: the command succeeded, and the bytes are its result.
 * - 1: the command threw, and the bytes describe the error (thrown-error.ts). If there are no bytes, the command took
 *   effect, but its result was too large for the reply.
 * - 2, 3: like 0 and 1, but the client has repeated a call that had already taken effect. Only the call's first command
 *   gets this status. The bytes begin with a u64, which is the log index at which the call first took effect.
 * - 4: the command was not applied, because its session has expired.
 */
import { bufferView } from '../base/bytes.ts';
import { isUnpinned, unpinned } from '../base/unpinned.ts';
import { ByteReader, badFrame, u32At } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';

/** Result of one command: the answer of the state machine, or the text of the error that it threw (R33). */
export interface CommandResult {
  readonly failed: boolean;
  readonly bytes: Uint8Array;
  /** Set only in the first result of a repeated call: the log index at which the call originally took effect. */
  readonly repeatedFrom?: number;
  /** True if the command was not applied, because its session had expired. */
  readonly isExpired?: boolean;
}

const HEADER_BYTES = 5;
const INDEX_BYTES = 8;
/** `unpinned` lets a piece of this size keep no more memory alive than a piece of one byte. */
const WINDOW_BYTES = 2048;
export const RESULT_STATUS = { failed: 1, repeated: 2, expired: 4 } as const;

export function encodeResults(results: readonly CommandResult[]): Uint8Array {
  let size = 0;
  for (const result of results) size += HEADER_BYTES + sizeOf(result);
  const writer = new ByteWriter(size);
  for (const result of results) {
    const { failed, bytes, repeatedFrom, isExpired } = result;
    const status = (failed ? RESULT_STATUS.failed : 0) | (repeatedFrom === undefined ? 0 : RESULT_STATUS.repeated);
    writer.u8(isExpired === true ? RESULT_STATUS.expired : status);
    writer.u32(sizeOf(result));
    if (repeatedFrom !== undefined) writer.u64(repeatedFrom);
    writer.raw(bytes);
  }
  return writer.written();
}

/** Encodes `count` successful results that have no bytes. */
export const emptyResults = (count: number): Uint8Array => Buffer.alloc(count * HEADER_BYTES);

const sizeOf = ({ bytes, repeatedFrom }: CommandResult): number =>
  bytes.length + (repeatedFrom === undefined ? 0 : INDEX_BYTES);

/** Decodes `count` results as views of `section`. Throws BAD_FRAME if the section holds more or fewer results. */
export function decodeResults(section: Uint8Array, count: number): CommandResult[] {
  if (count * HEADER_BYTES > section.length) throw badFrame('fewer results than commands');
  const results: CommandResult[] = [];
  const reader = new ResultReader(section);
  while (results.length < count) {
    const bytes = reader.next();
    const { failed, repeatedFrom, isExpired } = reader;
    results.push({ failed, bytes, ...(repeatedFrom !== null && { repeatedFrom }), ...(isExpired && { isExpired }) });
  }
  if (!reader.isAtEnd) throw badFrame('more results than commands');
  return results;
}

/**
 * Reads results one by one, without allocating an object for each. The public fields describe the result that `next`
 * returned last.
 */
export class ResultReader {
  readonly #section: Uint8Array;
  readonly #isBuffer: boolean;
  readonly #unpins: boolean;
  #offset = 0;
  /**
   * Results are views of a *window*, which holds the bytes of the section up to `#windowEnd`. The byte at an offset of the
   * section is at that offset plus `#shift` in `#memory`.
   */
  #memory: ArrayBufferLike | null = null;
  #shift = 0;
  #windowEnd = 0;
  failed = false;
  isExpired = false;
  repeatedFrom: number | null = null;

  /**
   * @param unpins - True if the results go to callers who may keep them (base/unpinned.ts). A large section is then copied
   * in small windows, which costs much less than a copy of each result.
   */
  constructor(section: Uint8Array, unpins = false) {
    this.#section = section;
    this.#isBuffer = section instanceof Buffer;
    this.#unpins = unpins;
  }

  get isAtEnd(): boolean {
    return this.#offset === this.#section.length;
  }

  /** Returns the bytes of the next result, as a Buffer if the section is one. Throws BAD_FRAME if they are malformed. */
  next(): Uint8Array {
    const start = this.#offset;
    const end = endOfResult(this.#section, start);
    this.#offset = end;
    if (end > this.#windowEnd) this.#moveWindow(start + HEADER_BYTES, end);
    const status = this.#section[start] as number;
    const at = this.#shift + start + HEADER_BYTES;
    const length = end - start - HEADER_BYTES;
    const bytes = this.#isBuffer ? bufferView(this.#memory!, at, length) : new Uint8Array(this.#memory!, at, length);
    this.isExpired = status === RESULT_STATUS.expired;
    this.failed = this.isExpired || (status & RESULT_STATUS.failed) !== 0;
    this.repeatedFrom = null;
    if ((status & RESULT_STATUS.repeated) === 0) return bytes;
    if (bytes.length < INDEX_BYTES) throw badFrame('the result of a repeated call has no log index');
    this.repeatedFrom = new ByteReader(bytes).u64();
    return bytes.subarray(INDEX_BYTES);
  }

  /** Makes a window that begins at the offset `start` of the section, and reaches at least to `end`. */
  #moveWindow(start: number, end: number): void {
    const section = this.#section;
    const isCopied = this.#unpins && !isUnpinned(section.buffer);
    this.#windowEnd = isCopied ? Math.min(section.length, Math.max(end, start + WINDOW_BYTES)) : section.length;
    const window = isCopied ? unpinned(section.subarray(start, this.#windowEnd)) : section;
    this.#memory = window.buffer;
    this.#shift = window.byteOffset - (isCopied ? start : 0);
  }
}

function endOfResult(section: Uint8Array, offset: number): number {
  const payloadAt = offset + HEADER_BYTES;
  if (payloadAt > section.length || section[offset]! > RESULT_STATUS.expired)
    throw badFrame('the header of a result is incomplete or invalid');
  const length = u32At(section, offset + 1);
  if (length > section.length - payloadAt) throw badFrame('a result extends past the end of its section');
  return payloadAt + length;
}

/**
 * Limits the total size of encoded results to `maxBytes`. A result that does not fit is replaced by a failure without
 * bytes, which means "took effect, but the result was too large".
 */
export function fitResults(section: Uint8Array, count: number, maxBytes: number): Uint8Array {
  if (section.length <= maxBytes) return section;
  let space = maxBytes - count * (HEADER_BYTES + INDEX_BYTES);
  return encodeResults(
    decodeResults(section, count).map((result) => {
      if (result.bytes.length > space) return { ...result, failed: true, bytes: NOTHING };
      space -= result.bytes.length;
      return result;
    }),
  );
}

/**
 * Like `fitResults`, but `maxBytes` limits each single result, not the total. Returns `section` itself if no result is
 * too large.
 */
export function withoutLargeResults(section: Uint8Array, count: number, maxBytes: number): Uint8Array {
  for (let start = 0, end = 0; start < section.length; start = end) {
    end = endOfResult(section, start);
    if (end - start <= maxBytes) continue;
    const isLarge = ({ bytes }: CommandResult): boolean => HEADER_BYTES + bytes.length > maxBytes;
    return encodeResults(
      decodeResults(section, count).map((one) => (isLarge(one) ? { failed: true, bytes: NOTHING } : one)),
    );
  }
  return section;
}

const NOTHING = new Uint8Array(0);

/**
 * Splits encoded results into consecutive views, one for each of `parts`, with that part's `count` results. Throws
 * BAD_FRAME if the counts do not add up to the number of results.
 */
export function splitResults(section: Uint8Array, parts: readonly { readonly count: number }[]): Uint8Array[] {
  let end = 0;
  const cut = parts.map(({ count }) => {
    const start = end;
    for (let read = 0; read < count; read += 1) end = endOfResult(section, end);
    return section.subarray(start, end);
  });
  if (end !== section.length) throw badFrame('more results than commands');
  return cut;
}
