/**
 * The default plan of `scriptorium bench`. It measures the latency of a single write. For small records, it then finds
 * the highest rate that meets a p99 goal, and the maximum rate at any latency. Last come the maximum rate of records of
 * 4 KiB, and the bandwidth of writing and reading large records.
 *
 * To find the highest rate, the plan runs one load after another, each at a fixed rate. Such a load is called a trial.
 *
 * The plan derives a base duration from its total duration. Each load lasts the base duration times a factor. The code
 * calls the base duration `trial`, and the factor `length`.
 */
import { pause } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { formatMicros, formatSize } from '../../../base/format.ts';
import { MAX_BYTES_IN_FLIGHT } from '../../load/load.ts';
import type { Scan } from '../../load/subject.ts';
import { type Answer, answerOf } from '../answer.ts';
import type { BenchReport, WorkloadName } from '../report.ts';
import type { Bench, Plan, Step } from '../run.ts';
import { bestOf } from '../summary.ts';
import { highestRate } from './highest-rate.ts';

type Calls = Pick<Step, 'batch' | 'blockSize'>;

export interface CurveOptions {
  /** The p99 latency that a rate must meet. */
  readonly p99Micros: number;
  /** The approximate duration of the whole plan, assuming two entries in `calls`. */
  readonly seconds: number;
  /** The combinations of batch size and value size to measure. Each gets its own latency curve. */
  readonly calls: readonly Calls[];
}

/** The load with which large records are measured. */
export const LARGE = { batch: 1, blockSize: 64 * 1024, queueDepth: 64, rate: null };

/**
 * Whether a workload is also measured with large records. A workload that keeps its values in memory is not, because
 * its state would grow too large.
 */
export const takesLarge = (workload: WorkloadName): boolean =>
  ['append', 'synthetic', 'journal', 'log'].includes(workload);

/** The block size for which the makers of drives state their IOPS. */
const PAGE = { batch: 1, blockSize: 4096 };
/** The queue depth of a closed load, unless the system is too slow for it or needs more. */
const DEEP_QUEUE = 1024;
const MEBIBYTE = 1024 * 1024;
const MAX_CALLS_IN_FLIGHT = 16_384;
/** The duration of the whole plan, divided by this number, gives the base duration `trial`. */
const TRIALS_IN_RUN = 120;
/** The base duration leaves time for at least this many consecutive calls. A shorter trial would be mostly ramp-up. */
const CALLS_IN_TRIAL = 8;
/** The fixed rates at which large records are written, as shares of their peak throughput. */
const SHARES_OF_PEAK = [0.1, 0.2, 0.35, 0.5, 0.65, 0.8, 1, 1.2];
/** The number of calls in flight is limited to about as many as the system completes in this time. */
const QUEUE_SECONDS = 3;
const LOWEST_CALLS_PER_SECOND = 20;
/**
 * Before each load, the plan waits for a running snapshot to finish (`betweenSnapshots`). All these waits together may
 * take at most the fraction `share` of the run's planned duration.
 */
const SNAPSHOT_WAIT = { share: 0.25, pollMillis: 200 };

/** Returns the wanted number of calls in flight, reduced to the limits on calls and bytes in flight. */
export const boundedCalls = ({ batch, blockSize }: Calls, wanted: number): number =>
  Math.ceil(Math.min(wanted, MAX_CALLS_IN_FLIGHT, MAX_BYTES_IN_FLIGHT / (batch * blockSize)));

/** Treats RANGE_GONE as the end of a scan. A snapshot may drop the start of the log just as the scan begins. */
const endIfDropped = (error: ScriptoriumError) =>
  error.code === 'RANGE_GONE' ? { done: true, value: 0 } : Promise.reject(error);

/** Measures reads of the log. Each call reads one mebibyte. A reader that reaches the end of the log starts over. */
async function measureReads({ measure }: Bench, scan: Scan, queueDepth: number, seconds: number): Promise<BenchReport> {
  const scans: ReturnType<Scan>[] = [];
  const caller = () => {
    const reader = scans.push(scan(scans.length)) - 1;
    let bytes = 0;
    return async () => {
      for (let ends = 0; bytes < MEBIBYTE; ) {
        const { done, value } = await scans[reader]!.next().catch(endIfDropped);
        bytes += value ?? 0;
        if (done && ++ends > 3) throw new ScriptoriumError('RANGE_GONE', 'too little of the log is left to be read');
        if (done) scans[reader] = scan(reader + ends - 1); // try other scribes, since a lagging one may have no entries
      }
      bytes -= MEBIBYTE;
    };
  };
  const step = { queueDepth, batch: 1, blockSize: MEBIBYTE, rate: null, seconds, warmupSeconds: seconds / 3 };
  return await measure(step, { caller, acknowledged() {} }).finally(() => Promise.all(scans.map((it) => it.return())));
}

/** Measures the bandwidth of writing large records, their latency at several rates, and the bandwidth of reading. */
async function measureLarge(bench: Bench, trial: number): Promise<void> {
  const { run, system, measure, begin } = bench;
  const name = `records of ${formatSize(LARGE.blockSize)}`;
  const lasting = (length: number) => ({ ...LARGE, seconds: length * trial, warmupSeconds: (length * trial) / 5 });
  begin(`writing ${name}`);
  const closed = [await measure(lasting(6))];
  const queueDepth = boundedCalls(LARGE, 1 + QUEUE_SECONDS * closed[0]!.result.throughput);
  closed.push(await measure({ ...lasting(6), queueDepth }));
  run.answers.push({ ...answerOf(`Written: ${name}`, 'bytes/s', bestOf(closed)), kind: 'written' });
  const peak = bestOf(closed).result.throughput;
  for (const share of SHARES_OF_PEAK)
    await measure({ ...lasting(0.75), queueDepth, rate: Math.ceil(share * peak) || 1 });
  const { scan } = system;
  if (scan === undefined) return;
  begin(`reading ${name}`);
  // Start a scan on each scribe and leave it open. A scribe keeps the entries that an open scan still needs, so a
  // snapshot will not make it drop the records that are about to be written and read.
  const holds = Array.from({ length: system.scribes ?? 1 }, (_, reader) => scan(reader));
  try {
    await Promise.allSettled(holds.map((it) => it.next()));
    await measure(lasting(1));
    const reads: BenchReport[] = [];
    // A scribe sends several mebibytes per reply, so a slow system needs a longer measurement to see enough replies.
    const seconds = Math.max(3 * trial, (2 * queueDepth) / (peak || 1));
    for (const readers of [holds.length, 2 * holds.length])
      reads.push(await measureReads(bench, scan, readers, seconds));
    run.answers.push({ ...answerOf(`Read: ${name}`, 'bytes/s', bestOf(reads)), kind: 'read' });
  } finally {
    await Promise.all(holds.map((it) => it.return()));
  }
}

/**
 * Returns a `Bench` that waits before each load until any snapshot in progress is finished. On an idle system the
 * snapshot takes only seconds. Under load it would take much longer, and make many trials in a row miss their goal.
 */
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

/**
 * A stall can make the closed load slower than a trial of the search. That trial is then the maximum, and its range
 * covers both loads.
 */
function atLeast(closed: Answer, trial: Omit<Answer, 'name'>): Answer {
  if (closed.value >= trial.value) return closed;
  const range: Answer['range'] = closed.range &&
    trial.range && [closed.range[0], Math.max(closed.range[1], trial.range[1])];
  return { ...closed, value: trial.value, time: trial.time, range };
}

/** Returns the default plan: a function that measures its loads, and adds their results to the run. */
export const curves =
  ({ p99Micros, seconds, calls }: CurveOptions): Plan =>
  async (given) => {
    const bench = betweenSnapshots(given, seconds);
    const { run, measure, begin } = bench;
    run.p99Micros = p99Micros;
    let trial = seconds / TRIALS_IN_RUN;
    const closed = (kind: Calls, queueDepth: number, length: number) =>
      measure({ ...kind, queueDepth, rate: null, seconds: length * trial, warmupSeconds: 2 * trial });
    begin('queue depth 1');
    const lone = await closed({ ...calls[0]!, batch: 1 }, 1, Math.max(4, 1 / trial));
    const latency = answerOf(`Latency at queue depth 1: p50, ${formatSize(lone.load.blockSize)}`, 'p50', lone);
    run.answers.push({ ...latency, kind: 'queue-depth-1' });
    if (lone.result.acknowledged === 0) return;
    trial = Math.max(trial, (CALLS_IN_TRIAL * lone.result.latencyMicros.p50) / 1e6);
    // The number of callers is limited so that all calls end before their deadline, even if they are served one by one.
    const safeDepth = (kind: Calls): number =>
      boundedCalls(kind, Math.min(DEEP_QUEUE, (QUEUE_SECONDS * lone.result.throughput) / kind.batch));
    for (const kind of calls) {
      const { batch, blockSize } = kind;
      const shape = `${batch === 1 ? '' : `, ${batch} per call`}: ${formatSize(blockSize)}`;
      begin(`rate within p99, ${batch} per call`);
      // A closed-loop load comes first. It warms up the JIT compiler, and gives the search a starting point.
      const first = await closed(kind, safeDepth(kind), 2);
      const found = await highestRate({
        p99Micros,
        hardware: run.hardware,
        closed: first,
        lowestRate: LOWEST_CALLS_PER_SECOND * batch,
        measure(rate, length) {
          // Allow as many calls in flight as become due in twice the p99 goal, plus a few. A system that needs more is
          // already far beyond the goal.
          const queueDepth = boundedCalls(kind, 8 + ((rate / batch) * 2 * p99Micros) / 1e6);
          return measure({ ...kind, queueDepth, rate, seconds: length * trial, warmupSeconds: trial * 0.4 });
        },
      });
      if (bench.signal.aborted) return;
      const name = `Rate within p99${shape}, p99 within ${formatMicros(p99Micros)}`;
      run.answers.push({ name, kind: 'within-p99', ...found });
      begin(`maximum rate, ${batch} per call`);
      // Queue up to a second of work, and at least as much as the rate within the p99 may have needed.
      const callsPerSecond = Math.max(found.value, first.result.throughput) / batch;
      const needed = callsPerSecond * Math.min(1, p99Micros / 1e6);
      const queueDepth = boundedCalls(kind, Math.max(safeDepth(kind), Math.min(DEEP_QUEUE, callsPerSecond), needed));
      const maximum = answerOf(`Maximum rate${shape}`, 'writes/s', await closed(kind, queueDepth, 4));
      run.answers.push({ ...atLeast(maximum, found), kind: 'maximum' });
    }
    if (!takesLarge(bench.workload)) return;
    if (calls.every(({ blockSize }) => blockSize < PAGE.blockSize)) {
      const size = formatSize(PAGE.blockSize);
      begin(`maximum rate of ${size}`);
      const step = await closed(PAGE, safeDepth(PAGE), 4);
      run.answers.push({ ...answerOf(`Maximum rate of ${size}: 1 per call`, 'writes/s', step), kind: 'maximum' });
    }
    await measureLarge(bench, trial);
  };
