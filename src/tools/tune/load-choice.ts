/** Chooses how many calls to have in flight, and how many commands to put into each. */
import type { Latencies } from '../load/latencies.ts';
import { type Goal, keeps } from './goal.ts';

export interface Load {
  /** Calls in flight. */
  readonly outstanding: number;
  /** Commands per call. */
  readonly batch: number;
}

/** A load, and the medians of what was measured with it. */
export interface Point extends Load {
  /** Commands per second. */
  readonly throughput: number;
  /** Microseconds from call to answer. */
  readonly latencyMicros: Latencies;
}

export interface LoadChoice {
  readonly point: Point;
  /** The point with the most throughput of those that keep the goal. */
  readonly best: Point;
  /** False if no load keeps the goal. The choice is then the load with the lowest latency. */
  readonly isKept: boolean;
}

/** More calls in flight must raise the throughput by more than this part, or they only wait longer. */
export const WORTH = 0.05;

const inFlight = ({ outstanding, batch }: Point): number => outstanding * batch;

const minBy = (points: readonly Point[], metric: (point: Point) => number): Point | undefined =>
  points.toSorted((left, right) => metric(left) - metric(right) || left.batch - right.batch)[0];

/**
 * Returns the load with the fewest commands in flight that reaches 95 % of the best throughput; null without any point.
 * Fewer commands in flight mean less waiting, because latency is the number in flight divided by the throughput.
 */
export function chooseLoad(points: readonly Point[], goal: Goal): LoadChoice | null {
  const kept = points.filter(({ latencyMicros }) => keeps(goal, latencyMicros));
  const best = minBy(kept, ({ throughput }) => -throughput);
  if (best !== undefined) {
    const point = minBy(
      kept.filter(({ throughput }) => throughput >= (1 - WORTH) * best.throughput),
      inFlight,
    );
    return { point: point ?? best, best, isKept: true };
  }
  const point = minBy(points, ({ latencyMicros }) => latencyMicros[goal?.percentile ?? 'p50']);
  return point === undefined ? null : { point, best: point, isKept: false };
}

/** The first measurements of a load may be wrong by this part. */
const FIRST_TOLERANCE = 0.25;

/** The loads that may turn out to be the best when they are measured again. */
export function contendersOf(points: readonly Point[], goal: Goal): readonly Point[] {
  const choice = chooseLoad(points, goal);
  if (choice === null) return [];
  const loose = goal && { ...goal, belowMicros: goal.belowMicros * (1 + FIRST_TOLERANCE) };
  const minThroughput = (1 - FIRST_TOLERANCE) * choice.best.throughput;
  return points.filter(
    (point) => point === choice.point || (keeps(loose, point.latencyMicros) && point.throughput >= minThroughput),
  );
}

export const isSameLoad = (left: Load, right: Load): boolean =>
  left.outstanding === right.outstanding && left.batch === right.batch;

/**
 * Whether a load has more than four times the calls in flight that already give the best throughput with its calls. It only waits
 * longer, and is slow to measure.
 */
export function isFarBeyond({ outstanding, batch }: Load, points: readonly Point[]): boolean {
  const enough = chooseLoad(
    points.filter((point) => point.batch === batch),
    null,
  );
  return enough !== null && outstanding > 4 * enough.point.outstanding;
}

/** The points that no other point beats in both throughput and latency, by rising throughput. */
export function frontierOf(points: readonly Point[], percentile: keyof Latencies): readonly Point[] {
  const frontier: Point[] = [];
  for (const point of points.toSorted((left, right) => right.throughput - left.throughput)) {
    const lowest = frontier.at(-1)?.latencyMicros[percentile] ?? Number.POSITIVE_INFINITY;
    if (point.latencyMicros[percentile] < lowest) frontier.push(point);
  }
  return frontier.reverse();
}
