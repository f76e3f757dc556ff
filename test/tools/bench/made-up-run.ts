/** A run with known figures: each load answers all its calls after the same time. */

import type { BenchReport } from '../../../src/tools/bench/report.ts';
import type { BenchRun } from '../../../src/tools/bench/run.ts';
import { Recorder } from '../../../src/tools/load/recorder.ts';

export interface MadeUpStep {
  readonly outstanding: number;
  /** Milliseconds that each call takes in each second. */
  readonly millis: readonly number[];
  readonly callsPerSecond: number;
  readonly stages?: BenchReport['stages'];
  readonly rate?: number;
}

export function madeUpStep({ outstanding, millis, callsPerSecond, stages = null, rate }: MadeUpStep): BenchReport {
  const recorder = new Recorder(0);
  for (const [second, each] of millis.entries())
    for (let call = 0; call < callsPerSecond; call += 1) {
      const now = second * 1000 + ((call + 0.5) * 1000) / callsPerSecond;
      recorder.acknowledge(1, now - each, now - each, now);
    }
  recorder.end(millis.length * 1000);
  return {
    load: {
      workload: 'append',
      mode: 'embedded',
      outstanding,
      rate: rate ?? null,
      batch: 1,
      valueBytes: 256,
      entropy: 1,
    },
    result: recorder.finish(),
    samples: millis.map(() => ({ cpuSeconds: 1, othersShare: 0, blockedMicros: 0, longestFsyncMicros: 300 })),
    events: [],
    cpuSecondsPerMillion: 10,
    disk: { syncsPerThousandEntries: 31, bytesPerEntry: 412 },
    diskAlone: {
      measuredWith: 'fio',
      writesPerSecond: 5000,
      latencyMicros: { p50: 200, p90: 250, p99: 400, p999: 900, p9999: 2000, max: 2500 },
    },
    stages,
    environment: {
      time: '2026-01-02T03:04:05.000Z',
      node: 'v20',
      kernel: '6',
      cpu: 'one',
      cores: 16,
      memoryBytes: 1,
      loadAverage: 0.4,
      scribes: 3,
      fileSystem: 'ext4',
      device: 'nvme0n1 (Samsung SSD 990, write back)',
      writeMode: 'io_uring',
      transport: 'uws',
      directIo: true,
      version: '0',
    },
  };
}

const stage = (p50Micros: number) => ({ count: 1, p50Micros, p99Micros: 2 * p50Micros, maxMicros: 3 * p50Micros });

/** Stages in which one takes longer than all others. */
export const stagesWith = (slow: string): NonNullable<BenchReport['stages']> =>
  Object.fromEntries(
    ['queue', 'encode', 'quorum', 'fsync', 'apply', 'reply'].map((name) => [name, stage(name === slow ? 5000 : 100)]),
  );

export const madeUpRun = (...steps: readonly MadeUpStep[]): BenchRun => ({
  schema: 4,
  steps: steps.map(madeUpStep),
  others: [],
  readBack: { of: 'entries', acknowledged: 1200, found: 1200, inSnapshot: 0 },
});
