/** What a benchmark measures: a system, the calls that load it, and the check that it kept what it acknowledged. */

import { hostname } from 'node:os';
import { processTimes } from '../../net/status/threads.ts';
import type { TimelineEvent } from '../../ops/operator/monitor/timeline.ts';
import type { Hardware } from './hardware.ts';
import type { Target } from './load.ts';
import type { ReadBack } from './readback.ts';
import type { Reading } from './utilization.ts';

/** What a measurement asks of a system, besides the answers to its calls. */
export interface MeasuredSystem {
  /** Ids of the processes whose CPU time is measured, including the benchmark process. */
  readonly pids: readonly number[];
  readonly transport: string;
  /** Number of scribes that store each entry; null without scribes. */
  readonly scribes: number | null;
  readonly directIo: boolean | null;
  readonly writeMode: string | null;
  /** Directory where the system stores its data; null if somebody else runs it. */
  readonly directory: string | null;
  /** Measures disks and links, which takes some seconds. No load may run meanwhile. */
  hardware(): Promise<Hardware>;
  /** What the load, the leader and the scribes have used so far. Never rejects. */
  readings(): Promise<readonly Reading[]>;
  /** What a scan has not reached is kept until it ends. Absent if the log cannot be read. */
  readonly scan?: Scan;
  /** What the scribes remember: elections, snapshots and faults. Absent without scribes. */
  events?(): Promise<readonly TimelineEvent[]>;
}

export const ownReading = (): Reading => ({
  id: 'load',
  host: hostname(),
  roles: ['load'],
  usage: { ...processTimes(), stages: {} },
});

/** Yields the size of each part of the stored log that it has read. Each `reader` of several reads all of it. */
export type Scan = (reader: number) => AsyncGenerator<number, void>;

/** Yields each entry of a log, and waits for new ones until `signal` is aborted. */
export type Follow = (signal: AbortSignal) => AsyncIterable<Uint8Array>;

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
