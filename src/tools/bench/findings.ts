/** Says in sentences what a run has found: how fast, compared with the disk, what limits it, and what would help. */
import { formatCount, formatCounted, formatFailures, formatMicros, formatShare } from '../../base/format.ts';
import { median } from '../../base/median.ts';
import { formatClock } from '../../ops/web/browser/data.ts';
import type { ReadBack } from '../load/readback.ts';
import { allowedOf, bandwidthOf } from './hosts/hosts-table.ts';
import { limitOfStep } from './limit.ts';
import { outliersOf } from './outliers.ts';
import { type BenchReport, failedCalls, type Limit } from './report.ts';
import type { BenchRun } from './run.ts';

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
