/** Runs one load on a system and reports the results as JSON. See docs/reference/report-formats.md. */

import { formatCount, formatSize } from '../../base/format.ts';
import { sum } from '../../base/statistics.ts';
import { totalCpuSeconds } from '../load/cpu.ts';
import type { Hardware } from '../load/hardware.ts';
import { type LoadOptions, runLoad, type Target } from '../load/load.ts';
import type { Recorded } from '../load/recorder.ts';
import type { MeasuredSystem } from '../load/subject.ts';
import { type Reading, type Utilization, utilizationBetween } from '../load/utilization.ts';
import { type Limit, limitOf } from './limit.ts';
import type { ReaderStats } from './reader.ts';
import { type SystemSample, startSampler } from './system-samples.ts';

export type WorkloadName = 'append' | 'synthetic' | 'set' | 'kv' | 'journal' | 'machine' | 'read';

export interface BenchReport {
  readonly load: {
    readonly workload: WorkloadName;
    /** `embedded`, `client` or `running cluster`; for kv and journal what answered. */
    readonly mode: string;
    readonly outstanding: number;
    /** Entries per second of an open loop; null for a closed loop. */
    readonly rate: number | null;
    readonly batch: number;
    readonly valueBytes: number;
    /** Share of random bytes in each value. */
    readonly entropy: number;
  };
  /** When it began, in ISO 8601. */
  readonly time: string;
  readonly result: Recorded;
  /** For each second of `result.perSecond`. */
  readonly samples: readonly SystemSample[];
  /** What the scribes saw during the load, and how many seconds after its beginning. */
  readonly events: readonly { readonly seconds: number; readonly text: string }[];
  /** Absent if no reader has followed the log. */
  readonly reader?: ReaderStats;
  /** CPU seconds of all processes per million entries; null for remote servers or if nothing was acknowledged. */
  readonly cpuSecondsPerMillion: number | null;
  /** Of the load, the leader and each scribe. */
  readonly utilization: readonly Utilization[];
  readonly limit: Limit;
}

export interface MeasureOptions extends LoadOptions {
  readonly workload?: WorkloadName;
  readonly mode: string;
  readonly valueBytes: number;
  readonly entropy?: number;
  /** From `system.hardware()`. */
  readonly hardware: Hardware;
}

/** Measures calls of `target` while it watches the system that answers them. */
export async function measureTarget<Answer>(
  system: MeasuredSystem,
  target: Target<Answer>,
  options: MeasureOptions,
): Promise<BenchReport> {
  const { workload = 'append', mode, outstanding, rate, batch, valueBytes, entropy = 0 } = options;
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
      sampler.take(); // discards the warm-up
      options.onStart?.();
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
    load: { workload, mode, outstanding, rate, batch, valueBytes, entropy },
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
 * True for an open load that got 95 % of the rate which it has offered. A stall at its very end takes more than that, so
 * 80 % will do if the median call waited less than such a shortfall would have made it.
 */
export const isKeptUp = ({ load: { rate, batch }, result }: BenchReport): boolean =>
  rate !== null &&
  failedCalls(result) === 0 &&
  result.throughput + batch / result.seconds >=
    (result.latencyMicros.p50 < 0.025e6 * result.seconds ? 0.8 : 0.95) * rate;

type Load = Pick<BenchReport['load'], 'outstanding' | 'rate' | 'batch' | 'valueBytes'>;

export const callersOf = ({ rate, outstanding }: Load): string =>
  rate !== null ? `${formatCount(rate)}/s` : outstanding === 1 ? '1 at a time' : `${formatCount(outstanding)} at once`;

export const settingOf = (load: Load): string =>
  `${callersOf(load)}, ${load.batch} per call, ${formatSize(load.valueBytes)}`;
