/**
 * The thresholds at which the leader flushes the tails of named logs (their newest records, in memory) to data blobs.
 * Production uses the defaults. Tests and the simulator use small values.
 */
import { MAX_DATA_BLOB_BYTES } from '../../../../wire/data-blob.ts';

export interface FlushThresholds {
  /** Tails are flushed when their total size reaches this many bytes. The other sizes in this file derive from it. */
  readonly flushBytes: number;
  /** Tails are flushed when they have waited in memory for this many milliseconds, however small they are. */
  readonly flushMillis: number;
}

const DEFAULT_THRESHOLDS: FlushThresholds = { flushBytes: 8 * 1024 * 1024, flushMillis: 10_000 };

/** Reads a worker's option `flushing`. A value that is missing or out of range gets its default. */
export function flushThresholdsOf(given: Partial<FlushThresholds> | undefined): FlushThresholds {
  const settingOf = (key: keyof FlushThresholds, max: number): number => {
    const value = given?.[key] ?? 0;
    return Number.isInteger(value) && value > 0 && value <= max ? value : DEFAULT_THRESHOLDS[key];
  };
  return {
    flushBytes: settingOf('flushBytes', MAX_DATA_BLOB_BYTES / 2),
    flushMillis: settingOf('flushMillis', 3_600_000),
  };
}

/** The target size in bytes of an extent: a run of consecutive records of one log in one data blob. */
export const extentBytesOf = ({ flushBytes }: FlushThresholds): number => Math.ceil(flushBytes / 8);
/** The total size of all tails at which the leader begins to delay appends. */
export const maxTailBytesOf = ({ flushBytes }: FlushThresholds): number => 2 * flushBytes;
/** The flusher's pause after a failure, and its shortest pause between two compaction passes over all logs. */
export const tickMillisOf = ({ flushMillis }: FlushThresholds): number => Math.ceil(flushMillis / 10);
/**
 * The target size of a data blob of out-of-line values. It can be larger than `flushBytes`, because such values, unlike
 * tails, do not wait in the workers' memory.
 */
export const outOfLineDataBlobBytesOf = ({ flushBytes }: FlushThresholds): number => 4 * flushBytes;
