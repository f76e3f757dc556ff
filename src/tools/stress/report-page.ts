/**
 * Builds the HTML report of a stress run: the verdict, and throughput and latency over time with the faults shaded.
 *
 * A gap is a period without an acknowledged write. `StressResult.faults` normally lists the injected faults. If a run
 * injects none, that list holds the longest gap of each phase, as a fault named `outage`.
 */

import { formatCount, formatCounted, formatMicros, formatShare, formatSpan } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import { type Chart, type ChartEvent, formatClock } from '../../ops/web/browser/data.ts';
import { pageOf, phraseTile, type Table, type Tile, timeAxis } from '../../ops/web/report-page.ts';
import { costsOf, explainSlowCalls, meaningOf } from './fault-costs.ts';
import type { StressResult } from './run.ts';
import { RECOVERY, type SlowShare, slowestCallsOf } from './slowest-calls.ts';

const span = (millis: number): string => formatMicros(millis * 1000);
const mebibytes = (bytes: number | null): number | null => (bytes === null ? null : Math.round(bytes / 2 ** 20));

/** The time span of one latency chart. It is short enough to leave room for the name of each fault. */
const PART_SECONDS = 120;
const MAX_PARTS = 6;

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

function latencyChart(result: StressResult, from: number): Chart {
  const { recorded, faults } = result;
  const seconds = recorded.perSecond.slice(from, from + PART_SECONDS);
  const to = from + seconds.length;
  // A second without any answer has no latency.
  const micros = (pick: 'p50Micros' | 'p99Micros' | 'maxMicros') => seconds.map((second) => second[pick] || null);
  const names = faults.filter((it) => it.endSeconds > from && it.startSeconds < to).map(({ name }) => name);
  const meanings = [...new Set(names.map(meaningOf))].sort().join('; ');
  return {
    title: `Latency and faults, ${formatClock(from)} to ${formatClock(to)}`,
    note: `From the call until its answer. Named shades are faults; in red ones no write was acknowledged for over 250 ms. Dashed lines are what else the servers saw; the table “What happened when” has the details. ${meanings}`,
    unit: 'µs',
    isLogarithmic: true,
    isWide: true,
    x: timeAxis(seconds.length, from),
    events: eventsOf(result).filter((event) => (event.to ?? event.from) > from && event.from < to),
    series: [
      { name: 'p50', values: micros('p50Micros') },
      { name: 'p99', values: micros('p99Micros') },
      { name: 'longest', values: micros('maxMicros') },
    ],
  };
}

// The tiles at the top of the page.

const VERDICTS = {
  valid: {
    sign: '✓',
    name: 'Valid',
    note: 'nothing acknowledged was lost, no call took effect twice, and every answer was current',
    health: 'good',
  },
  invalid: { sign: '✗', name: 'Invalid', note: 'a promise was broken', health: 'bad' },
  unknown: { sign: '?', name: 'Unknown', note: 'the run could not be checked', health: 'warning' },
} as const;

const verdictInWords = (verdict: StressResult['verdict']): string =>
  `${VERDICTS[verdict].name}: ${VERDICTS[verdict].note}.`;

const whenOf = ({ fault }: SlowShare): string =>
  fault === null ? 'between faults' : fault === RECOVERY ? 'in the recovery after a fault' : `during ${fault}`;

function limitTiles(result: StressResult): Tile[] {
  const [largest] = slowestCallsOf(result);
  if (largest === undefined) return [];
  const when = `${formatShare(largest.share)} of the slowest calls ended ${whenOf(largest)}.`;
  return [phraseTile('The limit: the slowest calls wait for', explainSlowCalls(largest).waitsFor, when)];
}

function worstFaultTiles({ faults, events }: StressResult): Tile[] {
  const [cost] = costsOf(faults);
  if (cost === undefined) return [];
  const { name, description, startSeconds, endSeconds, longestGapMillis } = cost.worst;
  // Allow one second of slack, because the times of server events and of the clients' last write are not exact.
  const lost = events.filter(
    ({ kind, seconds }) => kind === 'lost' && seconds > startSeconds - 1 && seconds < endSeconds,
  );
  const seen = name === 'outage' ? lost.map(({ label }) => `; ${label}`).join('') : '';
  return [
    {
      label: 'Longest time without a write, in a fault',
      value: formatMicros(longestGapMillis * 1000),
      note: `${name} at ${formatClock(startSeconds)}: ${description}${seen}`,
      isWide: true,
    },
    phraseTile('What would shorten it', cost.remedy),
  ];
}

function tilesOf(result: StressResult): Tile[] {
  const { recorded, calls } = result;
  const { sign, name, note, health } = VERDICTS[result.verdict];
  const link =
    result.roundTripMillis === null ? '' : `; a round trip to the servers alone: ${span(result.roundTripMillis)}`;
  const latency = (micros: number): string => (recorded.acknowledged === 0 ? '–' : formatMicros(micros));
  return [
    { label: 'Verdict', value: `${sign} ${name}`, note, health },
    {
      label: 'Calls per second',
      value: formatCount(recorded.throughput),
      note: `${formatCounted(calls.acknowledgedWrites, 'write')}, ${formatCounted(calls.answeredReads, 'read')}, ${formatCounted(calls.unknown, 'unknown outcome')}`,
    },
    { label: 'Latency, p50', value: latency(recorded.latencyMicros.p50), note: `of the whole run${link}` },
    {
      label: 'Latency, p99',
      value: latency(recorded.latencyMicros.p99),
      note: `the longest call: ${latency(recorded.latencyMicros.max)}`,
    },
    ...limitTiles(result),
    ...worstFaultTiles(result),
  ];
}

const busyOf = ({ busyShare }: SlowShare): string => (busyShare === 0 ? 'unknown' : formatShare(busyShare));

function limitOf([largest]: readonly SlowShare[]): string[] {
  if (largest === undefined) return [];
  const { waitsFor, remedy } = explainSlowCalls(largest);
  return [
    `What limits p99: calls wait for ${waitsFor}. Of the slowest 1 % of the calls, the largest group (${formatShare(largest.share)}) ended ` +
      `${whenOf(largest)} (load of the busiest host: ${busyOf(largest)}). What would help: ${remedy}. ` +
      'The table “The slowest 1 % of the calls” has the other groups.',
  ];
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

/** Returns a phrase for the title, such as `with 3 faults`, or `with 3 outages` if none was injected. */
function conditionsOf({ faults }: StressResult): string {
  if (faults.length === 0) return 'without faults';
  return `with ${formatCounted(faults.length, faults.every(({ name }) => name === 'outage') ? 'outage' : 'fault')}`;
}

function historyTable({ faults, events }: StressResult): Table {
  const made = faults.map(({ name, description, startSeconds, endSeconds, longestGapMillis }) => ({
    seconds: startSeconds,
    cells: [formatClock(endSeconds), name, description, span(longestGapMillis)],
  }));
  const seen = events.map(({ seconds, text }) => ({ seconds, cells: ['', '', `servers saw: ${text}`, ''] }));
  return {
    title: 'What happened when',
    note: 'No writes for: the longest time without an acknowledged write. Servers remember only their last events, and none from before a restart.',
    head: ['from', 'to', 'fault', 'what happened', 'no writes for'],
    rows: [...made, ...seen]
      .sort((left, right) => left.seconds - right.seconds)
      .map(({ seconds, cells }) => [formatClock(seconds), ...cells]),
  };
}

function statsTables({ stats }: StressResult): Table[] {
  const rows = Object.entries(stats).map(([what, count]) => [what, formatCount(count)]);
  return rows.length === 0 ? [] : [{ title: 'What was tried', head: ['what', 'count'], rows }];
}

/** Maps the names of some statistics to their names in the stored report, which calls data blobs "packs". */
const STORED_NAMES: Readonly<Record<string, string>> = {
  'data blobs written, at least': 'packs written, at least',
  'data blobs given up': 'packs given up',
};

/** Returns the JSON that is stored in `timeline.json` and in the page. There, the statistics are called `figures`. */
export function storedReportOf({ stats, ...rest }: StressResult, seed: number): object {
  const entries = Object.entries(stats).map(([name, count]) => [STORED_NAMES[name] ?? name, count]);
  return { seed, ...rest, figures: Object.fromEntries(entries) };
}

/** Returns the HTML of the report. It shows `seed` and `command`, so that a reader can repeat the run. */
export function stressPage(result: StressResult, seed: number, command: string): string {
  const { recorded, faults, verdict, report, calls } = result;
  const { p50, p99 } = recorded.latencyMicros;
  const costs = costsOf(faults);
  // Leave out the last, partial second, which would look like a drop in throughput.
  const whole = recorded.perSecond.slice(0, Math.max(1, Math.floor(recorded.seconds)));
  const x = timeAxis(whole.length);
  const parts = partsOf(result);
  const slowest = slowestCallsOf(result);
  return pageOf({
    title: `Stress test ${conditionsOf(result)}: ${verdict}`,
    subtitle: `${formatSpan(recorded.seconds * 1000)}, seed ${seed}`,
    tiles: tilesOf(result),
    warnings: report === '' ? [] : [report],
    code: [{ title: 'To repeat it', text: command }],
    summary: [
      verdictInWords(verdict),
      `${formatCounted(calls.acknowledgedWrites, 'write')} and ${formatCounted(calls.answeredReads, 'read')} were answered in ${formatSpan(recorded.seconds * 1000)}; ` +
        `the outcome of ${formatCounted(calls.unknown, 'call')} is unknown to the clients.`,
      `Half of the calls took at most ${formatMicros(p50)}, 99 % (p99) at most ${formatMicros(p99)}.`,
      ...limitOf(slowest),
      ...costs
        .slice(0, 1)
        .map(
          ({ worst, waitsFor, remedy }) =>
            `The longest time without an acknowledged write was ${span(worst.longestGapMillis)}, after ${formatClock(worst.startSeconds)} ` +
            `(${worst.name}: ${worst.description}). Writes wait then for ${waitsFor}. What would help: ${remedy}.`,
        ),
    ],
    charts: [
      ...parts.map((from) => latencyChart(result, from)),
      {
        title: 'Throughput',
        note: 'Clients wait for an answer before the next call, so a slow cluster is asked less. Red: no write was acknowledged.',
        unit: 'calls per second',
        x,
        events: gapEventsOf(result),
        series: [
          { name: 'answered', values: whole.map(({ acknowledged }) => acknowledged) },
          { name: 'failed', values: whole.map(({ failed }) => failed) },
        ],
      },
      memoryChart(result, x),
    ],
    tables: [
      {
        title: 'The slowest 1 % of the calls',
        head: ['ended', 'share', 'busiest host', 'calls wait for', 'what would help'],
        rows: slowest.map((group) => {
          const { waitsFor, remedy } = explainSlowCalls(group);
          return [whenOf(group), formatShare(group.share), busyOf(group), waitsFor, remedy];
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
      historyTable(result),
      ...statsTables(result),
      {
        title: 'Calls that failed',
        head: ['error', 'calls'],
        rows: Object.entries(recorded.errors).map(([code, count]) => [code, formatCount(count)]),
      },
    ],
    report: storedReportOf(result, seed),
  });
}
