/**
 * A data blob is a blob (blob.ts) that a state machine refers to. Its id is the index of the log entry that opened it. It holds either
 * what a service has stored at once, or the out-of-line values in a range of the log, one after the other, each from the start of a block.
 */
import type { DataBlobRange } from '../core/types.ts';
import { BLOB_BLOCK_BYTES, type BlockRange, blocksIn, type Pieces } from './blob.ts';
import { type Codec, list, struct, u32, u64 } from './codec.ts';

/** The most that one data blob holds: 64 MiB. */
export const MAX_DATA_BLOB_BYTES = 64 * 1024 * 1024;
/** A list of so many, with a catalog, still fits one frame. */
export const MAX_DATA_BLOBS = 2 ** 18;
/** A state machine commits a data blob of its service before so many later data blobs were opened, or never. The archive relies on it. */
export const MAX_LATER_DATA_BLOBS = 32;

/**
 * The committed truth as of log index `index`: the state needs the data blobs in `live`, and later commands may come to need those in
 * `open`. Any other data blob up to `through` is never needed again.
 */
export interface DataBlobCatalog {
  /** The log entry after which this holds. */
  readonly index: number;
  /** The highest data blob id that the catalog decides about. */
  readonly through: number;
  /** The ids of the data blobs that the state needs. */
  readonly live: readonly number[];
  /** The ids of the data blobs that later commands may come to need. */
  readonly open: readonly number[];
}

export const DATA_BLOB_IDS = list(u32, u64, MAX_DATA_BLOBS);
export const DATA_BLOB_CATALOG: Codec<DataBlobCatalog> = struct({
  index: u64,
  through: u64,
  live: DATA_BLOB_IDS,
  open: DATA_BLOB_IDS,
});
export const NO_CATALOG: DataBlobCatalog = { index: 0, through: 0, live: [], open: [] };
export const DATA_BLOB_RANGE: Codec<DataBlobRange> = struct({ dataBlob: u64, offset: u32, length: u32 });

export function deadBy({
  through,
  live,
  open = [],
}: Pick<DataBlobCatalog, 'through' | 'live'> & Partial<DataBlobCatalog>): (id: number) => boolean {
  const kept = new Set([...live, ...open]);
  return (id) => id <= through && !kept.has(id);
}

export function blocksTouchedBy({ dataBlob, offset, length }: DataBlobRange): BlockRange {
  const block = Math.floor(offset / BLOB_BLOCK_BYTES);
  return { id: dataBlob, block, blocks: blocksIn(offset + length) - block };
}

/** Views of the bytes of each range. `data` has the blocks that they touch, one range after the other. */
export function rangesIn(data: Uint8Array, ranges: readonly DataBlobRange[]): Uint8Array[] {
  let end = 0;
  return ranges.map((range) => {
    const start = end + (range.offset % BLOB_BLOCK_BYTES);
    end += blocksTouchedBy(range).blocks * BLOB_BLOCK_BYTES;
    return data.subarray(start, start + range.length);
  });
}

/** Ranges that lie so close together that one read serves them all. */
export interface Span<Range> extends DataBlobRange {
  /** Bytes from the start of the first range to the end of the last. */
  length: number;
  /** The ranges that this read serves. */
  readonly ranges: Range[];
}

/** Sorts ranges, and joins those with at most 32 KiB between them into spans of at most 1 MiB, or of one range. */
export function spansOf<Range extends DataBlobRange>(ranges: readonly Range[]): Span<Range>[] {
  const maxGapBytes = 32 * 1024;
  const maxSpanBytes = 1024 * 1024;
  const spans: Span<Range>[] = [];
  for (const range of ranges.toSorted((one, other) => one.dataBlob - other.dataBlob || one.offset - other.offset)) {
    const { dataBlob, offset, length } = range;
    const last = spans.at(-1);
    if (
      last?.dataBlob === dataBlob &&
      offset <= last.offset + last.length + maxGapBytes &&
      offset + length <= last.offset + maxSpanBytes
    ) {
      last.length = Math.max(last.length, offset + length - last.offset);
      last.ranges.push(range);
    } else spans.push({ dataBlob, offset, length, ranges: [range] });
  }
  return spans;
}

/** A whole data blob, wherever it comes from. */
export interface DataBlobSource {
  readonly id: number;
  readonly size: number;
  pieces(): Pieces;
}
