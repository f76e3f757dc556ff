/**
 * The tail of a named log: its newest records, which stay in the state machine's memory until the leader flushes them
 * to a data blob. The records are encoded back to back (see ../../format/records.ts) in a few buffers, called chunks,
 * because an object for each record would take more memory than most records do.
 *
 * The bytes of a record are never overwritten: a chunk that grows or shrinks gets a new buffer. A frozen state relies on
 * that, and keeps views of the chunks in place of copies.
 */
import { mixNumber, mixWord } from '../../../../node/machine/freezing/checksum.ts';
import { u32At } from '../../../../wire/byte-reader.ts';
import { putU32, putU64 } from '../../../../wire/byte-writer.ts';
import { RECORD_HEADER_BYTES, recordAfter, recordTime } from '../../format/records.ts';
import { countWhile } from '../count-while.ts';

/** Chunks grow up to this size. A longer record gets a chunk of its own. */
const CHUNK_BYTES = 64 * 1024;
/** When a chunk's buffer is full, it is replaced by a buffer of GROWTH times the size that is needed. */
const GROWTH = 1.5;
/**
 * A small buffer grows faster: by the factor `SMALL.growth`, up to the size `SMALL.bytes`. This saves allocations, and
 * one allocation costs as much as several appends. Small buffers are common, because every flush empties the tail.
 */
const SMALL = { bytes: 8 * 1024, growth: 4 };

interface Chunk {
  /** Index of the record at `start`. */
  firstIndex: number;
  bytes: Buffer;
  /** Where the records begin and end in `bytes`. */
  start: number;
  end: number;
  /** The sum of `hashOf` over the records. */
  checksum: number;
}

/** Consecutive records, of which the first has the index `firstIndex`. */
export interface Run {
  readonly firstIndex: number;
  readonly records: Uint8Array;
}

/**
 * A record's term in the checksum of its tail. It leaves out the content, because hashing that would slow down every
 * append. The content never changes, and the check of a snapshot compares it byte by byte.
 */
const hashOf = (index: number, length: number, millis: number): number =>
  mixNumber(mixWord(mixWord(0, index), length), millis);

/** Returns what these records add to the checksum of their tail. */
export function checksumOfRecords({ firstIndex, records }: Run): number {
  let sum = 0;
  for (let at = 0, index = firstIndex; at < records.length; at = recordAfter(records, at), index++)
    sum = (sum + hashOf(index, u32At(records, at), recordTime(records, at))) | 0;
  return sum;
}

/** Shared by all empty tails to save memory, since most tails are empty most of the time. It must never be modified. */
const NO_CHUNKS: Chunk[] = [];

export class Tail {
  #chunks = NO_CHUNKS;
  #firstIndex = 1;
  #nextIndex = 1;
  #byteLength = 0;
  #checksum = 0;

  /** Index of the oldest record; if there is none, the index that the next one gets. */
  get firstIndex(): number {
    return this.#firstIndex;
  }

  get nextIndex(): number {
    return this.#nextIndex;
  }

  /** Bytes of all records with their headers. */
  get byteLength(): number {
    return this.#byteLength;
  }

  /** The running checksum of all records, against which a snapshot is checked. */
  get checksum(): number {
    return this.#checksum;
  }

  append(record: Uint8Array, timestampMillis: number): void {
    const { bytes, end } = this.appendBlank(record.length, timestampMillis);
    bytes.set(record, end - record.length);
  }

  /**
   * Appends a record without its content. The caller must immediately write the content into `bytes`, from the offset
   * `end - length` to `end`.
   */
  appendBlank(length: number, timestampMillis: number): { readonly bytes: Buffer; readonly end: number } {
    const size = RECORD_HEADER_BYTES + length;
    const chunk = this.#reserve(size);
    const { bytes, end } = chunk;
    putU32(bytes, end, length);
    putU64(bytes, end + 4, timestampMillis);
    chunk.end += size;
    this.#count(chunk, hashOf(this.#nextIndex++, length, timestampMillis));
    this.#byteLength += size;
    return chunk;
  }

  /** Drops the records up to and including `index`. */
  truncatePrefix(index: number): void {
    const first = Math.min(index + 1, this.#nextIndex);
    if (first <= this.#firstIndex) return;
    this.#firstIndex = first;
    const dropped = first === this.#nextIndex ? this.#chunks.length : this.#chunkOf(first);
    for (const chunk of this.#chunks.splice(0, dropped)) {
      this.#byteLength -= chunk.end - chunk.start;
      this.#count(chunk, -chunk.checksum);
    }
    const chunk = this.#chunks[0];
    if (chunk === undefined) {
      this.#chunks = NO_CHUNKS;
      return;
    }
    const start = offsetOf(chunk, first);
    this.#byteLength -= start - chunk.start;
    const { firstIndex, bytes } = chunk;
    this.#count(chunk, -checksumOfRecords({ firstIndex, records: bytes.subarray(chunk.start, start) }));
    chunk.start = start;
    chunk.firstIndex = first;
    if (capacityFor(chunk.end - start) < chunk.bytes.length) resize(chunk, chunk.end - start);
  }

  /** Returns the index of the first record written at or after `timestampMillis`, or `nextIndex` if there is none. */
  indexSince(timestampMillis: number): number {
    const earlier = countWhile(this.#chunks, (chunk) => timeAt(chunk, chunk.start) < timestampMillis);
    const chunk = this.#chunks[earlier - 1];
    if (chunk === undefined) return this.#firstIndex;
    let index = chunk.firstIndex;
    for (let at = chunk.start; at < chunk.end && timeAt(chunk, at) < timestampMillis; at = after(chunk, at)) index++;
    return index;
  }

  /** Returns the index of the first record that begins at least `bytes` into the tail, or else `nextIndex`. */
  indexAfter(bytes: number): number {
    let left = bytes;
    for (const chunk of this.#chunks) {
      let index = chunk.firstIndex;
      for (let at = chunk.start; at < chunk.end; at = after(chunk, at), index++)
        if (at - chunk.start >= left) return index;
      left -= chunk.end - chunk.start;
    }
    return this.#nextIndex;
  }

  /** Time of the oldest record; infinite if there is none. */
  get oldestMillis(): number {
    const chunk = this.#chunks[0];
    return chunk === undefined ? Number.POSITIVE_INFINITY : timeAt(chunk, chunk.start);
  }

  /**
   * Yields up to `limit` records, starting at the index `from`. Stops early once it has yielded at least `enoughBytes`.
   * Each yielded buffer holds one or more encoded records, and is a view that is valid until the tail next changes.
   */
  *read(from: number, limit: number, enoughBytes: number): Generator<Uint8Array, void> {
    if (from >= this.#nextIndex || limit === 0) return;
    let left = limit;
    let wanted = enoughBytes;
    for (let position = Math.max(0, this.#chunkOf(from)); position < this.#chunks.length; position++) {
      const chunk = this.#chunks[position] as Chunk;
      const start = offsetOf(chunk, from);
      let end = start;
      for (; end < chunk.end && left > 0 && wanted > 0; left--) {
        const next = after(chunk, end);
        wanted -= next - end;
        end = next;
      }
      yield chunk.bytes.subarray(start, end);
      if (left <= 0 || wanted <= 0) return;
    }
  }

  /** Returns all records, as one view for each chunk. The views stay valid when the tail changes. */
  runs(): Run[] {
    return this.#chunks.map(({ firstIndex, bytes, start, end }) => ({
      firstIndex,
      records: bytes.subarray(start, end),
    }));
  }

  /** Fills an empty tail. The first record gets the index `firstIndex`. */
  restore(firstIndex: number, runs: Iterable<Uint8Array>): void {
    this.#firstIndex = firstIndex;
    this.#nextIndex = firstIndex;
    for (const records of runs) this.appendRun(records);
  }

  /** Appends a copy of encoded records. Throws if the bytes do not consist of whole records. */
  appendRun(records: Uint8Array): void {
    const bytes = Buffer.allocUnsafeSlow(records.length);
    bytes.set(records);
    const chunk = { firstIndex: this.#nextIndex, bytes, start: 0, end: bytes.length, checksum: 0 };
    let at = 0;
    for (; at + RECORD_HEADER_BYTES <= bytes.length; at = after(chunk, at)) this.#nextIndex++;
    if (at !== bytes.length || at === 0) throw new Error('the snapshot has a damaged record of a named log');
    this.#add(chunk);
    this.#byteLength += bytes.length;
    this.#count(chunk, checksumOfRecords({ firstIndex: chunk.firstIndex, records: bytes }));
  }

  /** Returns the last chunk, after growing it or adding a new one if it has no room for `size` more bytes. */
  #reserve(size: number): Chunk {
    const last = this.#chunks.at(-1);
    if (last !== undefined) {
      if (last.end + size <= last.bytes.length) return last;
      const needed = last.end - last.start + size;
      if (needed <= CHUNK_BYTES && last.bytes.length < CHUNK_BYTES) {
        resize(last, Math.min(CHUNK_BYTES, capacityFor(needed)));
        return last;
      }
      if (last.end - last.start < last.bytes.length) resize(last, last.end - last.start);
    }
    // Size the new chunk in proportion to the tail. Growing every chunk from a single record would take many
    // allocations.
    const capacity = Math.max(size, Math.min(CHUNK_BYTES, Math.floor(this.#byteLength * (GROWTH - 1))));
    const chunk = {
      firstIndex: this.#nextIndex,
      bytes: Buffer.allocUnsafeSlow(capacity),
      start: 0,
      end: 0,
      checksum: 0,
    };
    this.#add(chunk);
    return chunk;
  }

  #count(chunk: Chunk, term: number): void {
    chunk.checksum = (chunk.checksum + term) | 0;
    this.#checksum = (this.#checksum + term) | 0;
  }

  #add(chunk: Chunk): void {
    // Most tails have only one chunk. For the first chunk, avoid `push`: V8 would reserve room for 16 more elements.
    if (this.#chunks === NO_CHUNKS) this.#chunks = [chunk];
    else this.#chunks.push(chunk);
  }

  /** Returns the position in `#chunks` of the chunk with the record `index`; -1 if no chunk begins at or before it. */
  #chunkOf(index: number): number {
    return countWhile(this.#chunks, ({ firstIndex }) => firstIndex <= index) - 1;
  }
}

const capacityFor = (bytes: number): number =>
  Math.ceil(Math.max(bytes * GROWTH, Math.min(bytes * SMALL.growth, SMALL.bytes)));

/** Moves the records of `chunk` to the start of a new buffer of `size` bytes. */
function resize(chunk: Chunk, size: number): void {
  const bytes = Buffer.allocUnsafeSlow(size);
  chunk.bytes.copy(bytes, 0, chunk.start, chunk.end);
  chunk.bytes = bytes;
  chunk.end -= chunk.start;
  chunk.start = 0;
}

/** Offset of the record after the one at `offset`. */
const after = ({ bytes }: Chunk, offset: number): number => recordAfter(bytes, offset);

const timeAt = ({ bytes }: Chunk, offset: number): number => recordTime(bytes, offset);

/** Returns the offset of the record `index` in the chunk, or the chunk's start if `index` is before the chunk. */
function offsetOf(chunk: Chunk, index: number): number {
  let offset = chunk.start;
  for (let at = chunk.firstIndex; at < index; at++) offset = after(chunk, offset);
  return offset;
}
