/** The answers at the top of the page of a run. */
import { formatCount, formatCounted, formatMicros, formatShare } from '../../../base/format.ts';
import { formatClock } from '../../../ops/web/browser/data.ts';
import { phraseTile, type Tile } from '../../../ops/web/report-page.ts';
import type { StressResult } from '../run.ts';
import { costsOf, explainSlowCalls } from './fault-costs.ts';
import { RECOVERY, type SlowShare, slowestCallsOf } from './slowest-calls.ts';

const VERDICTS = {
  valid: {
    sign: '✓',
    name: 'Valid',
    note: 'nothing acknowledged was lost, no call took effect twice, and every answer was current',
    health: 'good',
  },
  invalid: { sign: '✗', name: 'Invalid', note: 'a promise was broken', health: 'bad' },
  unknown: { sign: '?', name: 'Unknown', note: 'the run could not be judged', health: 'warning' },
} as const;

export const verdictInWords = (verdict: StressResult['verdict']): string =>
  `${VERDICTS[verdict].name}: ${VERDICTS[verdict].note}.`;

export const whenOf = ({ fault }: SlowShare): string =>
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
  // The servers' clocks and the clients' last write do not agree to the millisecond.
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

export function tilesOf(result: StressResult): Tile[] {
  const { recorded, calls } = result;
  const { sign, name, note, health } = VERDICTS[result.verdict];
  const latency = (micros: number): string => (recorded.acknowledged === 0 ? '–' : formatMicros(micros));
  return [
    { label: 'Verdict', value: `${sign} ${name}`, note, health },
    {
      label: 'Calls per second',
      value: formatCount(recorded.throughput),
      note: `${formatCounted(calls.acknowledgedWrites, 'write')}, ${formatCounted(calls.answeredReads, 'read')}, ${formatCounted(calls.unknown, 'unknown outcome')}`,
    },
    { label: 'Latency, p50', value: latency(recorded.latencyMicros.p50), note: 'of the whole run' },
    {
      label: 'Latency, p99',
      value: latency(recorded.latencyMicros.p99),
      note: `the longest call: ${latency(recorded.latencyMicros.max)}`,
    },
    ...limitTiles(result),
    ...worstFaultTiles(result),
  ];
}
