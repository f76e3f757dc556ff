/**
 * Says where the bytes of a data blob lie in the journal's segments, and reads them from there. Such bytes arrive in
 * the log, as the body of a batch (wire/batch/body.ts) or as a piece of a large value (wire/batch/bulk.ts). On the
 * disk, each is followed by its checksums, and is separated from the next by heads and padding.
 */
import { sumBlocks } from '../../base/addon/addon.ts';
import { BufferPool } from '../../base/buffer-pool.ts';
import { asBuffer, copyInto } from '../../base/bytes.ts';
import { allEnded } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { DataBlobRange, Index } from '../../core/types.ts';
import { BLOB_BLOCK_BYTES, blocksIn, SUM_BYTES, toggleSaltOfParts } from '../../wire/blob.ts';
import { custom, list, struct, trailing, u32, u64 } from '../../wire/codec.ts';
import { spansOf } from '../../wire/data-blob.ts';
import type { OpenFile } from './open-files.ts';

/** The bytes of a data blob that have arrived in one batch. */
export interface LoggedRange extends DataBlobRange {
  /** The last index of the batch. */
  readonly index: Index;
  /** The segment, and the offset in it, at which the bytes begin. */
  readonly segment: number;
  readonly position: number;
}

const isWholeBlocks = ({ offset, length }: DataBlobRange): boolean => (offset | length) % BLOB_BLOCK_BYTES === 0;

/** Bounds the work of taking one range out of a run. */
const MAX_RANGES = 256;
const FIELD = { end: 0, position: 1, index: 2 } as const;
const FIELDS = 3;

/** Consecutive logged ranges in one segment. A busy scribe has very many ranges, so each is only three numbers. */
export class Run {
  readonly dataBlob: number;
  readonly segment: number;
  /** Where in the data blob the run begins and ends. */
  readonly offset: number;
  end: number;
  readonly #numbers: number[] = [];

  constructor(first: LoggedRange) {
    this.dataBlob = first.dataBlob;
    this.segment = first.segment;
    this.offset = first.offset;
    this.end = first.offset;
    this.grow(first);
  }

  /** The number of ranges. */
  get count(): number {
    return this.#numbers.length / FIELDS;
  }

  /** The last index of the last range's batch. */
  get index(): Index {
    return this.#numbers.at(FIELD.index - FIELDS)!;
  }

  /** Adds a range of the same data blob, if it continues this run. Returns whether it does. */
  grow({ offset, length, segment, position, index }: LoggedRange): boolean {
    if (offset !== this.end || segment !== this.segment || this.count === MAX_RANGES) return false;
    this.end += length;
    this.#numbers.push(this.end, position, index);
    return true;
  }

  /** Returns the ranges that have any of the data blob's bytes from `start` up to `end`. */
  ranges(start = this.offset, end = this.end): LoggedRange[] {
    const { dataBlob, segment } = this;
    const numbers = this.#numbers;
    const ranges: LoggedRange[] = [];
    for (let at = 0, offset = this.offset; at < numbers.length && offset < end; at += FIELDS) {
      const next = numbers[at + FIELD.end]!;
      if (next > start) {
        const position = numbers[at + FIELD.position]!;
        ranges.push({ dataBlob, offset, length: next - offset, index: numbers[at + FIELD.index]!, segment, position });
      }
      offset = next;
    }
    return ranges;
  }

  /** Adds up the lengths of the ranges whose batches end after the entry `index`, less `exceptBytes` of each. */
  bytesAfter(index: Index, exceptBytes = 0): number {
    const numbers = this.#numbers;
    let bytes = 0;
    for (let at = numbers.length - FIELDS; at >= 0 && numbers[at + FIELD.index]! > index; at -= FIELDS) {
      const offset = at === 0 ? this.offset : numbers[at - FIELDS + FIELD.end]!;
      bytes += Math.max(0, numbers[at + FIELD.end]! - offset - exceptBytes);
    }
    return bytes;
  }
}

/** An entry of an index file for a range of whole blocks. Release 0.4.0 knows only these. */
const WHOLE_BLOCKS = struct({
  dataBlob: u64,
  block: u32,
  blocks: u32,
  index: u64,
  segment: u32,
  position: u32,
}).convert(
  ({ block, blocks, ...rest }): LoggedRange => ({
    ...rest,
    offset: block * BLOB_BLOCK_BYTES,
    length: blocks * BLOB_BLOCK_BYTES,
  }),
  ({ offset, length, ...rest }) => ({ ...rest, block: blocksIn(offset), blocks: blocksIn(length) }),
);

/**
 * An entry for any run: u64 data blob, u32 segment, u32 offset and u32 count, and for each range u32 length, u32 position
 * and u64 index. It is written by hand, because a segment may have tens of thousands of ranges.
 */
const RUN = custom<readonly LoggedRange[]>(
  (reader) => {
    const [dataBlob, segment] = [reader.u64(), reader.u32()];
    const ranges: LoggedRange[] = [];
    for (let offset = reader.u32(), left = reader.u32(); left > 0; left--) {
      const [length, position, index] = [reader.u32(), reader.u32(), reader.u64()];
      ranges.push({ dataBlob, offset, length, index, segment, position });
      offset += length;
    }
    return ranges;
  },
  (writer, ranges) => {
    const { dataBlob, segment, offset } = ranges[0]!;
    writer.u64(dataBlob);
    for (const field of [segment, offset, ranges.length]) writer.u32(field);
    for (const { length, position, index } of ranges) {
      writer.u32(length);
      writer.u32(position);
      writer.u64(index);
    }
  },
);

/** The content of a segment's index file: lists of consecutive ranges. */
export const SEGMENT_INDEX = struct({
  whole: list(u32, WHOLE_BLOCKS),
  others: trailing(list(u32, RUN), undefined),
}).convert<readonly (readonly LoggedRange[])[]>(
  ({ whole, others = [] }) => [...whole.map((range) => [range]), ...others],
  (runs) => {
    const others = runs.filter((ranges) => !ranges.every(isWholeBlocks));
    const whole = runs.filter((ranges) => ranges.every(isWholeBlocks)).flat();
    return others.length === 0 ? { whole } : { whole, others };
  },
);

/** Bytes of a segment that a read needs. `dataBlob` stands for the segment, so that `spansOf` can join neighbours. */
interface Stretch extends DataBlobRange {
  bytes: Uint8Array;
}

const NO_BYTES = new Uint8Array(0);
export const readBuffers = new BufferPool(8 * 1024 * 1024);

/**
 * Fills `into` with the bytes of the data blob from `start` on, which `run` must have. `file` is the run's segment.
 * Reads and checks only the parts of 4 KiB that those bytes touch. Rejects with CORRUPT, or as the file's reads do.
 */
export async function readRun(run: Run, file: OpenFile, start: number, into: Uint8Array): Promise<void> {
  const end = start + into.length;
  const stretchOf = (offset: number, length: number): Stretch => ({ dataBlob: 0, offset, length, bytes: NO_BYTES });
  const wanted = run.ranges(start, end).map(({ offset, length, position }) => {
    const first = Math.floor(Math.max(0, start - offset) / BLOB_BLOCK_BYTES);
    const last = blocksIn(Math.min(length, end - offset));
    const skipped = first * BLOB_BLOCK_BYTES;
    return {
      offset: offset + skipped,
      data: stretchOf(position + skipped, Math.min(length, last * BLOB_BLOCK_BYTES) - skipped),
      sums: stretchOf(position + length + first * SUM_BYTES, (last - first) * SUM_BYTES),
    };
  });
  const spans = spansOf(wanted.flatMap(({ data, sums }) => [data, sums]));
  const memory = spans.map(({ length }) => readBuffers.take(length));
  await allEnded(
    spans.map(async (span, at) => {
      const bytes = await file.read(span.offset, memory[at]!.subarray(0, span.length));
      for (const it of span.ranges)
        it.bytes = bytes.subarray(it.offset - span.offset, it.offset - span.offset + it.length);
    }),
  );
  const target = asBuffer(into);
  for (const { offset, data, sums } of wanted) {
    const expected = Buffer.allocUnsafe(sums.length);
    sumBlocks(data.bytes, expected);
    toggleSaltOfParts(expected, { dataBlob: run.dataBlob, offset });
    if (!expected.equals(sums.bytes))
      throw new ScriptoriumError('CORRUPT', 'a block of it does not match its checksum');
    copyInto(target, Math.max(0, offset - start), data.bytes.subarray(Math.max(0, start - offset), end - offset));
  }
  for (const buffer of memory) readBuffers.give(buffer);
}
