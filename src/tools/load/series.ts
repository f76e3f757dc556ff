/**
 * The rate and the latency of a load over time, for `bench`, `stress` and the burn-in. A `Recorder` measures them. This
 * file keeps them in bounded memory, and finds a lasting drop in the rate. series-charts.ts draws them.
 */
import { mean, median, sum } from '../../base/statistics.ts';
import type { Second } from './recorder.ts';

const MAX_POINTS = 2000;
/** A point is complete at this share of its width, because timers do not fire exactly once a second. */
const COMPLETE = 0.9;

export interface Point {
  readonly seconds: number;
  readonly records: number;
  /** Each latency is that of the worst second within the point, so that merging hides no stall. */
  readonly p50Micros: number;
  readonly p99Micros: number;
  readonly maxMicros: number;
}

const merged = (first: Point, second: Point): Point => ({
  seconds: first.seconds + second.seconds,
  records: first.records + second.records,
  p50Micros: Math.max(first.p50Micros, second.p50Micros),
  p99Micros: Math.max(first.p99Micros, second.p99Micros),
  maxMicros: Math.max(first.maxMicros, second.maxMicros),
});

/** Converts the results of a `Recorder`. */
export const pointsOf = (seconds: readonly Second[]): Point[] =>
  seconds.map(({ acknowledged, p50Micros, p99Micros, maxMicros }) => ({
    seconds: 1,
    records: acknowledged,
    p50Micros,
    p99Micros,
    maxMicros,
  }));

/** A list of points whose memory does not grow, because a longer run gets wider points. */
export class Series {
  readonly points: Point[] = [];
  #widthSeconds = 1;

  constructor(points: readonly Point[] = []) {
    for (const point of points) this.add(point);
  }

  add(point: Point): void {
    const { points } = this;
    const isOpen = points.length > 0 && points.at(-1)!.seconds < COMPLETE * this.#widthSeconds;
    points.push(isOpen ? merged(points.pop()!, point) : point);
    if (points.length <= MAX_POINTS) return;
    this.#widthSeconds *= 2;
    for (const narrow of points.splice(0)) this.add(narrow);
  }
}

export const secondsOf = (points: readonly Point[]): number => sum(points.map(({ seconds }) => seconds));
export const recordsOf = (points: readonly Point[]): number => sum(points.map(({ records }) => records));
/** Returns the records per second, or 0 without points. */
export const rateOf = (points: readonly Point[]): number => recordsOf(points) / (secondsOf(points) || 1);

/** Throughput counts as dropped below this share of its earlier level. Smaller changes are normal on a shared host. */
const DROP = 0.7;
/** A drop must last at least `seconds`, and at least `share` of the run. A snapshot or a stall causes shorter dips. */
const SHORTEST = { seconds: 3, share: 0.05 };

/**
 * Finds a lasting drop in throughput. Returns the time of the drop, in seconds since the start, or null if there is
 * none. The time is found by a least-squares fit of a step function with two levels.
 * @param values - The throughput in each second of the run.
 */
export function dropIn(values: readonly number[]): number | null {
  const { length } = values;
  const overall = mean(values);
  const latest = length - Math.max(SHORTEST.seconds, SHORTEST.share * length);
  let best = { at: 0, fit: 0 };
  for (let at = 1, excess = 0; at <= latest; at += 1) {
    excess += values[at - 1]! - overall;
    const fit = excess / Math.sqrt(at * (length - at));
    if (at >= SHORTEST.seconds && fit > best.fit) best = { at, fit };
  }
  const bound = DROP * (median(values.slice(0, best.at)) ?? 0);
  const after = values.slice(best.at);
  // Measure the time after the drop by its mean, not its median, because a throttled disk may still let bursts through.
  // The mean of the last quarter of that time must be low too. Otherwise the drop was only a temporary dip.
  return [after, after.slice(-Math.ceil(after.length / 4))].every((part) => mean(part) < bound) ? best.at : null;
}

/** A lasting fall of the rate, after `seconds` of writing and `records` records. Rates are in records per second. */
export type Drop = Readonly<Record<'seconds' | 'records' | 'rateBefore' | 'rateAfter', number>>;

function dropOf(points: readonly Point[]): Drop[] {
  const at = dropIn(points.map((point) => rateOf([point])));
  if (at === null) return [];
  const before = points.slice(0, at);
  const rateAfter = rateOf(points.slice(at));
  return [{ seconds: secondsOf(before), records: recordsOf(before), rateBefore: rateOf(before), rateAfter }];
}

/**
 * Finds up to two drops. The first pass is searched on its own, because a cache that lasts for seconds cannot be seen in
 * the wide points of a long run. A drop of the whole run is added unless it is the same drop.
 */
export function dropsOf(firstPass: readonly Point[], whole: readonly Point[]): Drop[] {
  const early = dropOf(firstPass);
  const isNew = ({ seconds, rateAfter }: Drop): boolean =>
    early.every((drop) => seconds > secondsOf(firstPass) && rateAfter < drop.rateAfter);
  return [...early, ...dropOf(whole).filter(isNew)];
}
