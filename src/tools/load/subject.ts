/**
 * Defines a subject: the system that a benchmark measures, such as a cluster, a local log or etcd. A subject provides
 * the calls of a load, observations of the system, and a check that acknowledged writes were kept.
 */

import { hostname } from 'node:os';
import { processTimes } from '../../net/status/threads.ts';
import type { TimelineEvent } from '../../ops/operator/monitor/timeline.ts';
import type { Hardware } from './hardware.ts';
import type { Target } from './load.ts';
import type { ReadBack } from './readback.ts';
import type { Reading } from './utilization.ts';

/** What a benchmark can observe of a system, apart from the answers to its calls. */
export interface MeasuredSystem {
  /** Ids of the processes whose CPU time is measured, including the benchmark process. */
  readonly pids: readonly number[];
  readonly transport: string;
  /** Number of scribes that store each entry; null without scribes. */
  readonly scribes: number | null;
  readonly directIo: boolean | null;
  readonly writeMode: string | null;
  /** The directory in which the system stores its data. Null if the benchmark did not start the system. */
  readonly directory: string | null;
  /** Measures disks and links, which takes a few seconds. No load may run during the measurement. */
  hardware(): Promise<Hardware>;
  /** Reads the resource counters of the load generator, the leader and the scribes. Never rejects. */
  readings(): Promise<readonly Reading[]>;
  /** Reads the counters of the workers that do not lead, so that their work is not taken for noise. Never rejects. */
  followers?(): Promise<readonly Reading[]>;
  /** Reads the stored log. The system drops no entry that a running scan still needs. Absent if unsupported. */
  readonly scan?: Scan;
  /** Returns the events that the scribes recorded: elections, snapshots and faults. Absent without scribes. */
  events?(): Promise<readonly TimelineEvent[]>;
}

/** Reads the resource counters of this process, which runs the load generator. */
export const ownReading = (): Reading => ({
  id: 'load',
  host: hostname(),
  roles: ['load'],
  usage: { ...processTimes(), stages: {} },
});

/**
 * Reads the whole stored log in chunks, and yields the size of each chunk in bytes. Scans that run at the same time get
 * different numbers as `reader`. A cluster uses that number to spread the scans over its scribes.
 */
export type Scan = (reader: number) => AsyncGenerator<number, void>;

export interface Calls {
  /** Number of entries in each call. */
  readonly batch: number;
  /** Size of each value in bytes, at least 16. */
  readonly blockSize: number;
  /** Share of random bytes in each value, from 0 to 1. */
  readonly compressibility: number;
}

export interface Subject {
  /** Name for the report, such as `embedded` or `Redis 7.0.15`. */
  readonly mode: string;
  readonly system: MeasuredSystem;
  /** Returns the `Target` for the next load: the object through which the load generator makes its calls. */
  target(calls: Calls): Target<unknown>;
  /**
   * Checks that the acknowledged writes of all loads are stored. A subject that checks keys checks only those of the
   * last load. Null if the check is impossible or not requested.
   */
  readBack(): Promise<ReadBack | null>;
  /** Removes the data that the loads wrote, and stops any servers that were started for the benchmark. */
  close(): Promise<void>;
}
