/** Keeps the rate and the latency of a load over time. Memory does not grow, because a longer run gets wider points. */
import { sum } from '../../base/statistics.ts';
import { dropIn } from '../bench/plans/sustain.ts';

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

export class Series {
  readonly points: Point[] = [];
  #widthSeconds = 1;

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
