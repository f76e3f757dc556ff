/** What `bench` does without flags: one write at a time, the highest rates of small records, and the most bytes of large ones. */
import { pause } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { formatMicros, formatSize } from '../../../base/format.ts';
import { MAX_BYTES_IN_FLIGHT } from '../../load/load.ts';
import type { Scan } from '../../load/subject.ts';
import { answerOf } from '../answer.ts';
import type { BenchReport, WorkloadName } from '../report.ts';
import type { Bench, Plan, Step } from '../run.ts';
import { bestOf } from '../summary.ts';
import { highestRate } from './highest-rate.ts';

type Calls = Pick<Step, 'batch' | 'valueBytes'>;

export interface CurveOptions {
  readonly p99Micros: number;
  /** About how long all of it takes with two kinds of calls. */
  readonly seconds: number;
  /** Each gets a curve. */
  readonly calls: readonly Calls[];
}

export const LARGE = { batch: 1, valueBytes: 64 * 1024, outstanding: 64, rate: null };

/** A state that keeps its values would grow by gigabytes. */
export const takesLarge = (workload: WorkloadName): boolean => ['append', 'synthetic', 'journal'].includes(workload);

const MEBIBYTE = 1024 * 1024;
const MAX_CALLS_IN_FLIGHT = 16_384;
const TRIALS_IN_RUN = 120;
/** A shorter trial would mostly measure its beginning. */
const CALLS_IN_TRIAL = 8;
const SHARES_OF_PEAK = [0.1, 0.2, 0.35, 0.5, 0.65, 0.8, 1, 1.2];
const QUEUE_SECONDS = 3;
const LOWEST_CALLS_PER_SECOND = 20;
/** Waiting for snapshots may lengthen a run by this share. */
const SNAPSHOT_WAIT = { share: 0.25, pollMillis: 200 };

export const boundedCalls = ({ batch, valueBytes }: Calls, wanted: number): number =>
  Math.ceil(Math.min(wanted, MAX_CALLS_IN_FLIGHT, MAX_BYTES_IN_FLIGHT / (batch * valueBytes)));

/** A snapshot may drop the start of the log just when a scan begins. */
const endIfDropped = (error: ScriptoriumError) =>
  error.code === 'RANGE_GONE' ? { done: true, value: 0 } : Promise.reject(error);

/** Each call reads a mebibyte, and at the end of the log begins anew. */
async function measureReads(
  { measure }: Bench,
  scan: Scan,
  outstanding: number,
  seconds: number,
): Promise<BenchReport> {
  const scans: ReturnType<Scan>[] = [];
  const caller = () => {
    const reader = scans.push(scan(scans.length)) - 1;
    let bytes = 0;
    return async () => {
      for (let ends = 0; bytes < MEBIBYTE; ) {
        const { done, value } = await scans[reader]!.next().catch(endIfDropped);
        bytes += value ?? 0;
        if (done && ++ends > 3) throw new ScriptoriumError('RANGE_GONE', 'too little of the log is left to be read');
        if (done) scans[reader] = scan(reader + ends - 1); // a scribe that lags may have no log
      }
      bytes -= MEBIBYTE;
    };
  };
  const step = { outstanding, batch: 1, valueBytes: MEBIBYTE, rate: null, seconds, warmupSeconds: seconds / 3 };
  return await measure(step, { caller, acknowledged() {} }).finally(() => Promise.all(scans.map((it) => it.return())));
}

async function measureLarge(bench: Bench, trial: number): Promise<void> {
  const { run, system, measure, note } = bench;
  const name = `records of ${formatSize(LARGE.valueBytes)}`;
  const lasting = (length: number) => ({ ...LARGE, seconds: length * trial, warmupSeconds: (length * trial) / 5 });
  note(`bench: ${name}`);
  const closed = [await measure(lasting(6))];
  const outstanding = boundedCalls(LARGE, 1 + QUEUE_SECONDS * closed[0]!.result.throughput);
  closed.push(await measure({ ...lasting(6), outstanding }));
  run.answers.push(answerOf(`Written: ${name}`, 'bytes/s', bestOf(closed)));
  const peak = bestOf(closed).result.throughput;
  for (const share of SHARES_OF_PEAK)
    await measure({ ...lasting(0.75), outstanding, rate: Math.ceil(share * peak) || 1 });
  const { scan } = system;
  if (scan === undefined) return;
  note('bench: reading them');
  // Scans that have begun and go no further keep snapshots from dropping what is written next.
  const holds = Array.from({ length: system.scribes ?? 1 }, (_, reader) => scan(reader));
  try {
    await Promise.allSettled(holds.map((it) => it.next()));
    await measure(lasting(1));
    const reads: BenchReport[] = [];
    const seconds = Math.max(3 * trial, (2 * outstanding) / (peak || 1)); // a scribe sends mebibytes at once
    for (const readers of [holds.length, 2 * holds.length])
      reads.push(await measureReads(bench, scan, readers, seconds));
    run.answers.push(answerOf(`Read: ${name}`, 'bytes/s', bestOf(reads)));
  } finally {
    await Promise.all(holds.map((it) => it.return()));
  }
}

/** A snapshot that one load has begun is done in seconds without a load, but would fail many trials in a row. */
function betweenSnapshots(bench: Bench, seconds: number): Bench {
  const isRebuilding = async () => (await bench.system.readings()).some(({ usage }) => usage.isRebuilding);
  let polls = (1000 * seconds * SNAPSHOT_WAIT.share) / SNAPSHOT_WAIT.pollMillis;
  const measure: Bench['measure'] = async (...load) => {
    for (; polls > 0 && !bench.signal.aborted && (await isRebuilding()); polls -= 1)
      await pause(SNAPSHOT_WAIT.pollMillis);
    return await bench.measure(...load);
  };
  return { ...bench, measure };
}

export const curves =
  ({ p99Micros, seconds, calls }: CurveOptions): Plan =>
  async (given) => {
    const bench = betweenSnapshots(given, seconds);
    const { run, measure, note } = bench;
    run.p99Micros = p99Micros;
    let trial = seconds / TRIALS_IN_RUN;
    const closed = (kind: Calls, outstanding: number, length: number) =>
      measure({ ...kind, outstanding, rate: null, seconds: length * trial, warmupSeconds: 2 * trial });
    note('bench: one write at a time');
    const lone = await closed({ ...calls[0]!, batch: 1 }, 1, Math.max(4, 1 / trial));
    run.answers.push(answerOf(`One write, p50: ${formatSize(lone.load.valueBytes)}`, 'p50', lone));
    if (lone.result.acknowledged === 0) return;
    trial = Math.max(trial, (CALLS_IN_TRIAL * lone.result.latencyMicros.p50) / 1e6);
    for (const kind of calls) {
      const { batch, valueBytes } = kind;
      const name = `Highest rate, ${batch} per call: ${formatSize(valueBytes)}, p99 within ${formatMicros(p99Micros)}`;
      note(`bench: h${name.slice(1)}`);
      // Has the code compiled, and tells where to begin. Even served one by one, these calls end before their deadline.
      const callers = boundedCalls(kind, Math.min(1024, (QUEUE_SECONDS * lone.result.throughput) / batch));
      const found = await highestRate({
        p99Micros,
        hardware: run.hardware,
        closed: await closed(kind, callers, 2),
        lowestRate: LOWEST_CALLS_PER_SECOND * batch,
        measure(rate, length) {
          // Whoever needs more calls in flight has long missed the p99.
          const outstanding = boundedCalls(kind, 8 + ((rate / batch) * 2 * p99Micros) / 1e6);
          return measure({ ...kind, outstanding, rate, seconds: length * trial, warmupSeconds: trial * 0.4 });
        },
      });
      if (!bench.signal.aborted) run.answers.push({ name, ...found });
    }
    if (takesLarge(bench.workload)) await measureLarge(bench, trial);
  };
