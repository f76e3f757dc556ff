/** Builds benchmark runs with known measurements on three idle hosts. All calls of a second take the same time. */

import { describePage } from '../../../src/cli/report-text.ts';
import { Stages } from '../../../src/node/worker/health/stages.ts';
import { limit } from '../../../src/tools/bench/limit.ts';
import { curves } from '../../../src/tools/bench/plans/curves.ts';
import type { BenchReport } from '../../../src/tools/bench/report.ts';
import { type BenchRun, fixedLoads, RUN_SCHEMA } from '../../../src/tools/bench/run.ts';
import { runPage } from '../../../src/tools/bench/run-page.ts';
import { UNOBSERVED } from '../../../src/tools/bench/subjects/kv.ts';
import type { Hardware } from '../../../src/tools/load/hardware.ts';
import { Recorder } from '../../../src/tools/load/recorder.ts';

export interface MadeUpStep {
  readonly queueDepth: number;
  /** Milliseconds that each call takes in each second. */
  readonly millis: readonly number[];
  readonly callsPerSecond: number;
}

export const DISK = {
  writesPerSecond: 5000,
  p50Micros: 200,
  p99Micros: 400,
  bytesPerSecond: 1e9,
  fileSystem: 'ext4',
  device: 'nvme0n1 (Samsung SSD 990, write back, FUA)',
};
export const LINK = { roundTripMicros: 100, bytesPerSecond: 1e9, isLowerBound: false };

export const HARDWARE: Hardware = {
  hosts: ['vm1', 'vm2', 'vm3'].map((name) => ({ name, cpu: 'one', cores: 16, memoryBytes: 2 ** 30, kernel: '6' })),
  scribes: ['a', 'b', 'c'].map((id, at) => ({ id, host: `vm${at + 1}`, disk: DISK, link: LINK })),
  commitQuorum: 2,
  leader: { id: 'w1', host: 'vm1' },
  load: { host: 'vm1', link: LINK },
};

export function syncsOf(micros: number): ReturnType<Stages['summary']> {
  const stages = new Stages();
  stages.record('fsync', micros);
  return stages.summary();
}

let made = 0;

export function madeUpStep({ queueDepth, millis, callsPerSecond }: MadeUpStep): BenchReport {
  const recorder = new Recorder(0);
  for (const [second, each] of millis.entries())
    for (let call = 0; call < callsPerSecond; call += 1) {
      const now = second * 1000 + ((call + 0.5) * 1000) / callsPerSecond;
      recorder.acknowledge(1, now - each, now - each, now);
    }
  recorder.end(millis.length * 1000);
  const processes = [
    { id: 'load', host: 'vm1', roles: ['load'] as const },
    { id: 'w1', host: 'vm1', roles: ['leader'] as const },
    ...HARDWARE.scribes.map(({ id, host }) => ({ id, host, roles: ['scribe'] as const })),
  ];
  return {
    time: new Date(Date.UTC(2026, 0, 2, 3, made++)).toISOString(),
    load: {
      workload: 'append',
      mode: 'embedded',
      queueDepth,
      rate: null,
      batch: 1,
      blockSize: 256,
      compressibility: 0,
    },
    result: recorder.finish(),
    samples: millis.map(() => ({ cpuSeconds: 1, othersShare: 0, blockedMicros: 0 })),
    events: [],
    cpuSecondsPerMillion: 10,
    utilization: processes.map((who) => ({
      ...who,
      processors: { busy: 0.1, stolen: 0 },
      threads: [{ name: 'event loop', running: 0.1, waiting: 0 }],
      stages: syncsOf(200),
      throttled: 0,
      written: { bytes: 4096 * callsPerSecond, syncs: callsPerSecond },
    })),
    limit: limit('disk-latency', 'made up'),
  };
}

export async function madeUpRun(...wanted: readonly MadeUpStep[]): Promise<BenchRun> {
  const steps = wanted.map(madeUpStep);
  const run: BenchRun = {
    schema: RUN_SCHEMA,
    environment: {
      time: '2026-01-02T03:04:05.000Z',
      node: 'v20',
      loadAverage: 0.4,
      scribes: 3,
      writeMode: 'io_uring',
      transport: 'uws',
      directIo: true,
      version: '0',
    },
    hardware: HARDWARE,
    answers: [],
    steps: [...steps],
    others: [],
    isComplete: true,
    readBack: { of: 'entries', acknowledged: 1200, found: 1200, inSnapshot: 0 },
  };
  const plan = fixedLoads(steps.map(({ load }) => ({ ...load, seconds: 1, warmupSeconds: 0 })));
  const { signal } = new AbortController();
  await plan({ run, system: UNOBSERVED, workload: 'append', signal, begin() {}, measure: async () => steps.shift()! });
  return run;
}

/**
 * Runs the default plan on a made-up system that keeps up with 50,000 calls a second. `millisOf` gives the latency of
 * a load that lasts `seconds`, and `closedRate` is the number of calls a second that a closed load reaches.
 */
export async function madeUpSearch(millisOf: (seconds: number) => number, closedRate = 60_000): Promise<BenchRun> {
  const run = { ...(await madeUpRun()), readBack: null };
  const model = madeUpStep({ queueDepth: 1, callsPerSecond: 1, millis: [1, 1, 1, 1] });
  await curves({ p99Micros: 50_000, seconds: 120, calls: [1, 32].map((batch) => ({ batch, blockSize: 256 })) })({
    run,
    system: { ...UNOBSERVED, readings: async () => [], async *scan() {} },
    workload: 'append',
    signal: new AbortController().signal,
    begin() {},
    async measure({ seconds, queueDepth, rate, batch, blockSize }, reads) {
      const closed = queueDepth === 1 || blockSize > 4096 ? 500 : closedRate;
      const calls = rate === null ? closed : Math.min(rate / batch, 50_000);
      const micros = 1000 * ((rate ?? 0) > calls * batch ? 900 : millisOf(seconds));
      const latencyMicros = { ...model.result.latencyMicros, p50: micros, p99: micros, count: calls * seconds };
      run.steps.push({
        ...model,
        time: new Date(run.steps.length).toISOString(),
        load: { ...model.load, workload: reads ? 'read' : 'append', queueDepth, rate, batch, blockSize },
        result: { ...model.result, seconds, throughput: calls * batch, latencyMicros, serviceMicros: latencyMicros },
      });
      return run.steps.at(-1)!;
    },
  });
  return run;
}

/** Other programs used most of the processors of all three hosts. */
export const BUSY_HOSTS = HARDWARE.hosts.map(({ name }) => ({ host: name, seconds: 120, others: 0.79, stolen: 0 }));

/** Returns what `bench` prints. */
export const describeRun = (run: BenchRun, hasDetails = false): string => describePage(runPage(run), hasDetails);
