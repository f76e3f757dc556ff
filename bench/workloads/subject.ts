/** What a benchmark measures: a system, the calls that load it, and the proof that it kept what it acknowledged. */
import type { Target } from '../load.ts';
import type { ReadBack } from '../readback.ts';
import type { Follow } from '../reader.ts';
import type { MeasuredSystem } from '../report.ts';

export interface Calls {
  /** Number of entries in each call. */
  readonly batch: number;
  /** Size of each value in bytes, at least 16. */
  readonly valueBytes: number;
  /** Share of random bytes in each value, from 0 to 1. */
  readonly entropy: number;
}

export interface Subject {
  /** Name for the report, such as `embedded` or `Redis 7.0.15`. */
  readonly mode: string;
  readonly system: MeasuredSystem;
  /** Returns the target of the next load. */
  target(calls: Calls): Target<unknown>;
  /** Reads the log while it is written. Absent if the log is not the benchmark's own. */
  readonly follow?: Follow;
  /** Looks for everything that was acknowledged in all loads. Null if that is not possible or was not asked for. */
  readBack(): Promise<ReadBack | null>;
  /** Removes what the loads have written, and what was started for them. */
  close(): Promise<void>;
}
