/** The options of the load of records (workload.ts), and the sizes that follow from them. */
import { mean } from '../../../base/statistics.ts';
import { BLOB_BLOCK_BYTES } from '../../../wire/blob.ts';

export interface RecordOptions {
  readonly seed: number;
  /** Records per second, in all shards and of all sizes together. Null for a share of the measured maximum. */
  readonly rate: number | null;
  /** The sizes of the records in bytes. The appends take these sizes in turn. */
  readonly blockSizes: readonly number[];
  /** The maximum number of appends in flight. */
  readonly queueDepth: number;
  /** The percentage of each record that is zeros. */
  readonly compressibility: number;
  /** The disk space that each scribe has for the load. It must be at least `neededBytesPerScribe`. */
  readonly bytesPerScribe: number;
}

const MEBIBYTE = 1024 * 1024;
/** The size of all long-lived logs together. */
export const LONG_LIVED_BYTES = 64 * MEBIBYTE;
/** The space on a scribe for the replicated log, the long-lived logs, and the data blobs that await their deletion. */
const FIXED_BYTES = 512 * MEBIBYTE;
const MIN_BYTES_PER_SCRIBE = 640 * MEBIBYTE;
/** The backlog takes about 50 bytes of memory for each append, in this process and in each worker. */
const MAX_BACKLOG_BYTES = 4096 * MEBIBYTE;
/** The backlog holds this many seconds of the load, or `minBytes`. The next fault must wait until it is verified. */
const BACKLOG = { seconds: 30, minBytes: 256 * MEBIBYTE };
/** A scribe must have room for this many seconds of the load. */
const STORED_SECONDS = 10;

type Sizes = Pick<RecordOptions, 'blockSizes'>;

/**
 * Returns the number of records in one append. An append fills at least one block of a data blob, because a worker does
 * not tell a reader where smaller extents lie.
 */
export const batchOf = (blockSize: number): number => Math.ceil(BLOB_BLOCK_BYTES / blockSize);

export const meanBatchOf = ({ blockSizes }: Sizes): number => mean(blockSizes.map(batchOf));

export const meanAppendBytesOf = ({ blockSizes }: Sizes): number =>
  mean(blockSizes.map((size) => size * batchOf(size)));

export const meanRecordBytesOf = (sizes: Sizes): number => meanAppendBytesOf(sizes) / meanBatchOf(sizes);

export const neededBytesPerScribe = (options: Pick<RecordOptions, 'blockSizes' | 'rate'>): number =>
  Math.max(MIN_BYTES_PER_SCRIBE, STORED_SECONDS * (options.rate ?? 0) * meanRecordBytesOf(options));

/** Returns the highest rate for which the disks have room. */
export const maxRateOf = (options: RecordOptions): number =>
  Math.floor(options.bytesPerScribe / STORED_SECONDS / meanRecordBytesOf(options));

/** Returns how many bytes of records may await their checks before appends are left out. */
export function maxBacklogBytesOf(options: RecordOptions): number {
  const ofRate = BACKLOG.seconds * (options.rate ?? Infinity) * meanRecordBytesOf(options);
  return Math.min(MAX_BACKLOG_BYTES, 0.75 * (options.bytesPerScribe - FIXED_BYTES), Math.max(BACKLOG.minBytes, ofRate));
}
