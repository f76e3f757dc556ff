/** Puts the reports of the burn-in and of the power test into words and charts, for the terminal and for a page. */
import {
  formatBytes,
  formatCount,
  formatCounted,
  formatMicros,
  formatSize,
  formatSpan,
  formatSpeed,
  formatUtcMinute,
} from '../../base/format.ts';
import { median, sum } from '../../base/statistics.ts';
import type { Chart, ChartEvent } from '../../ops/web/browser/data.ts';
import { type Page, phraseTile, type Table, type Tile } from '../../ops/web/report-page.ts';
import { limit } from '../bench/limit.ts';
import { commonLimit } from '../bench/plans/highest-rate.ts';
import { limitTile } from '../bench/summary.ts';
import { doubtsAbout } from '../load/noise.ts';
import { type Drop, type Point, rateOf, recordsOf, secondsOf } from '../load/series.ts';
import { latencyChart, speedChart } from '../load/series-charts.ts';
import type { BurnInReport } from './burn-in.ts';
import { directoryOf, POWER_QUEUE_DEPTH, type PowerRun } from './power-format.ts';
import { judge } from './power-test.ts';
import type { Drive } from './records.ts';

/** A burn-in that has written for less time says little about a sustained rate. */
const SHORT_BURN_IN_SECONDS = 60;
/** From this duration on, a stall is a doubt. */
const NOTABLE_STALL_SECONDS = 1;
/** The operator is asked to cut the power after this time of writing. */
export const POWER_CUT_AFTER_SECONDS = 5;
/** A drop coincides with the end of the first pass if their times differ by less than this share. */
const NEAR = 0.1;

const span = (seconds: number): string => formatSpan(1000 * seconds);

const placeOf = (drive: Drive | null | undefined, time: string): string =>
  `${drive ? `${drive.device ?? 'unknown device'}, ${drive.fileSystem}, on ${drive.host}, ` : ''}${formatUtcMinute(time)}`;

const doubtsAboutDrive = (drive: Drive | null | undefined): string[] =>
  drive?.durabilityWarning ? [`Writes may not be durable: ${drive.durabilityWarning}.`] : [];

function burnInVerdict({ verdict, reason, passes, load }: BurnInReport, hasDoubts: boolean): Tile {
  const bytes = formatBytes(load.blockSize * sum(passes.map(({ verified }) => verified)));
  const done = passes.filter(({ records, verified }) => records > 0 && verified === records).length;
  const planned =
    load.seconds === null ? `${done} of ${load.passes} passes` : `${done} ${done === 1 ? 'pass' : 'passes'}`;
  const counts = `${planned} over ${formatBytes(load.sizeBytes)}; ${bytes} of records read back intact`;
  const value = { running: 'Unfinished', valid: 'Valid', invalid: 'Invalid', unknown: 'Unknown' }[verdict];
  const health = verdict === 'invalid' ? 'bad' : verdict === 'valid' && !hasDoubts ? 'good' : 'warning';
  return { label: 'Burn-in', value, note: reason === null ? counts : `${reason}. ${counts}`, health };
}

function dropTile({ load, passes }: BurnInReport, { seconds, records, rateBefore, rateAfter }: Drop): Tile {
  const isAtReuse = passes[0] !== undefined && Math.abs(seconds / passes[0].writeSeconds - 1) < NEAR;
  const isOfDrive = passes.some(({ limit }) => limit.kind.startsWith('disk'));
  const guess = isOfDrive ? 'as when a cache or a burst credit ends' : 'but the drive was not found to be the limit';
  const cause = isAtReuse ? 'when the journal began to reuse its files' : guess;
  const speeds = `from ${formatSpeed(rateBefore * load.blockSize)} to ${formatSpeed(rateAfter * load.blockSize)}`;
  const value = `After ${formatBytes(records * load.blockSize)}`;
  return { label: 'Drop in rate', value, note: `${speeds} at ${span(seconds)}, ${cause}`, health: 'warning' };
}

function burnInResults(report: BurnInReport): Tile[] {
  const { load, points, drops } = report;
  if (recordsOf(points) === 0) return [];
  // The time after a drop may include later passes, which begin with a cache that has recovered.
  const rate = drops.at(-1)?.rateAfter ?? rateOf(points);
  const steady = { label: 'Drop in rate', value: 'None', note: `in ${span(secondsOf(points))} of writing` };
  const longest = Math.max(...points.map(({ maxMicros }) => maxMicros));
  return [
    {
      label: drops.length === 0 ? 'Write rate' : 'After the drop',
      value: formatSpeed(rate * load.blockSize),
      note: `${formatCount(rate)} durable writes/s, block size ${formatSize(load.blockSize)}, queue depth ${load.queueDepth}`,
    },
    ...(drops.length === 0 ? [steady] : drops.map((drop) => dropTile(report, drop))),
    {
      label: 'Usual p99',
      value: formatMicros(median(points.flatMap(({ p99Micros }) => p99Micros || [])) ?? 0),
      note: `the median over the run; the slowest of ${formatCounted(recordsOf(points), 'write')} took ${formatMicros(longest)}`,
    },
  ];
}

/** More lines than this between passes would hide the curve. */
const MAX_MARKED_PASSES = 30;

function burnInCharts({ load, points, firstPassPoints, passes, drops }: BurnInReport): Chart[] {
  if (recordsOf(points) === 0) return [];
  const marked = passes.slice(0, passes.length > MAX_MARKED_PASSES ? 1 : load.passes - 1);
  const events: ChartEvent[] = [
    ...drops.map(({ seconds }) => ({ from: seconds, label: 'drop' })),
    ...marked.map((_, at) => ({
      from: sum(marked.slice(0, at + 1).map((it) => it.writeSeconds)),
      label: `pass ${at + 2}`,
    })),
  ];
  const rateChart = (title: string, shown: readonly Point[], note: string): Chart =>
    speedChart(shown, load.blockSize, { title, note, events: events.filter(({ from }) => from < secondsOf(shown)) });
  const hasFirstPassChart = passes.length > 1 && secondsOf(points) >= SHORT_BURN_IN_SECONDS;
  return [
    rateChart(
      'Write rate',
      points,
      'The reading between two passes is left out. A cache can recover during that time.',
    ),
    latencyChart(points, {
      title: 'Latency of a durable write',
      note: 'A point that covers several seconds shows the worst of them.',
      events: events.filter(({ from }) => from < secondsOf(points)),
    }),
    ...(hasFirstPassChart
      ? [rateChart('Write rate of the first pass', firstPassPoints, 'A step down shows the size of a write cache.')]
      : []),
  ];
}

const passTable = ({ passes, load }: BurnInReport): Table => ({
  title: 'Passes',
  note: 'The read rate includes the comparison of every byte, so the drive alone may read faster.',
  head: ['pass', 'write rate', 'p50', 'p99', 'max', 'records', 'verified', 'read rate'],
  rows: passes.map(({ records, writeSeconds, latencyMicros: { p50, p99, max }, verified, verifySeconds }, at) => [
    String(at + 1),
    formatSpeed((records * load.blockSize) / writeSeconds),
    ...[p50, p99, max].map(formatMicros),
    ...[records, verified].map(formatCount),
    verifySeconds > 0 ? formatSpeed((verified * load.blockSize) / verifySeconds) : '–',
  ]),
});

export function burnInPage(report: BurnInReport): Page {
  const { verdict, drive, points, passes, directory, longestStallSeconds } = report;
  const seconds = secondsOf(points);
  const isShort = verdict === 'valid' && seconds < SHORT_BURN_IN_SECONDS;
  const warnings = [
    ...(longestStallSeconds >= NOTABLE_STALL_SECONDS && verdict !== 'invalid'
      ? [`The drive stalled, or this process was suspended: nothing was answered for ${span(longestStallSeconds)}.`]
      : []),
    ...doubtsAboutDrive(drive),
    ...doubtsAbout(report.noise),
    ...(isShort
      ? [`The run wrote for only ${span(seconds)}, which a cache can absorb. Raise --size, --passes or --seconds.`]
      : []),
  ];
  // The later passes show what limits the sustained rate.
  const limits = passes.slice(passes.length >> 1).map((pass) => pass.limit);
  const next = {
    running: `The run goes on, or was killed. If it was killed, remove ${directory}.`,
    valid: 'A burn-in cannot tell whether flushes are honest; `stress power-cut` can.',
    invalid: `Keep no data on this drive before you know the cause; see \`dmesg\`. The files are kept in ${directory}: remove them to free the space.`,
    unknown: 'No damage was found in what was read. Run the burn-in again for a verdict.',
  };
  return {
    title: 'Burn-in',
    subtitle: placeOf(drive, report.time),
    warnings,
    tiles: [burnInVerdict(report, warnings.length > 0), ...burnInResults(report)],
    limit: limitTile(limits.length === 0 ? limit('unknown', 'no pass has been written') : commonLimit(limits)),
    charts: burnInCharts(report),
    tables: [passTable(report)],
    summary: [next[verdict]],
    report,
  };
}

/** `checkAgain` is the command line that verifies this run again. */
export function powerPage(run: PowerRun, checkAgain: string): Page {
  const { ssh, load, started, acknowledged, writeSeconds, found, writeError, verifyError } = run;
  const { verdict, reason } = judge(run);
  const isShort = verdict === 'kept' && writeSeconds < POWER_CUT_AFTER_SECONDS;
  const unheard = verdict === 'kept' ? (found?.records?.lastIndex ?? 0) - acknowledged : 0;
  const isMoved = found !== null && started !== null && found.host !== started.drive.host;
  const warnings = [
    ...(verifyError === null ? [] : [`The records could not be read: ${verifyError}`]),
    ...(writeError === null ? [] : [`The writer has failed: ${writeError}`]),
    ...doubtsAboutDrive(started?.drive),
    ...(unheard > POWER_QUEUE_DEPTH
      ? [`At least ${unheard} writes before the cut were not recorded. Record from a host that is nearer.`]
      : []),
    ...(isMoved ? [`The records were written on ${started.drive.host}, but read on ${found.host}.`] : []),
    ...(isShort
      ? [`The power failed after only ${span(writeSeconds)} of writing. Repeat the test, and cut it later.`]
      : []),
  ];
  const meaning = {
    kept: "one cut: a drive that lies can be lucky, so repeat the test. A VM's reset leaves the caches below the VM powered",
    lost: 'flushes are not safe: the drive, its controller or the hypervisor has lost flushed data. Turn off its write cache, or use another drive',
    unknown: 'nothing: this run neither clears the drive nor blames it',
  };
  return {
    title: 'Power test',
    subtitle: placeOf(started?.drive, run.time),
    warnings,
    tiles: [
      {
        label: 'Power test',
        value: { kept: 'Kept', lost: 'Lost', unknown: 'Unknown' }[verdict],
        note: reason,
        health: verdict === 'lost' ? 'bad' : verdict === 'kept' && warnings.length === 0 ? 'good' : 'warning',
      },
      {
        label: 'Verified',
        value: `${formatCount(found?.records?.intact ?? 0)} of ${formatCount(acknowledged)}`,
        note: `records of ${formatSize(load.blockSize)}, acknowledged in ${span(writeSeconds)}`,
      },
    ],
    limit: phraseTile('What it shows', meaning[verdict]),
    charts: [],
    tables: [],
    summary: [
      ...(found?.records ? [] : [`When the host is up and the drive is mounted, run: ${checkAgain}`]),
      ...(found?.records && !run.isRemoved ? [`The files are kept in ${directoryOf(load)} on ${ssh.host}.`] : []),
    ],
    report: { ...run, verdict, reason },
  };
}
