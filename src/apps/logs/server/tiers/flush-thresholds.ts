/**
 * The thresholds at which records are flushed from memory to data blobs. The defaults suit everybody; tests and the simulator
 * make them small.
 */
import { MAX_DATA_BLOB_BYTES } from '../../../../wire/data-blob.ts';

export interface FlushThresholds {
  /** Tails are flushed when they have so many bytes together. The other sizes follow from it. */
  readonly flushBytes: number;
  /** Tails are flushed after so long at the latest. */
  readonly flushMillis: number;
}

const DEFAULT_THRESHOLDS: FlushThresholds = { flushBytes: 8 * 1024 * 1024, flushMillis: 10_000 };

/** From a worker's option `flushing`. A value that is missing or out of range gets its default. */
export function flushThresholdsOf(given: Partial<FlushThresholds> | undefined): FlushThresholds {
  const settingOf = (key: keyof FlushThresholds, max: number): number => {
    const value = given?.[key] ?? 0;
    return Number.isInteger(value) && value > 0 && value <= max ? value : DEFAULT_THRESHOLDS[key];
  };
  return { flushBytes: settingOf('flushBytes', MAX_DATA_BLOB_BYTES / 2), flushMillis: settingOf('flushMillis', 3_600_000) };
}

export const extentBytesOf = ({ flushBytes }: FlushThresholds): number => Math.ceil(flushBytes / 8);
export const maxTailBytesOf = ({ flushBytes }: FlushThresholds): number => 2 * flushBytes;
/** The pause between two sweeps that compact, and after a failure. */
export const tickMillisOf = ({ flushMillis }: FlushThresholds): number => Math.ceil(flushMillis / 10);
/** Out-of-line values take no memory while their data blob fills, so it can be larger. */
export const outOfLineDataBlobBytesOf = ({ flushBytes }: FlushThresholds): number => 4 * flushBytes;
