/** The first screen of a stress run's report, for both the terminal and the page: doubts, verdict, result and limit. */
import { formatCount, formatCounted, formatMicros, formatSpan, formatSpeed } from '../../base/format.ts';
import { formatClock } from '../../ops/web/browser/data.ts';
import type { Headline, Tile } from '../../ops/web/report-page.ts';
import { doubtsAbout } from '../load/noise.ts';
import { explain, formatRecovery, formatSeconds, worstFirst } from './fault-costs.ts';
import type { StressResult } from './run.ts';

/** The verdict quotes this much of the reason for a failure. The whole reason follows further down. */
const REASON_CHARACTERS = 180;

/** Returns a phrase such as `with 3 faults`, or `with 3 outages` if no fault was injected. */
export function conditionsOf({ faults, unfinishedFault }: StressResult): string {
  const count = faults.length + (unfinishedFault === null ? 0 : 1);
  if (count === 0) return 'without faults';
  return `with ${formatCounted(count, faults[0]?.name === 'outage' ? 'outage' : 'fault')}`;
}

function doubtsOf({ doubts, noise, missedFaults, isFinished }: StressResult): string[] {
  const toCome = `${formatCounted(missedFaults.length, 'fault')} did not come yet: ${missedFaults.join(', ')}.`;
  return [...doubts, ...doubtsAbout(noise), ...(missedFaults.length > 0 && !isFinished ? [toCome] : [])];
}

function verdictTile({ verdict, report, isFinished }: StressResult, hasDoubts: boolean): Tile {
  const label = 'Verdict';
  const [line = ''] = report.split('\n');
  const reason = line.length > REASON_CHARACTERS ? `${line.slice(0, REASON_CHARACTERS)}…` : line;
  if (verdict === 'invalid') return { label, value: '✗ Invalid', note: reason, health: 'bad' };
  if (verdict === 'unknown')
    return { label, value: isFinished ? '? Unknown' : '? Unfinished', note: reason, health: 'warning' };
  const note = 'nothing acknowledged was lost, no call took effect twice, and every answer was current';
  return { label, value: '✓ Valid', note, health: hasDoubts ? 'warning' : 'good' };
}

function loadTile(result: StressResult): Tile {
  const { recordBytes, underFaults } = result;
  const { throughput, seconds } = result.recorded;
  const rate = formatCount(throughput || 0);
  const when = `over ${formatSpan(1000 * seconds)} ${conditionsOf(result)}`;
  if (recordBytes === null) return { label: 'Load', value: `${rate} calls/s`, note: `the mean ${when}` };
  const whole = formatSpeed(recordBytes / seconds || 0);
  // A run that has failed during a fault can have its last call before the end of that fault.
  if (underFaults.seconds === 0 || underFaults.seconds >= seconds)
    return { label: 'Load', value: whole, note: `${rate} records/s ${when}` };
  const between = formatSpeed((recordBytes - underFaults.recordBytes) / (seconds - underFaults.seconds));
  return {
    label: 'Load',
    value: `${between} between faults`,
    note: `the mean ${when} was ${whole}, or ${rate} records/s`,
  };
}

function latencyTile({ recorded }: StressResult): Tile {
  const { count, p50, p99, max } = recorded.latencyMicros;
  if (count === 0) return { label: 'Latency, p99', value: 'none', note: 'no call has ended' };
  const note = `of ${formatCounted(count, 'call')}; p50 ${formatMicros(p50)}, longest ${formatMicros(max)}`;
  return { label: 'Latency, p99', value: formatMicros(p99), note };
}

function recoveryTiles({ faults }: StressResult, label: string, field: 'rateBack' | 'copiesBack'): Tile[] {
  const [slowest] = faults
    .flatMap((fault) => (fault[field] ? { ...fault[field], name: fault.name } : []))
    .sort((left, right) => Number(left.isBack) - Number(right.isBack) || right.seconds - left.seconds);
  if (slowest === undefined) return [];
  return [{ label, value: formatRecovery(slowest), note: `at worst, after the end of ${slowest.name}` }];
}

function limitOf({ faults, unfinishedFault, isFinished }: StressResult): Pick<Headline, 'limit'> {
  const tile = { label: 'Limit', isWide: true };
  if (isFinished && unfinishedFault !== null)
    return { limit: { ...tile, value: 'No recovery was seen', note: `the run ended during ${unfinishedFault}` } };
  const [worst] = worstFirst(faults);
  if (worst === undefined) return {};
  const { cause, evidence, remedy } = explain(worst);
  const seconds = worst.longestGapMillis / 1000;
  const gap = `${formatSeconds(seconds)}, in ${worst.name} at ${formatClock(worst.gapEndSeconds - seconds)}`;
  const help = remedy === undefined ? '' : ` What would help: ${remedy}.`;
  return { limit: { ...tile, value: cause, note: `the longest gap in writes was ${gap}; ${evidence}.${help}` } };
}

export function headlineOf(result: StressResult): Headline {
  const warnings = doubtsOf(result);
  const tiles = [
    verdictTile(result, warnings.length > 0),
    loadTile(result),
    latencyTile(result),
    ...recoveryTiles(result, 'Rate back', 'rateBack'),
    ...recoveryTiles(result, 'Copies back', 'copiesBack'),
  ];
  return { warnings, tiles, ...limitOf(result) };
}
