/** The report of a run as a page: throughput and latency over time, each fault as a shaded part of it. */

import { formatCount, formatMicros, formatShare, formatSpan } from '../../base/format.ts';
import { median } from '../../base/median.ts';
import { type Chart, formatClock } from '../../web/browser/data.ts';
import { pageOf, timeAxis } from '../../web/report-page.ts';
import { costsOf, explainSlowCalls, meaningOf } from './fault-costs.ts';
import type { StressResult } from './run.ts';
import { RECOVERY, type SlowShare, slowestCallsOf } from './slowest-calls.ts';

/** Stays on one line in a narrow column. */
const span = (millis: number): string => formatMicros(millis * 1000).replace(' ', '\u00a0');
const mebibytes = (bytes: number | null): number | null => (bytes === null ? null : Math.round(bytes / 2 ** 20));

const VERDICTS: Readonly<Record<StressResult['verdict'], string>> = {
  valid: 'Valid: nothing acknowledged was lost, no call took effect twice, and every answer was current.',
  invalid: 'Invalid: a promise was broken. The first broken one is shown below.',
  unknown: 'Unknown: the run could not be judged. The reason is shown below.',
};

/** A chart of latencies shows so long a part of the run, so that there is room for the name of each fault. */
const PART_SECONDS = 120;
const MAX_PARTS = 6;

const bandsOf = (faults: StressResult['faults']): NonNullable<Chart['bands']> =>
  faults.map(({ name, startSeconds, endSeconds }) => ({ from: startSeconds, to: endSeconds, label: name }));

/** The first second of each part that is drawn. Of a long run, these are the parts with the slowest calls. */
function partsOf({ recorded: { perSecond } }: StressResult): number[] {
  const slowest = (from: number): number =>
    Math.max(...perSecond.slice(from, from + PART_SECONDS).map(({ maxMicros }) => maxMicros));
  return Array.from({ length: Math.ceil(perSecond.length / PART_SECONDS) }, (_, part) => part * PART_SECONDS)
    .sort((left, right) => slowest(right) - slowest(left))
    .slice(0, MAX_PARTS)
    .sort((left, right) => left - right);
}

function latencyChart({ recorded, faults }: StressResult, from: number): Chart {
  const seconds = recorded.perSecond.slice(from, from + PART_SECONDS);
  const to = from + seconds.length;
  // A second without any answer has no latency.
  const micros = (pick: 'p50Micros' | 'p99Micros' | 'maxMicros') => seconds.map((second) => second[pick] || null);
  const bands = bandsOf(faults).filter((band) => band.to > from && band.from < to);
  const meanings = [...new Set(bands.map(({ label }) => meaningOf(label)))].sort().join('; ');
  return {
    title: `Latency and faults, ${formatClock(from)} to ${formatClock(to)}`,
    note: `From the call until its answer. Each shaded part is a fault; the table “What happened when” has the details. ${meanings}`,
    unit: 'µs',
    isLogarithmic: true,
    isWide: true,
    x: timeAxis(seconds.length, from),
    bands,
    series: [
      { name: 'median', values: micros('p50Micros') },
      { name: '99 of 100', values: micros('p99Micros') },
      { name: 'longest', values: micros('maxMicros') },
    ],
  };
}

const percent = (share: number): string => formatShare(share).replace(' ', '\u00a0');

const whenOf = ({ fault }: SlowShare): string =>
  fault === null ? 'between faults' : fault === RECOVERY ? 'in the recovery after a fault' : `during ${fault}`;

function limitOf([largest]: readonly SlowShare[]): string[] {
  if (largest === undefined) return [];
  const { waitsFor, remedy } = explainSlowCalls(largest);
  return [
    `What limits p99: calls wait for ${waitsFor}. Of the slowest 1 % of the calls, the largest group (${percent(largest.share)}) ended ` +
      `${whenOf(largest)}, while the processors were ${percent(largest.busyShare)} busy. What would help: ${remedy}. ` +
      'The table “The slowest 1 % of the calls” has the other groups.',
  ];
}

function memoryChart({ memory }: StressResult, x: Chart['x']): Chart {
  const series = [
    { name: 'clients and judge', values: memory.map(({ ownBytes }) => mebibytes(ownBytes)) },
    { name: 'largest worker', values: memory.map(({ workerBytes }) => mebibytes(workerBytes)) },
    { name: 'largest scribe', values: memory.map(({ scribeBytes }) => mebibytes(scribeBytes)) },
  ].filter(({ values }) => values.some((value) => value !== null));
  const third = Math.ceil(memory.length / 3);
  const typical = (values: readonly (number | null)[]): number =>
    Math.round(median(values.filter((it) => it !== null)) ?? 0);
  const changes = series.map(
    ({ name, values }) => `${name} ${typical(values.slice(-2 * third, -third))} and ${typical(values.slice(-third))}`,
  );
  const compared =
    memory.length < 3
      ? ''
      : ` Medians of the middle and of the last third: ${changes.join(', ')}. A leak makes the second much larger.`;
  return {
    title: 'Memory',
    note: `Resident memory after each fault. A server that is killed begins anew.${compared}`,
    unit: 'MiB',
    x: { ...x, values: memory.map(({ seconds }) => seconds) },
    series,
  };
}

/** `seed` and `command` let a reader repeat the run. */
export function stressPage(result: StressResult, seed: number, command: string): string {
  const { recorded, faults, verdict, report, calls } = result;
  const { p50, p99 } = recorded.latencyMicros;
  const costs = costsOf(faults);
  const x = timeAxis(recorded.perSecond.length);
  const parts = partsOf(result);
  const slowest = slowestCallsOf(result);
  return pageOf({
    title: `Scriptorium under ${faults.length} faults: ${verdict}`,
    summary: [
      VERDICTS[verdict],
      `${formatCount(calls.acknowledgedWrites)} writes and ${formatCount(calls.answeredReads)} reads were answered in ${formatSpan(recorded.seconds * 1000)}; ` +
        `of ${formatCount(calls.unknown)} calls the clients do not know whether they took effect.`,
      `Half of the calls took at most ${formatMicros(p50)}, 99 % (p99) at most ${formatMicros(p99)}.`,
      ...limitOf(slowest),
      ...costs
        .slice(0, 1)
        .map(
          ({ worst, waitsFor, remedy }) =>
            `The longest time without an acknowledged write was ${span(worst.longestGapMillis)}, after ${formatClock(worst.startSeconds)} ` +
            `(${worst.name}: ${worst.description}). Writes wait then for ${waitsFor}. What would help: ${remedy}.`,
        ),
      `Repeat it with: ${command}`,
    ],
    charts: [
      ...parts.map((from) => latencyChart(result, from)),
      {
        title: 'Throughput',
        note: 'Clients wait for an answer before the next call, so a slow cluster is asked less.',
        unit: 'calls per second',
        x,
        bands: parts.length === 1 ? bandsOf(faults) : [],
        series: [
          { name: 'answered', values: recorded.perSecond.map(({ acknowledged }) => acknowledged) },
          { name: 'failed', values: recorded.perSecond.map(({ failed }) => failed) },
        ],
      },
      memoryChart(result, x),
    ],
    tables: [
      ...(report === '' ? [] : [{ title: 'Why', head: [verdict], rows: report.split('\n').map((line) => [line]) }]),
      {
        title: 'The slowest 1 % of the calls',
        head: ['ended', 'share', 'processors busy', 'calls wait for', 'what would help'],
        rows: slowest.map((group) => {
          const { waitsFor, remedy } = explainSlowCalls(group);
          return [whenOf(group), percent(group.share), percent(group.busyShare), waitsFor, remedy];
        }),
      },
      {
        title: 'Time without an acknowledged write, by fault',
        head: ['fault', 'times', 'median', 'longest', 'writes wait for', 'what would help'],
        rows: costs.map(({ worst, times, medianGapMillis, waitsFor, remedy }) => [
          worst.name,
          formatCount(times),
          span(medianGapMillis),
          span(worst.longestGapMillis),
          waitsFor,
          remedy,
        ]),
      },
      {
        title: 'What happened when',
        head: ['from', 'to', 'fault', 'what was done', 'longest time without an acknowledged write'],
        rows: faults.map(({ name, description, startSeconds, endSeconds, longestGapMillis }) => [
          formatClock(startSeconds),
          formatClock(endSeconds),
          name,
          description,
          span(longestGapMillis),
        ]),
      },
      {
        title: 'Calls that failed',
        head: ['error', 'calls'],
        rows: Object.entries(recorded.errors).map(([code, count]) => [code, `${count}`]),
      },
    ],
    report: { seed, ...result },
  });
}
