/**
 * Types, limits and helpers for data blobs. A data blob is a blob (blob.ts) with data that a state machine refers to
 * but does not hold in memory. It holds one of two things:
 * - data that a service stored all at once, such as older records of many named logs;
 * - the out-of-line values of a range of log entries, one behind the other.
 *
 * A log entry creates ("opens") a data blob. The index of that entry is the data blob's id.
 */
import type { DataBlobRange } from '../core/types.ts';
import { BLOB_BLOCK_BYTES, type BlockRange, blocksBetween, type Pieces } from './blob.ts';
import { type Codec, list, struct, u32, u64 } from './codec.ts';

/** The maximum size of one data blob: 64 MiB. */
export const MAX_DATA_BLOB_BYTES = 64 * 1024 * 1024;
/**
 * The maximum number of data blobs in a cluster. The limit is low enough that one frame can carry both the catalog and
 * a scribe's list of data blobs.
 */
export const MAX_DATA_BLOBS = 2 ** 18;
/**
 * Limits how long a new data blob can wait to be used. A service first writes the data blob, and a later command adds
 * the data blob to the state. That command must come before this many newer data blobs have been opened.
 *
 * The archive relies on this limit to work out which log entries may have added a data blob to the state.
 */
export const MAX_LATER_DATA_BLOBS = 32;

/**
 * Says which data blobs must be kept, according to the committed state after the log entry `index`. Any data blob with
 * an id up to `through` that is in neither `live` nor `open` will never be needed again, and may be deleted.
 */
export interface DataBlobCatalog {
  /** The catalog describes the state after this log entry. */
  readonly index: number;
  /** The highest data blob id that the catalog covers. Data blobs with higher ids must be kept. */
  readonly through: number;
  /** The ids of the data blobs that the state needs. */
  readonly live: readonly number[];
  /** The ids of the data blobs that the state does not need yet, but that later commands may refer to. */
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

/** Returns a function that says whether the catalog allows deleting the data blob with a given id. */
export function deadBy({
  through,
  live,
  open = [],
}: Pick<DataBlobCatalog, 'through' | 'live'> & Partial<DataBlobCatalog>): (id: number) => boolean {
  const kept = new Set([...live, ...open]);
  return (id) => id <= through && !kept.has(id);
}

export const blocksTouchedBy = ({ dataBlob, offset, length }: DataBlobRange): BlockRange =>
  blocksBetween(dataBlob, offset, offset + length);

/**
 * Returns a view of the bytes of each range. `data` must hold, for each range in turn, the whole blocks that the range
 * touches.
 */
export function rangesIn(data: Uint8Array, ranges: readonly DataBlobRange[]): Uint8Array[] {
  let end = 0;
  return ranges.map((range) => {
    const start = end + (range.offset % BLOB_BLOCK_BYTES);
    end += blocksTouchedBy(range).blocks * BLOB_BLOCK_BYTES;
    return data.subarray(start, start + range.length);
  });
}

export const lengthOfAll = (ranges: readonly DataBlobRange[]): number =>
  ranges.reduce((sum, { length }) => sum + length, 0);

/** Returns a view for each range, if `memory` holds exactly their bytes, one after the other. */
export function placesIn(memory: Buffer, ranges: readonly DataBlobRange[]): Buffer[] {
  let end = 0;
  return ranges.map(({ length }) => {
    end += length;
    return memory.subarray(end - length, end);
  });
}

/** Ranges of one data blob that are close enough together to be fetched with a single read. */
export interface Span<Range> extends DataBlobRange {
  /** Bytes from the start of the first range to the end of the last. */
  length: number;
  /** The ranges that this read serves. */
  readonly ranges: Range[];
}

/**
 * Sorts the ranges, and merges ranges that are at most 32 KiB apart into spans. A span has at most 1 MiB, unless it
 * consists of a single larger range.
 */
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

/** A whole data blob that can be read piece by piece, for example from a scribe or from an archive. */
export interface DataBlobSource {
  readonly id: number;
  readonly size: number;
  pieces(): Pieces;
}
