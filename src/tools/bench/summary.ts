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
import { formatClock } from '../../ops/web/browser/data.ts';
import { phraseTile, type Tile } from '../../ops/web/report-page.ts';
import { driveName, freshSegmentsOf, onePerDrive, quorumDisk } from '../load/hardware.ts';
import { doubtsAbout, isRepeatable } from '../load/noise.ts';
import type { ReadBack } from '../load/readback.ts';
import { absencesIn } from '../load/utilization.ts';
import { refusalsOf } from '../machine/costs.ts';
import { describeErrors } from '../machine/errors.ts';
import type { Answer } from './answer.ts';
import type { Limit } from './limit.ts';
import { type BenchReport, callersOf, failedCalls, settingOf } from './report.ts';
import type { BenchRun } from './run.ts';

/** Loads that reach this share of the highest throughput count as equally fast. */
const AS_FAST = 0.95;
/**
 * The report warns of a slow disk if its writes take this many times as long as those of a reference disk. With a
 * commit quorum of N, the reference disk is the Nth fastest.
 */
const SLOWER = 4;

/** Formats the ratio of `value` to `other`. Returns an empty string if `other` is missing or 0. */
export const timesAsMuch = (value: number, other: number | undefined): string =>
  other === undefined || other === 0 ? '' : (value / other).toFixed(value < 10 * other ? 2 : 1);

/** Returns a label for a load: its rate or calls in flight, plus batch and value size if they vary among `steps`. */
export function nameOf({ load }: Pick<BenchReport, 'load'>, steps: readonly BenchReport[]): string {
  if (load.workload === 'read') return `${formatCounted(load.queueDepth, 'reader')}, 1 MiB per call`;
  const differs = (field: 'batch' | 'blockSize'): boolean => steps.some((other) => other.load[field] !== load[field]);
  const batch = differs('batch') ? `, ${load.batch} per call` : '';
  return `${callersOf(load)}${batch}${differs('blockSize') ? `, ${formatSize(load.blockSize)}` : ''}`;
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
const isFixed = (run: BenchRun): boolean => run.p99Micros === undefined && run.sustained === undefined;

const isSearched = (run: BenchRun, { unit }: Answer): boolean => run.p99Micros !== undefined && unit === 'writes/s';

const stepOf = ({ steps }: BenchRun, { time }: Answer): BenchReport => steps.find((it) => it.time === time)!;

/** Returns the loads from which the run's answers come. */
export const answeringSteps = (run: BenchRun): BenchReport[] =>
  isFixed(run) ? run.steps : [...new Set(run.answers.map((answer) => stepOf(run, answer)))];

export const formatIn = (unit: Answer['unit'], value: number): string =>
  unit === 'µs' ? formatMicros(value) : unit === 'bytes/s' ? formatSpeed(value) : `${formatCount(value)}/s`;

export const formatRange = ({ unit, range }: Answer): string =>
  range?.map((it) => formatIn(unit, it)).join(' to ') ?? '';

const foundOf = ({ of, acknowledged, found, inSnapshot }: ReadBack): string => {
  const what = of === 'keys' ? 'keys hold their last acknowledged value' : 'acknowledged writes found on the disks';
  const rest = inSnapshot === 0 ? '' : `, ${formatCount(inSnapshot)} older ones are in a snapshot`;
  return `${formatCount(found)} of ${formatCount(acknowledged)} ${what}${rest}`;
};

/** Whether every acknowledged write was found, or has been replaced by a snapshot. */
const isComplete = ({ acknowledged, found, inSnapshot }: ReadBack): boolean => found + inSnapshot === acknowledged;

/**
 * Returns the verdict, which is good if the run is complete, no call failed and no write was lost. OVERLOADED errors
 * are ignored in a search for the highest rate, because a search overloads the system on purpose.
 */
export function verdictOf(run: BenchRun): Tile {
  const { steps, readBack } = run;
  const errors: Record<string, number> = {};
  for (const [code, count] of steps.flatMap(({ result }) => Object.entries(result.errors)))
    if (code !== 'OVERLOADED' || run.p99Micros === undefined) errors[code] = (errors[code] ?? 0) + count;
  const label = 'Verdict';
  const note = readBack === null ? 'this run does not verify the writes on the disks' : foundOf(readBack);
  if (readBack !== null && !isComplete(readBack)) return { label, value: '✗ Writes lost', note, health: 'bad' };
  const thrown = run.machine?.errors && describeErrors(run.machine.errors);
  if (thrown) return { label, value: '✗ Machine errors', note: thrown, health: 'bad' };
  const warning = (value: string, why: string): Tile => ({ label, value: `! ${value}`, note: why, health: 'warning' });
  if (Object.keys(errors).length > 0) return warning('Calls failed', `${formatFailures(errors)}; ${note}`);
  if (!run.isComplete) return warning('Stopped early', 'not everything was measured');
  if (answeringSteps(run).some(({ result }) => result.acknowledged === 0))
    return warning('No answers', 'no call of a load was answered');
  return { label, value: readBack === null ? '✓ No errors' : '✓ Verified', note, health: 'good' };
}

export const limitTile = ({ what, remedy }: Limit, label = 'The limit'): Tile =>
  phraseTile(label, what, remedy === '' ? '' : `What would help: ${remedy}.`);

/** Returns the short label of an answer: the part of its name before the colon. */
export const labelOf = ({ name }: Answer): string => name.replace(/:.*/, '');

function answerTile(run: BenchRun, answer: Answer): Tile {
  const { name, unit, value } = answer;
  const { load, result } = stepOf(run, answer);
  const inFlight = Math.ceil(((result.throughput / load.batch) * result.latencyMicros.p50) / 1e6);
  const setting = load.workload === 'read' ? nameOf({ load }, []) : settingOf(load);
  const searched = `${name.replace(/.*: /, '')}, queue depth about ${formatCount(inFlight)}`;
  const note = isSearched(run, answer) ? searched : setting;
  return { label: labelOf(answer), value: value === 0 ? 'none' : formatIn(unit, value), note };
}

function dropTile({ dropSecond }: NonNullable<BenchRun['sustained']>): Tile {
  const none = 'none: the throughput did not drop for good; a larger credit or cache needs a longer run';
  return phraseTile(
    'Step',
    dropSecond === null ? none : `at ${formatClock(dropSecond)}, the throughput dropped, and stayed down until the end`,
  );
}

/** Returns all tiles of a run. If the run measured a list of fixed loads, only the best load's values get tiles. */
export function tilesOf(run: BenchRun): Tile[] {
  const shown = run.answers.filter((answer) => !isFixed(run) || stepOf(run, answer) === bestOf(run.steps));
  const which = (answer: Answer): string =>
    isFixed(run) ? nameOf(stepOf(run, answer), run.steps) : labelOf(answer).toLowerCase();
  return [
    verdictOf(run),
    ...shown.map((answer) => answerTile(run, answer)),
    ...(run.sustained === undefined ? [] : [dropTile(run.sustained)]),
    ...run.answers.flatMap((answer) =>
      answer.limit === null ? [] : limitTile(answer.limit, `Limit: ${which(answer)}`),
    ),
  ];
}

/** Warns if calls were made noticeably later than they were due, because they had to wait for earlier calls. */
function lateCallsOf({ result, load }: BenchReport): string[] {
  const { latencyMicros, serviceMicros } = result;
  if (load.rate === null || latencyMicros.p99 < 1.1 * serviceMicros.p99) return [];
  const due = formatMicros(latencyMicros.p99);
  const made = formatMicros(serviceMicros.p99);
  return [`calls had to wait for others: p99 is ${due} from when they were due, ${made} from when made`];
}

/** Warns if some writes never reached the program that follows the log. */
function unseenOf({ reader }: BenchReport): string[] {
  if (reader === undefined || reader.unseen === 0) return [];
  return [
    `${formatCounted(reader.unseen, 'call')} did not reach the reader: ${reader.error ?? 'it was too far behind'}`,
  ];
}

/** Warns if an answer is too noisy to be reproduced. */
function noiseOf(answer: Answer): string[] {
  const { value, range } = answer;
  if (value === 0 || isRepeatable(range)) return [];
  const why = range === null ? 'were too short: give more --seconds' : `put it anywhere from ${formatRange(answer)}`;
  return [`${labelOf(answer)}: another run cannot be expected to agree within 20 %. The trials ${why}.`];
}

/** Warns of servers that stopped answering or leading during the run. */
export function absencesOf({ steps, hardware }: BenchRun): string[] {
  const loads = steps.map(({ utilization }) => utilization);
  return absencesIn(hardware, loads);
}

/** Returns the reasons to distrust the run's results as a whole. */
const doubtsOf = (run: BenchRun): string[] => [
  ...doubtsAbout(run.noise),
  ...absencesOf(run),
  ...run.answers.filter((it) => isSearched(run, it)).flatMap(noiseOf),
];

/** Returns all warnings about conditions that may have distorted the run's results. */
export function warningsOf(run: BenchRun): string[] {
  const { steps, hardware } = run;
  const needed = quorumDisk(hardware, 'p50Micros') ?? Number.POSITIVE_INFINITY;
  const ofLoad = (step: BenchReport) =>
    [...lateCallsOf(step), ...unseenOf(step)].map((it) => `${nameOf(step, steps)}: ${it}.`);
  return [
    ...doubtsOf(run),
    ...onePerDrive(hardware).flatMap((scribe) => {
      const { id, host, disk } = scribe;
      if (disk === null) return hardware.leader === null ? [] : `The disk of ${id} on ${host} could not be measured.`;
      if (disk.p50Micros < SLOWER * needed) return [];
      return `The ${driveName(hardware, scribe)} takes ${formatMicros(disk.p50Micros)} for a write. A quorum needs it only when another scribe fails.`;
    }),
    ...(run.machine ? refusalsOf(run.machine) : []),
    ...(isFixed(run) ? steps.flatMap(ofLoad) : []),
    ...freshSegmentsOf(hardware),
  ];
}
