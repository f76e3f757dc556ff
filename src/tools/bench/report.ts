/**
 * Runs one load on a system, and collects its results together with the system's use of resources. The resulting
 * `BenchReport` is stored as JSON; see docs/reference/report-formats.md.
 */

import { formatCount, formatSize } from '../../base/format.ts';
import { sum } from '../../base/statistics.ts';
import { totalCpuSeconds } from '../load/cpu.ts';
import type { Hardware } from '../load/hardware.ts';
import { type LoadOptions, runLoad, type Target } from '../load/load.ts';
import type { Recorded } from '../load/recorder.ts';
import type { MeasuredSystem } from '../load/subject.ts';
import { type Reading, type Utilization, utilizationBetween } from '../load/utilization.ts';
import { type Limit, limitOf } from './limit.ts';
import { type SystemSample, startSampler } from './system-samples.ts';

export type WorkloadName =
  | 'append'
  | 'synthetic'
  | 'set'
  | 'kv'
  | 'journal'
  | 'log'
  | 'machine'
  | 'read'
  | 'get'
  | 'scan';

export interface BenchReport {
  readonly load: {
    readonly workload: WorkloadName;
    /** How calls reach the system: `embedded`, `client` or `running cluster`. For other stores, the store's name. */
    readonly mode: string;
    /** The maximum number of calls in flight. */
    readonly queueDepth: number;
    /** Entries per second of an open loop. Null for a closed loop, where a caller waits for each answer in turn. */
    readonly rate: number | null;
    /** The number of entries in each call. */
    readonly batch: number;
    readonly blockSize: number;
    /** The percentage of each value that a compressor can remove. */
    readonly compressibility: number;
  };
  /** When the measurement began, in ISO 8601. */
  readonly time: string;
  readonly result: Recorded;
  /** One sample for each element of `result.perSecond`. */
  readonly samples: readonly SystemSample[];
  /** Events that the scribes recorded, such as elections. `seconds` counts from the start of the measurement. */
  readonly events: readonly { readonly seconds: number; readonly text: string }[];
  /** CPU seconds of all processes per million entries; null for remote servers or if nothing was acknowledged. */
  readonly cpuSecondsPerMillion: number | null;
  /** The resources that the load generator, the leader and each scribe used. */
  readonly utilization: readonly Utilization[];
  /** The bottleneck of this load. */
  readonly limit: Limit;
}

export interface MeasureOptions extends LoadOptions {
  readonly workload?: WorkloadName;
  readonly mode: string;
  readonly blockSize: number;
  readonly compressibility?: number;
  /** The result of `system.hardware()`, measured before the load. */
  readonly hardware: Hardware;
}

/** Runs a load of calls to `target`. During the load, it observes the `system` that answers the calls. */
export async function measureTarget<Answer>(
  system: MeasuredSystem,
  target: Target<Answer>,
  options: MeasureOptions,
): Promise<BenchReport> {
  const { workload = 'append', mode, queueDepth, rate, batch, blockSize, compressibility = 0 } = options;
  let cpu = 0;
  let startMillis = 0;
  const readings: Promise<readonly Reading[]>[] = [];
  const samples: SystemSample[] = [];
  using sampler = startSampler(system.pids);
  const result = await runLoad(target, {
    ...options,
    onStart: () => {
      readings.push(system.readings());
      cpu -= totalCpuSeconds(system.pids);
      startMillis = performance.now();
      sampler.take(); // discards the sample that covers the warm-up
    },
    onEnd: () => {
      readings.push(system.readings());
      cpu += totalCpuSeconds(system.pids);
    },
    onProgress: (recorder, second) => {
      samples.push(sampler.take());
      options.onProgress?.(recorder, second);
    },
  });
  const { acknowledged } = result;
  const [before = [], after = []] = await Promise.all(readings);
  const events = ((await system.events?.()) ?? [])
    .map(({ ageMillis, text }) => ({ seconds: (performance.now() - ageMillis - startMillis) / 1000, text }))
    .filter(({ seconds }) => seconds >= 0);
  const report = {
    time: new Date(performance.timeOrigin + startMillis).toISOString(),
    load: { workload, mode, queueDepth, rate, batch, blockSize, compressibility },
    result,
    samples,
    events: events.toReversed(),
    cpuSecondsPerMillion: system.directory === null || acknowledged === 0 ? null : (cpu / acknowledged) * 1e6,
    utilization: utilizationBetween(before, after),
  };
  return { ...report, limit: limitOf(report, options.hardware) };
}

export const failedCalls = ({ errors }: Recorded): number => sum(Object.values(errors));

/**
 * Returns whether the system sustained a load with a fixed rate: no call failed, and the throughput reached 95 % of the
 * rate. Always false for a closed loop.
 *
 * A stall at the very end of a load can cost more than 5 % of the throughput, even if the system is not overloaded. So
 * there is a second way to pass: 80 % of the rate, with a median latency below 2.5 % of the load's duration.
 *
 * A system that is 5 % too slow all the time cannot pass that way, because its backlog keeps growing. In a load of
 * 10 s, the median call comes after 5 s. The system is then 0.25 s behind, which is 2.5 % of the duration.
 */
export const isKeptUp = ({ load: { rate, batch }, result }: BenchReport): boolean =>
  rate !== null &&
  failedCalls(result) === 0 &&
  result.throughput + batch / result.seconds >=
    (result.latencyMicros.p50 < 0.025e6 * result.seconds ? 0.8 : 0.95) * rate;

type Load = Pick<BenchReport['load'], 'queueDepth' | 'rate' | 'batch' | 'blockSize'>;

/** Describes a load's rate or its queue depth, such as `queue depth 64`. */
export const callersOf = ({ rate, queueDepth }: Load): string =>
  rate !== null ? `${formatCount(rate)}/s` : `queue depth ${formatCount(queueDepth)}`;

/** Describes a load in a few words: its rate or queue depth, its batch size and its value size. */
export const settingOf = (load: Load): string =>
  `${callersOf(load)}, ${load.batch} per call, ${formatSize(load.blockSize)}`;
