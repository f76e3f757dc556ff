/**
 * Finds the seconds in which a benchmark's load was unusually slow, and lists what else was observed then, such as a
 * snapshot or a slow disk write. It reports only observations, and never guesses a cause.
 */
import { formatCount, formatCounted, formatMicros, formatShare } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import { isSurge } from '../load/noise.ts';
import type { BenchReport } from './report.ts';
import type { SystemSample } from './system-samples.ts';

/** A run of consecutive slow seconds. */
export interface Outlier {
  /** The start (inclusive) and the end (`to`, exclusive), in seconds since the start of the load. */
  readonly from: number;
  readonly to: number;
  readonly longestMicros: number;
  /** Describes the slowdown as the callers experienced it. */
  readonly effect: string;
  /** Describes the observations that may explain the slowdown. */
  readonly seen: string;
}

/**
 * A second is an outlier if its longest call is more than SLOWER times as long as the longest call of a typical second.
 * It is also an outlier if it had fewer than half of the typical number of writes.
 */
const SLOWER = 4;
/** A snapshot is reported only when it ends. So an outlier also lists events from up to this many seconds later. */
const EVENT_SECONDS = 2;

const typical = <T>(all: readonly T[], metric: (item: T) => number): number => median(all.map(metric)) ?? 0;

/** Describes what was observed in the seconds from `from` to `to`, whose longest call took `longestMicros`. */
function seenIn(
  { samples, events, result, utilization, cpuSecondsPerMillion }: BenchReport,
  from: number,
  to: number,
  longestMicros: number,
): string {
  // A call counts in the second in which it ends, so the cause of its delay may lie in the previous second.
  const first = Math.max(0, from - 1);
  const during = samples.slice(first, to);
  const max = (metric: (second: SystemSample) => number): number => Math.max(0, ...during.map(metric));
  // The report says how long the slowest disk write took, but not when it happened. So mention that write only for the
  // outlier that contains the load's slowest call.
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
    // The samples of single seconds cannot tell other programs from servers that the benchmark did not start.
    cpuSecondsPerMillion !== null &&
      isSurge(
        othersShare,
        typical(samples, (it) => it.othersShare),
      ) &&
      `other programs used ${formatShare(othersShare)} of the processors`,
    ...events.filter(({ seconds }) => seconds >= first && seconds < to + EVENT_SECONDS).map(({ text }) => text),
  ].filter((text) => text !== false);
  if (seen.length > 0) return seen.join('; ');
  return isIdle ? 'the load and the servers used less than half of their usual CPU time' : 'nothing that explains it';
}

/** Returns the outliers of a load in chronological order. */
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
