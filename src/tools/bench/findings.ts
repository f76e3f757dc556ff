/** Says in sentences what a run has found: how fast, compared with the disk, what limits it, and what would help. */
import { formatCount, formatCounted, formatFailures, formatMicros, formatShare } from '../../base/format.ts';
import { median } from '../../base/median.ts';
import { formatClock } from '../../web/browser/data.ts';
import type { ReadBack } from '../load/readback.ts';
import { allowedOf, bandwidthOf } from './hosts-table.ts';
import { outliersOf } from './outliers.ts';
import { type BenchReport, failedCalls } from './report.ts';
import type { BenchRun } from './run.ts';
import type { ClusterFigures } from './survey.ts';

/** Processors that are busy for this share of the time are the limit. */
export const BUSY = 0.85;
/** Other programs that use this share of the processors distort a measurement. */
const CROWDED = 0.25;

export const timesAsMuch = (value: number, other: number | undefined): string =>
  other === undefined || other === 0 ? '' : (value / other).toFixed(value < 10 * other ? 2 : 1);

const callersOf = ({ load }: BenchReport): string =>
  load.rate === null
    ? load.outstanding === 1
      ? '1 at a time'
      : `${formatCount(load.outstanding)} at once`
    : `${formatCount(load.rate)}/s`;

/** Names a step by its callers, and by what else differs between the steps. */
export function nameOf(step: BenchReport, steps: readonly BenchReport[]): string {
  const differs = (figure: (load: BenchReport['load']) => number): boolean =>
    new Set(steps.map(({ load }) => figure(load))).size > 1;
  const { batch, valueBytes } = step.load;
  return [
    callersOf(step),
    ...(differs((load) => load.batch) ? [`${batch} per call`] : []),
    ...(differs((load) => load.valueBytes) ? [`${formatCount(valueBytes)} B`] : []),
  ].join(', ');
}

export interface Limit {
  /** `servers`: the time between the leader and the disks, for which neither round trips nor processors here account. */
  readonly kind: 'network' | 'disk' | 'processors' | 'queue' | 'machine' | 'servers';
  readonly what: string;
  readonly remedy: string;
}

/** Finds what limits the last load. Null if nothing tells. */
export function limitOf({ steps }: BenchRun): Limit | null {
  const [first] = steps;
  const last = steps.at(-1);
  if (first === undefined || last === undefined) return null;
  const { loadAverage, cores } = first.environment;
  // Both must hold: the load average lags by a minute, and servers that `bench` did not start count as other programs.
  const othersShare = median(last.samples.map((second) => second.othersShare)) ?? 0;
  if (last.cluster !== undefined || loadAverage <= cores || othersShare < CROWDED) return limitOfStep(last);
  return {
    kind: 'processors',
    what: `other programs, which used ${formatShare(othersShare)} of the processors`,
    remedy: 'to measure again when nothing else runs',
  };
}

/** Finds what a call waits for most, from the stages of a batch and the use of the processors. */
export function limitOfStep(step: BenchReport): Limit | null {
  if (step.cluster !== undefined) return limitOnCluster(step, step.cluster);
  const { stages, cpuSecondsPerMillion, result, environment, diskAlone, load } = step;
  const busy = ((cpuSecondsPerMillion ?? 0) / 1e6) * result.throughput;
  if (busy > BUSY * environment.cores)
    return {
      kind: 'processors',
      what: `the processors: ${busy.toFixed(1)} of ${formatCounted(environment.cores, 'core')} were busy, the load generator included`,
      remedy: 'fewer and larger calls (--batch of bench), or servers on machines of their own',
    };
  if (stages === null) {
    const isNearDisk = diskAlone !== null && result.latencyMicros.p50 < 2 * diskAlone.latencyMicros.p50;
    return load.outstanding === 1 && isNearDisk ? DISK : null;
  }
  const typical = (stage: string): number => stages[stage]?.p50Micros ?? 0;
  const waits: readonly (readonly [number, Limit])[] = [
    [typical('queue'), QUEUE],
    [typical('fsync'), DISK],
    [typical('quorum') - typical('fsync'), SCRIBES],
    [typical('apply'), STATE_MACHINE],
  ];
  return [...waits].sort(([left], [right]) => right - left)[0]![1];
}

/** A call also passes clients, TLS and event loops, which no stage times. A part that is this large still stands out. */
const LARGE_PART = 0.25;

/** The round trips were measured without load. So time that is lost in busy servers is never blamed on the network. */
function limitOnCluster({ stages, result }: BenchReport, cluster: ClusterFigures): Limit | null {
  if (stages === null || result.acknowledged === 0) return null;
  const typical = (stage: string): number => stages[stage]?.p50Micros ?? 0;
  const call = result.serviceMicros.p50;
  const parts: readonly (readonly [number, Limit])[] = [
    [cluster.allows.networkMicros ?? 0, NETWORK],
    [typical('fsync'), { ...DISK, what: 'the disks' }],
    [typical('queue'), { ...QUEUE, what: 'the queue before the batches' }],
    [typical('apply'), { ...STATE_MACHINE, what: "the state machine's thread" }],
  ];
  const [micros, limit] = parts.toSorted(([left], [right]) => right - left)[0]!;
  if (micros >= LARGE_PART * call)
    return {
      ...limit,
      what: `${limit.what}: ${formatMicros(micros)} of the ${formatMicros(Math.max(call, micros))} of a call`,
    };
  const { busyShare = 0, loadHost, hosts } = cluster;
  if (busyShare > BUSY)
    return {
      kind: 'processors',
      what: `the processors of ${loadHost}, ${formatShare(busyShare)} busy with the load and all else`,
      remedy: 'fewer and larger calls (--batch of bench), more cores, or the load on a host of its own',
    };
  return {
    kind: 'servers',
    what: `the threads of the load and the servers${hosts.length > 1 ? ', or bandwidth, which is not measured' : ''}`,
    remedy: 'fewer and larger calls (--batch of bench), or faster cores',
  };
}

const NETWORK: Limit = {
  kind: 'network',
  what: 'the network',
  remedy: 'hosts that are nearer to each other; for throughput, more calls in flight (--outstanding of bench)',
};
const DISK: Limit = {
  kind: 'disk',
  what: 'the disk: a call waits for it longer than for anything else',
  remedy: 'a disk with faster durable writes, or another --write-mode of the scribes: probe-disk compares them',
};
const QUEUE: Limit = {
  kind: 'queue',
  what: 'the queue before the batches: more calls wait than leave at once',
  remedy: 'fewer calls in flight (--outstanding of bench), which shortens the wait and hardly costs throughput',
};
const SCRIBES: Limit = {
  kind: 'servers',
  what: 'the way to the scribes and back, without their disks',
  remedy: 'no setting, only scribes that are nearer or less busy',
};
const STATE_MACHINE: Limit = {
  kind: 'machine',
  what: 'the state machine, which applies the commands',
  remedy: 'no setting, only a state machine that does less for each command',
};

function speedOf(step: BenchReport, steps: readonly BenchReport[]): string {
  const { result, diskAlone } = step;
  const { p50, p99 } = result.latencyMicros;
  const compared = (value: number, other: number | undefined, what: string): string =>
    diskAlone === null ? '' : ` (${timesAsMuch(value, other)} × ${what})`;
  const speed = compared(result.throughput, diskAlone?.writesPerSecond, 'what the disk alone does');
  const middle = compared(p50, diskAlone?.latencyMicros.p50, 'a write to the disk alone');
  const read = step.reader?.latencyMicros;
  const toReader =
    read === undefined
      ? ''
      : ` A reader had half of them after ${formatMicros(read.p50)}, 99 % after ${formatMicros(read.p99)}.`;
  const slow = compared(p99, diskAlone?.latencyMicros.p99, 'the p99 of the disk alone');
  return `${nameOf(step, steps)}: ${formatCount(result.throughput)} writes per second${speed}. Half of the calls took at most ${formatMicros(p50)}${middle}, 99 % (p99) at most ${formatMicros(p99)}${slow}.${toReader}`;
}

/** Says if calls were made late, which a measurement from the moment of the call would hide. */
export function lateCallsOf({ result, load }: BenchReport): string[] {
  const { latencyMicros, serviceMicros } = result;
  if (load.rate === null || latencyMicros.p99 < 1.1 * serviceMicros.p99) return [];
  const [due, made] = [formatMicros(latencyMicros.p99), formatMicros(serviceMicros.p99)];
  return [`calls had to wait for others: p99 is ${due} from when they were due, ${made} from when made`];
}

/** Says if the reader did not get everything. */
export function unseenOf({ reader }: BenchReport): string[] {
  if (reader === undefined || reader.unseen === 0) return [];
  return [
    `${formatCounted(reader.unseen, 'call')} did not reach the reader: ${reader.error ?? 'it was too far behind'}`,
  ];
}

/** Tells of the moment with the longest call. */
function worstOutlierOf(steps: readonly BenchReport[]): string {
  const outliers = steps.flatMap((step) => outliersOf(step).map((outlier) => ({ ...outlier, step })));
  const [worst] = outliers.toSorted((left, right) => right.longestMicros - left.longestMicros);
  if (worst === undefined) return 'No second stands out from the others.';
  const more =
    outliers.length === 1
      ? 'Other spikes are too small to be listed.'
      : `A table below has all ${outliers.length} such moments.`;
  return `At ${formatClock(worst.from)} of ${nameOf(worst.step, steps)}, ${worst.effect}. Seen meanwhile: ${worst.seen}. ${more}`;
}

export const foundOf = ({ of, acknowledged, found, inSnapshot }: ReadBack): string => {
  const what = of === 'keys' ? 'keys hold their last acknowledged value' : 'acknowledged writes found on the disks';
  const rest = inSnapshot === 0 ? '' : `, ${formatCount(inSnapshot)} older ones are in a snapshot`;
  return `${formatCount(found)} of ${formatCount(acknowledged)} ${what}${rest}`;
};

/** Whether everything that was acknowledged is there. */
export const isComplete = ({ acknowledged, found, inSnapshot }: ReadBack): boolean =>
  found + inSnapshot === acknowledged;

function limitFinding(run: BenchRun, at: number): string[] {
  const limit = limitOf({ ...run, steps: run.steps.slice(0, at + 1) });
  if (limit === null) return [];
  const name = nameOf(run.steps[at]!, run.steps);
  return [`What limits the latency and throughput of ${name}: ${limit.what}. What would help: ${limit.remedy}.`];
}

function allowedFindings(steps: readonly BenchReport[]): string[] {
  const bandwidth = bandwidthOf(steps);
  return [
    ...steps.flatMap((step, at) => {
      const allowed = at === 0 || at === steps.length - 1 ? allowedOf(step) : null;
      return allowed === null ? [] : `${nameOf(step, steps)}: ${allowed}.`;
    }),
    ...(bandwidth === null ? [] : [`Bandwidth is ${bandwidth}.`]),
  ];
}

export function findingsOf(run: BenchRun): string[] {
  const { steps, readBack } = run;
  const failed = steps.filter(({ result }) => failedCalls(result) > 0);
  return [
    // The table has the others.
    ...steps.filter((_, at) => at === 0 || at === steps.length - 1).map((step) => speedOf(step, steps)),
    ...limitFinding(run, steps.length - 1),
    ...(steps.length > 1 ? limitFinding(run, 0) : []),
    ...allowedFindings(steps),
    worstOutlierOf(steps),
    ...steps.flatMap((step) =>
      [...lateCallsOf(step), ...unseenOf(step)].map((finding) => `${nameOf(step, steps)}: ${finding}.`),
    ),
    ...failed.map((step) => `${callersOf(step)}: calls failed, ${formatFailures(step.result.errors)}.`),
    ...(readBack === null ? [] : [`Read back afterwards: ${foundOf(readBack)}.`]),
  ];
}
