/** Finds the seconds of a load that stand out, and says what was seen in them. It must never name a cause that was not seen. */
import { formatCount, formatCounted, formatMicros, formatShare } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import type { BenchReport } from './report.ts';
import type { SystemSample } from './system-samples.ts';

/** Adjacent seconds that stand out. */
export interface Outlier {
  /** Seconds since the beginning of the load; `to` is the first one after the moment. */
  readonly from: number;
  readonly to: number;
  readonly longestMicros: number;
  /** What the callers saw. */
  readonly effect: string;
  /** What else was seen meanwhile. */
  readonly seen: string;
}

/** A second stands out if its longest call took so many times as long as usual, or if it had less than half of the writes. */
const SLOWER = 4;
/** Other programs matter if they use this much more of the processors than usual. */
const MORE_SHARE = 0.15;
/** A snapshot is reported when it is stored, which is some time after its work began. */
const EVENT_SECONDS = 2;

const typical = <T>(all: readonly T[], metric: (one: T) => number): number => median(all.map(metric)) ?? 0;

function seenIn(
  { samples, events, result, utilization }: BenchReport,
  from: number,
  to: number,
  longestMicros: number,
): string {
  // A call counts in the second in which it ends. What has delayed it may lie in the second before.
  const first = Math.max(0, from - 1);
  const during = samples.slice(first, to);
  const max = (metric: (second: SystemSample) => number): number => Math.max(0, ...during.map(metric));
  // When the longest write to a disk was is not known, so it is told only with the longest call.
  const isLongest = result.perSecond.every(({ maxMicros }) => maxMicros <= longestMicros);
  const fsyncMicros = Math.max(0, ...utilization.map(({ stages }) => stages.fsync.maxMicros));
  const blockedMicros = max((second) => second.blockedMicros);
  const othersShare = max((second) => second.othersShare);
  const isIdle = during.some(({ cpuSeconds }) => cpuSeconds < typical(samples, (it) => it.cpuSeconds) / 2);
  const seen = [
    isLongest &&
      fsyncMicros > longestMicros / 2 &&
      `the longest write to a disk in this load took ${formatMicros(fsyncMicros)}`,
    blockedMicros > longestMicros / 2 && `the process of the load stood still for ${formatMicros(blockedMicros)}`,
    othersShare > typical(samples, (it) => it.othersShare) + MORE_SHARE &&
      `other programs used ${formatShare(othersShare)} of the processors`,
    ...events.filter(({ seconds }) => seconds >= first && seconds < to + EVENT_SECONDS).map(({ text }) => text),
  ].filter((text) => text !== false);
  if (seen.length > 0) return seen.join('; ');
  return isIdle ? 'the load and the servers used less than half of their usual CPU time' : 'nothing that explains it';
}

/** In the order of time. */
export function outliersOf(step: BenchReport): Outlier[] {
  const { perSecond } = step.result;
  const typicalWrites = typical(perSecond, ({ acknowledged }) => acknowledged);
  const typicalMicros = typical(perSecond, ({ maxMicros }) => maxMicros);
  const standsOut = perSecond.map((it) => it.acknowledged < typicalWrites / 2 || it.maxMicros > SLOWER * typicalMicros);
  return standsOut.flatMap((stands, from) => {
    if (!stands || standsOut[from - 1] === true) return [];
    const to = [...standsOut, false].indexOf(false, from);
    const seconds = perSecond.slice(from, to);
    const longestMicros = Math.max(...seconds.map(({ maxMicros }) => maxMicros));
    const fewest = Math.min(...seconds.map(({ acknowledged }) => acknowledged));
    const effect = [
      longestMicros > SLOWER * typicalMicros &&
        `a call took ${formatMicros(longestMicros)} (the longest of a usual second: ${formatMicros(typicalMicros)})`,
      fewest < typicalWrites / 2 &&
        `a second had ${formatCounted(fewest, 'write')} instead of ${formatCount(typicalWrites)}`,
    ].filter((text) => text !== false);
    return [{ from, to, longestMicros, effect: effect.join(', and '), seen: seenIn(step, from, to, longestMicros) }];
  });
}
