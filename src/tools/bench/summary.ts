/**
 * Summarizes a benchmark run for both the terminal and the HTML page: its verdict, its headline results ("answers"),
 * and warnings. A tile is one labelled value at the top of a report. A step is one measured load.
 *
 * A run measures a fixed list of loads, or sustains one load for a long time, or searches for the highest rate that
 * meets a latency goal (`p99Micros`).
 */

import {
  formatCount,
  formatCounted,
  formatFailures,
  formatMicros,
  formatSize,
  formatSpeed,
} from '../../base/format.ts';
import { sum } from '../../base/statistics.ts';
import { formatClock } from '../../ops/web/browser/data.ts';
import { type Headline, phraseTile, type Tile } from '../../ops/web/report-page.ts';
import { driveName, freshSegmentsOf, onePerDrive, quorumDisk } from '../load/hardware.ts';
import { doubtsAbout, doubtsAboutSamples, isRepeatable } from '../load/noise.ts';
import type { ReadBack } from '../load/readback.ts';
import { absencesIn } from '../load/utilization.ts';
import { isReading } from '../load/workload.ts';
import { refusalsOf } from '../machine/costs.ts';
import { describeErrors } from '../machine/errors.ts';
import { type Answer, isP99 } from './answer.ts';
import type { Limit } from './limit.ts';
import { type BenchReport, callersOf, failedCalls, isKeptUp } from './report.ts';
import type { BenchRun } from './run.ts';

/** Loads that reach this share of the highest throughput count as equally fast. */
const AS_FAST = 0.95;
/**
 * The report warns of a slow disk if its writes take this many times as long as those of a reference disk. With a
 * commit quorum of N, the reference disk is the Nth fastest.
 */
const SLOWER = 4;
/** The order in which the results of a search are shown. */
const KINDS: readonly Answer['kind'][] = ['maximum', 'within-p99', 'queue-depth-1', 'written', 'read'];

/** Formats the ratio of `value` to `other`. Returns an empty string if `other` is missing or 0. */
export const timesAsMuch = (value: number, other: number | undefined): string =>
  other === undefined || other === 0 ? '' : (value / other).toFixed(value < 10 * other ? 2 : 1);

/** Returns a label for a load: its rate or queue depth, plus batch and block size if they vary among `steps`. */
export function nameOf({ load }: Pick<BenchReport, 'load'>, steps: readonly BenchReport[]): string {
  if (load.workload === 'read') return `${formatCounted(load.queueDepth, 'reader')}, 1 MiB per call`;
  const differs = (field: 'batch' | 'blockSize'): boolean => steps.some((other) => other.load[field] !== load[field]);
  const batch = differs('batch') ? `, ${load.batch} per call` : '';
  const layer = steps.some((other) => other.load.mode !== load.mode) ? `${load.mode}, ` : '';
  return `${layer}${callersOf(load)}${batch}${differs('blockSize') ? `, ${formatSize(load.blockSize)}` : ''}`;
}

/**
 * Returns the best load: among those with nearly the highest throughput, the one with the lowest p99. Loads with failed
 * calls are considered only if every load has failed calls.
 */
export function bestOf(steps: readonly BenchReport[]): BenchReport {
  const clean = steps.filter(({ result }) => failedCalls(result) === 0);
  const candidates = clean.length > 0 ? clean : steps;
  const max = Math.max(...candidates.map(({ result }) => result.throughput));
  return candidates
    .filter(({ result }) => result.throughput >= AS_FAST * max)
    .reduce((best, step) => (step.result.latencyMicros.p99 < best.result.latencyMicros.p99 ? step : best));
}

/** Whether the run measured a given list of loads, as opposed to a search or a sustained load. */
export const isFixed = (run: BenchRun): boolean => run.p99Micros === undefined && run.sustained === undefined;

export const stepOf = ({ steps }: BenchRun, { time }: Answer): BenchReport => steps.find((it) => it.time === time)!;

/** Returns the loads from which the run's answers come. */
export const answeringSteps = (run: BenchRun): BenchReport[] =>
  isFixed(run) ? run.steps : [...new Set(run.answers.map((answer) => stepOf(run, answer)))];

export const formatIn = (unit: Answer['unit'], value: number): string =>
  unit === 'µs' ? formatMicros(value) : unit === 'bytes/s' ? formatSpeed(value) : `${formatCount(value)} ${unit}`;

export const formatRange = ({ unit, range }: Answer): string =>
  range?.map((it) => formatIn(unit, it)).join(' to ') ?? '';

/** Whether every acknowledged write was found, or has been dropped on purpose. */
const isComplete = ({ acknowledged, found, inSnapshot }: ReadBack): boolean => found + inSnapshot === acknowledged;

function foundOf(readBack: ReadBack): string {
  const { of, acknowledged, found, inSnapshot, problem = '' } = readBack;
  const share = isComplete(readBack) ? 'all' : `only ${formatCount(found + inSnapshot)} of`;
  const what = of === 'keys' ? 'keys hold their last acknowledged value' : 'acknowledged writes are accounted for';
  const where = `: ${formatCount(found)} were read back, and the older ones were dropped to save space`;
  return clauses(`${share} ${formatCount(acknowledged)} ${what}${inSnapshot === 0 ? '' : where}`, problem);
}

const clauses = (...all: string[]): string => all.filter((text) => text !== '').join('; ');

/** Says why a search found no rate. Its last trial was at the lowest rate. */
function whyNoRate(run: BenchRun, answer: Answer): string {
  const { load, result } = stepOf(run, answer);
  const { p99, count } = result.latencyMicros;
  const lowest = `even at ${formatCount(load.rate ?? 0)} writes/s`;
  if (p99 <= run.p99Micros!) return `the system fell behind ${lowest}`;
  return `${lowest} it was ${formatMicros(p99)} (${formatCounted(count, 'sample')}); try a higher --p99`;
}

const warning = (value: string, note: string): Tile => ({
  label: 'Verdict',
  value: `! ${value}`,
  note,
  health: 'warning',
});

/**
 * Returns the verdict of a run that had errors or ended early, or else null. OVERLOADED errors are ignored in a search,
 * because a search overloads the system on purpose.
 */
export function malfunctionOf(run: BenchRun): Tile | null {
  const { steps, readBack } = run;
  const errors: Record<string, number> = {};
  for (const [code, count] of steps.flatMap(({ result }) => Object.entries(result.errors)))
    if (code !== 'OVERLOADED' || run.p99Micros === undefined) errors[code] = (errors[code] ?? 0) + count;
  const label = 'Verdict';
  const note = readBack === null ? '' : foundOf(readBack);
  if (readBack !== null && !isComplete(readBack)) return { label, value: '✗ Writes lost', note, health: 'bad' };
  const thrown = run.machine?.errors && describeErrors(run.machine.errors);
  if (thrown) return { label, value: '✗ Machine errors', note: thrown, health: 'bad' };
  if (Object.keys(errors).length > 0) return warning('Calls failed', clauses(formatFailures(errors), note));
  if (!run.isComplete) return warning('Stopped early', 'not everything was measured');
  if (answeringSteps(run).some(({ result }) => result.acknowledged === 0))
    return warning('No answers', 'no call of a load was answered');
  return null;
}

/** Returns the verdict of a run that went wrong or found no rate, or else null. */
export const failureOf = (run: BenchRun): Tile | null => malfunctionOf(run) ?? missedGoalOf(run);

function missedGoalOf(run: BenchRun): Tile | null {
  const missed = run.answers.find(({ kind, value }) => kind === 'within-p99' && value === 0);
  if (missed === undefined) return null;
  const { batch, blockSize } = stepOf(run, missed).load;
  const hasOtherRate = run.answers.some(({ kind, value }) => kind === 'within-p99' && value > 0);
  const which = hasOtherRate ? ` for ${batch} per call of ${formatSize(blockSize)}` : '';
  return warning(`No rate within a p99 of ${formatMicros(run.p99Micros!)}${which}`, whyNoRate(run, missed));
}

/** The verdict is green only if nothing went wrong, and nothing casts doubt on the figures. */
function verdictOf(run: BenchRun): Tile {
  const failure = failureOf(run);
  if (failure !== null) return failure;
  const label = 'Verdict';
  const found = run.readBack === null ? '' : foundOf(run.readBack);
  const doubts = warningsOf(run).length;
  const why = `${formatCounted(doubts, 'reason')} above`;
  if (doubts > 0) return { label, value: '! Figures in doubt', note: clauses(why, found), health: 'warning' };
  if (found !== '') return { label, value: '✓ Verified', note: found, health: 'good' };
  if (run.steps.every(({ load }) => isReading(load.workload)))
    return { label, value: '✓ No errors', note: 'every read has returned the entry that it asked for', health: 'good' };
  const writes = sum(run.steps.map(({ load, result }) => (load.workload === 'read' ? 0 : result.acknowledged)));
  return { label, value: '✓ No errors', note: `${formatCounted(writes, 'write')} acknowledged`, health: 'good' };
}

export const limitTile = ({ what, remedy }: Limit): Tile =>
  phraseTile('Limit', what, remedy === '' ? '' : `What would help: ${remedy}.`);

/** Returns the short label of an answer: the part of its name before the colon. */
const labelOf = ({ name }: Answer): string => name.replace(/:.*/, '');

/** Returns the shortest name that tells an answer from the other answers of its run. */
export function shortNameOf(run: BenchRun, answer: Answer): string {
  const label = labelOf(answer);
  if (run.answers.filter((it) => labelOf(it) === label).length === 1) return label;
  const step = stepOf(run, answer);
  return `${label}, ${isFixed(run) ? nameOf(step, run.steps) : formatSize(step.load.blockSize)}`;
}

/** Formats the queue depth of a load. An open load has no fixed depth, so Little's law estimates its typical depth. */
export function depthOf({ load, result }: BenchReport): string {
  if (load.rate === null) return formatCount(load.queueDepth);
  return `~${formatCount(Math.ceil(((result.throughput / load.batch) * result.serviceMicros.p50) / 1e6))}`;
}

function answerTile(run: BenchRun, answer: Answer): Tile {
  const { kind, unit, value, samples } = answer;
  const step = stepOf(run, answer);
  const { batch, blockSize } = step.load;
  const ofLatency = [kind === 'queue-depth-1' && 'p50', formatCounted(samples ?? 0, 'sample')];
  const ofRate = [
    kind === 'within-p99' && `p99 ≤ ${formatMicros(run.p99Micros!)}`,
    value > 0 && (unit === 'writes/s' || unit === 'entries/s') && formatSpeed(value * blockSize),
    `block size ${formatSize(blockSize)}`,
    value > 0 && `queue depth ${depthOf(step)}`,
    batch > 1 && kind !== 'within-p99' && `${batch} per call`,
  ];
  const note = (unit === 'µs' ? ofLatency : ofRate).filter(Boolean).join(', ');
  return {
    label: kind === 'maximum' ? 'Maximum rate' : labelOf(answer),
    value: value === 0 ? 'none' : formatIn(unit, value),
    note,
  };
}

function dropTile({ dropSecond }: NonNullable<BenchRun['sustained']>): Tile {
  const none = 'none: the throughput did not drop for good; a larger credit or cache needs a longer run';
  return phraseTile(
    'Drop',
    dropSecond === null ? none : `at ${formatClock(dropSecond)}, the throughput dropped, and stayed down until the end`,
  );
}

/**
 * Returns the answers that head a report, the main result first. That is the maximum rate of a search, the throughput
 * of the best fixed load, or the throughput at the end of a sustained load.
 */
export function leadingAnswers(run: BenchRun): Answer[] {
  const { answers } = run;
  if (run.disk !== undefined) return answers.toReversed();
  if (run.sustained !== undefined) return [...answers.slice(2), ...answers.slice(0, 2)];
  if (isFixed(run)) return answers.filter((answer) => stepOf(run, answer) === bestOf(run.steps));
  // The highest of the maximum rates comes first, so that no row of the table exceeds the headline.
  return answers.toSorted(
    (left, right) =>
      KINDS.indexOf(left.kind) - KINDS.indexOf(right.kind) || (left.kind === 'maximum' ? right.value - left.value : 0),
  );
}

export function headlineOf(run: BenchRun): Headline {
  if (run.disk !== undefined) return { warnings: warningsOf(run), tiles: [verdictOf(run)] };
  // A search has several results of one kind. Only the first gets a tile, and the table has them all.
  const answers = leadingAnswers(run).filter(({ kind }, at, all) => kind === undefined || kind !== all[at - 1]?.kind);
  const limit = answers[0]?.limit;
  const unreached = phraseTile('Limit', 'not reached: the system kept up with the given --rate');
  return {
    warnings: warningsOf(run),
    tiles: [
      verdictOf(run),
      ...answers.map((answer) => answerTile(run, answer)),
      ...(run.sustained === undefined ? [] : [dropTile(run.sustained)]),
    ],
    limit: limit ? limitTile(limit) : answers[0] && isKeptUp(stepOf(run, answers[0])) ? unreached : undefined,
  };
}

/** Warns if calls were made noticeably later than they were due, because they had to wait for earlier calls. */
function lateCallsOf({ result, load }: BenchReport): string[] {
  const { latencyMicros, serviceMicros } = result;
  if (load.rate === null || latencyMicros.p99 < 1.1 * serviceMicros.p99) return [];
  const due = formatMicros(latencyMicros.p99);
  const made = formatMicros(serviceMicros.p99);
  return [`calls had to wait for others: p99 is ${due} from when they were due, ${made} from when made`];
}

/** Warns if a load did not reach the rate that the user asked for. */
const shortfallOf = (step: BenchReport): string[] =>
  step.load.rate === null || failedCalls(step.result) > 0 || isKeptUp(step)
    ? []
    : [
        `only ${formatCount(step.result.throughput)} a second were reached, so the latencies grow with the length of the run`,
      ];

/** Warns, once for all of them, if the main result or a rate within the p99 is too noisy to be reproduced. */
function spreadOf(run: BenchRun): string[] {
  const rough = leadingAnswers(run).find(
    ({ kind, value, range }, at) => (at === 0 || kind === 'within-p99') && value > 0 && !isRepeatable(range),
  );
  if (rough === undefined) return [];
  const remedy = run.sustained === undefined ? 'Give more --seconds.' : 'Give a longer --sustain.';
  if (rough.range === null) return [`The loads were too short to tell how much runs differ. ${remedy}`];
  return [`${labelOf(rough)}: another run may give anything from ${formatRange(rough)}. ${remedy}`];
}

/** Explains a seeming contradiction: a closed load kept the p99 at twice the rate that the search has found, or more. */
export function hiddenStallsOf(run: BenchRun): string[] {
  const kept = answeringSteps(run).filter(({ result }) => result.latencyMicros.p99 <= (run.p99Micros ?? 0));
  const isBeaten = (answer: Answer): boolean => {
    const { batch, blockSize } = stepOf(run, answer).load;
    const alike = kept.filter(({ load }) => load.rate === null && load.batch === batch && load.blockSize === blockSize);
    return alike.some(({ result }) => result.throughput > 2 * answer.value);
  };
  if (!run.answers.some((it) => it.kind === 'within-p99' && isBeaten(it))) return [];
  return [
    'A fixed queue depth kept the p99 at a rate that the search missed. Such a load hides stalls, because it makes no new calls during them.',
  ];
}

/** Warns if a p99 that is itself a result, or that decided a result, has too few samples. */
function fewSamplesOf(run: BenchRun): string[] {
  const showsP99 = (answer: Answer): boolean => answer.kind === 'within-p99' || isP99(answer);
  const decided = run.answers.filter((answer) => answer.value > 0 && showsP99(answer));
  return decided.flatMap((answer) => doubtsAboutSamples(stepOf(run, answer).result.latencyMicros, 'p99')).slice(0, 1);
}

/** Warns of servers that stopped answering or leading during the run. */
export function absencesOf({ steps, hardware }: BenchRun): string[] {
  // In a run of several layers, `hardware` describes only the last.
  const loads = steps.filter(({ load }) => load.mode === steps.at(-1)!.load.mode).map(({ utilization }) => utilization);
  return absencesIn(hardware, loads);
}

const aboutFixedLoads = (run: BenchRun, describe: (step: BenchReport) => string[]): string[] =>
  isFixed(run) ? run.steps.flatMap((step) => describe(step).map((it) => `At ${nameOf(step, run.steps)}, ${it}.`)) : [];

/** Returns the reasons why the loads may not have measured what the user meant them to. */
export const flawsOf = (run: BenchRun): string[] => [
  ...(run.machine ? refusalsOf(run.machine) : []),
  ...aboutFixedLoads(run, shortfallOf),
  ...fewSamplesOf(run),
];

/** Returns the reasons to doubt the run's results, the gravest first. */
export function warningsOf(run: BenchRun): string[] {
  const { hardware } = run;
  const needed = quorumDisk(hardware, 'p50Micros') ?? Number.POSITIVE_INFINITY;
  return [
    ...absencesOf(run),
    ...doubtsAbout(run.noise),
    ...flawsOf(run),
    ...onePerDrive(hardware).flatMap((scribe) => {
      const { id, host, disk } = scribe;
      if (disk === null) return hardware.leader === null ? [] : `The disk of ${id} on ${host} could not be measured.`;
      if (disk.p50Micros < SLOWER * needed) return [];
      return `The ${driveName(hardware, scribe)} takes ${formatMicros(disk.p50Micros)} for a write. A quorum needs it only when another scribe fails.`;
    }),
    ...spreadOf(run),
  ];
}

/** Returns facts that help to read the results, but cast no doubt on them. */
export const noticesOf = (run: BenchRun): string[] => [
  ...freshSegmentsOf(run.hardware),
  ...aboutFixedLoads(run, lateCallsOf),
  ...(run.readBack === null && run.disk === undefined
    ? ['The writes were not read back. `bench --help` says when --verify does that.']
    : []),
];
