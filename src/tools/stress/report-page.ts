/**
 * Builds the report of a stress run: the verdict, and throughput and latency over time with the faults shaded.
 *
 * A gap is a period without an acknowledged write. `StressResult.faults` normally lists the injected faults. If a run
 * injects none, that list holds the longest gap of each phase, as a fault named `outage`.
 */

import { formatCount, formatCounted, formatMicros } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import { type Chart, type ChartEvent, formatClock } from '../../ops/web/browser/data.ts';
import type { Page, Table } from '../../ops/web/report-page.ts';
import { pointsOf } from '../load/series.ts';
import { axisOf, latencyChart } from '../load/series-charts.ts';
import { explain, formatRecovery, formatSeconds, worstFirst } from './fault-costs.ts';
import { conditionsOf, headlineOf } from './headline.ts';
import type { StressResult } from './run.ts';

const mebibytes = (bytes: number | null): number | null => (bytes === null ? null : Math.round(bytes / 2 ** 20));

/** The time span of one latency chart. It is short enough to leave room for the name of each fault. */
const PART_SECONDS = 120;
const MAX_PARTS = 6;
const STRESS_SCHEMA = 1;
/** The most rows of a table that grows with the run. */
const MAX_ROWS = 300;

const faultEventsOf = ({ faults }: StressResult): ChartEvent[] =>
  faults.flatMap(({ name, startSeconds: from, endSeconds: to }) =>
    name === 'outage' ? [] : { from, to, label: name },
  );

/** Returns the gaps as events for a chart. A gap may outlast its fault, so it is drawn separately. */
const gapEventsOf = ({ gaps }: StressResult): ChartEvent[] =>
  gaps.map((gap) => ({ ...gap, label: '', kind: 'bad gap' }));

/** Returns what a latency chart highlights: faults, gaps, and the server events that no injected fault explains. */
function eventsOf(result: StressResult): ChartEvent[] {
  const made = result.faults.filter(({ name }) => name !== 'outage');
  const isExplained = (seconds: number): boolean =>
    made.some(({ startSeconds, recoveredSeconds }) => seconds > startSeconds - 1 && seconds < recoveredSeconds + 1);
  const seen = result.events
    .filter(({ kind, seconds }) => (kind === 'leader' || kind === 'lost') && !isExplained(seconds))
    .map(({ seconds, label, kind }) => ({ from: seconds, label, kind }));
  return [...faultEventsOf(result), ...gapEventsOf(result), ...seen];
}

/** Returns the first second of each latency chart. For a long run, only the parts with the slowest calls are drawn. */
function partsOf({ recorded: { perSecond } }: StressResult): number[] {
  const slowest = (from: number): number =>
    Math.max(...perSecond.slice(from, from + PART_SECONDS).map(({ maxMicros }) => maxMicros));
  return Array.from({ length: Math.ceil(perSecond.length / PART_SECONDS) }, (_, part) => part * PART_SECONDS)
    .sort((left, right) => slowest(right) - slowest(left))
    .slice(0, MAX_PARTS)
    .sort((left, right) => left - right);
}

function faultChart(result: StressResult, from: number): Chart {
  const points = pointsOf(result.recorded.perSecond.slice(from, from + PART_SECONDS));
  const to = from + points.length;
  const caption = {
    title: `Latency and faults, ${formatClock(from)} to ${formatClock(to)}`,
    note: 'From the call until its answer. Named shades are faults; in red ones no write was acknowledged for over 250 ms. Dashed lines are what else the servers saw; the table “What happened when” has the details.',
    events: eventsOf(result).filter((event) => (event.to ?? event.from) > from && event.from < to),
  };
  return latencyChart(points, caption, from);
}

function memoryChart({ memory }: StressResult, x: Chart['x']): Chart {
  const series = [
    { name: 'clients and checker', values: memory.map(({ ownBytes }) => mebibytes(ownBytes)) },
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

function costTable({ faults, usualRate }: StressResult): Table {
  const back = ` “Back” counts from the end of the fault: until 80 % of the ${formatCount(usualRate)} per second before the first fault, and until every server had caught up and no scribe knew of missing data. At “>”, the run stopped waiting.`;
  return {
    title: faults.length > MAX_ROWS ? `The ${MAX_ROWS} faults with the longest gaps` : 'What each fault cost',
    note: `The gap is the longest time without an acknowledged write. The p99 is of the calls that ended in the fault or its recovery.${usualRate > 0 ? back : ''}`,
    head: ['fault', 'at', 'gap', 'p99', 'calls', 'rate back', 'copies back', 'cause of the gap', 'what would help'],
    rows: worstFirst(faults)
      .slice(0, MAX_ROWS)
      .map((fault) => {
        const { cause, evidence, remedy = '' } = explain(fault);
        return [
          fault.name,
          formatClock(fault.startSeconds),
          formatSeconds(fault.longestGapMillis / 1000),
          formatMicros(fault.latencyMicros.p99),
          formatCount(fault.latencyMicros.count),
          formatRecovery(fault.rateBack),
          formatRecovery(fault.copiesBack),
          `${cause}: ${evidence}`,
          remedy,
        ];
      }),
  };
}

function historyTable({ faults, events }: StressResult): Table {
  const made = faults.map(({ name, description, startSeconds, endSeconds }) => ({
    seconds: startSeconds,
    cells: [formatClock(endSeconds), name, description],
  }));
  const seen = events.map(({ seconds, text }) => ({ seconds, cells: ['', '', `servers saw: ${text}`] }));
  return {
    title: 'What happened when',
    note: `At most the last ${MAX_ROWS} rows are shown. The servers are asked after each fault, and remember nothing from before a restart.`,
    head: ['from', 'to', 'fault', 'what happened'],
    rows: [...made, ...seen]
      .sort((left, right) => left.seconds - right.seconds)
      .slice(-MAX_ROWS)
      .map(({ seconds, cells }) => [formatClock(seconds), ...cells]),
  };
}

/** Returns the report for the terminal and for the page. It shows `command`, so that a reader can repeat the run. */
export function stressPage(result: StressResult, seed: number, command: string): Page {
  const { stats, ...stored } = result;
  const { recorded, verdict, report, calls, roundTripMillis } = result;
  // Leave out the last, partial second, which would look like a drop in throughput.
  const whole = recorded.perSecond.slice(0, Math.max(1, Math.floor(recorded.seconds)));
  const x = axisOf(pointsOf(whole));
  const parts = partsOf(result);
  return {
    title: `Stress test ${conditionsOf(result)}: ${verdict}`,
    subtitle: `On ${result.drives.join('; ')}.`,
    ...headlineOf(result),
    code: [
      ...(report === '' ? [] : [{ title: `Why it is ${verdict}`, text: report }]),
      { title: 'To repeat it', text: command },
    ],
    summary: [
      `${result.recordBytes === null ? '' : 'Beside the records, '}${formatCounted(calls.acknowledgedWrites, 'write')} and ${formatCounted(calls.answeredReads, 'read')} were answered; ` +
        `the outcome of ${formatCounted(calls.unknown, 'call')} is unknown to the clients.`,
      ...(roundTripMillis === null
        ? []
        : [`A round trip to the servers alone took ${formatMicros(1000 * roundTripMillis)}.`]),
    ],
    charts: [
      ...parts.map((from) => faultChart(result, from)),
      {
        title: 'Throughput',
        note: 'Red: no write was acknowledged.',
        unit: `${result.recordBytes === null ? 'calls' : 'records'} per second`,
        x,
        events: gapEventsOf(result),
        series: [
          { name: 'answered', values: whole.map(({ acknowledged }) => acknowledged) },
          { name: 'failed calls', values: whole.map(({ failed }) => failed) },
        ],
      },
      memoryChart(result, x),
    ],
    tables: [
      costTable(result),
      historyTable(result),
      {
        title: 'What was tried',
        head: ['what', 'count'],
        rows: Object.entries(stats).flatMap(([what, count]) => (count === 0 ? [] : [[what, formatCount(count)]])),
      },
      {
        title: 'Calls that failed',
        head: ['error', 'calls'],
        rows: Object.entries(recorded.errors).map(([code, count]) => [code, formatCount(count)]),
      },
    ],
    report: { schema: STRESS_SCHEMA, seed, ...stored, figures: stats },
  };
}
