/**
 * Chooses the best load from the measurements of `scriptorium tune`. A load is a number of calls in flight and a number
 * of commands per call. The goal is the user's latency limit. `keeps`, `kept` and `isKept` refer to meeting that goal.
 */
import type { Latencies, Percentile } from '../load/latencies.ts';
import { type Goal, keeps, percentileOf } from './goal.ts';

export interface Load {
  /** Calls in flight. */
  readonly queueDepth: number;
  /** Commands per call. */
  readonly batch: number;
}

/** A load, and what was measured with it. */
export interface Point extends Load {
  /** Commands per second, as the median of all windows. */
  readonly throughput: number;
  /** Microseconds from call to answer, over the calls of all windows. */
  readonly latencyMicros: Latencies;
  /** The latencies of the one window with the lowest p99. */
  readonly calmestMicros: Latencies;
}

export interface LoadChoice {
  /** The recommended load. */
  readonly point: Point;
  /** The load with the highest throughput among those that meet the goal. */
  readonly best: Point;
  /** False if no load meets the goal. `point` and `best` are then both the load with the lowest latency. */
  readonly isKept: boolean;
}

/** More calls in flight, or a change of settings, is recommended only if throughput rises by more than this share. */
export const WORTH = 0.05;

const inFlight = ({ queueDepth, batch }: Point): number => queueDepth * batch;

const minBy = (points: readonly Point[], metric: (point: Point) => number): Point | undefined =>
  points.toSorted((left, right) => metric(left) - metric(right) || left.batch - right.batch)[0];

/**
 * Chooses the load to recommend. The candidates are the loads that meet the goal and reach 95 % of the best throughput.
 * The candidate with the fewest commands in flight wins, because it has about the lowest latency: by Little's law,
 * latency = commands in flight / throughput, and all candidates have about the same throughput.
 * Returns null if `points` is empty.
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
  const point = minBy(points, ({ latencyMicros }) => latencyMicros[percentileOf(goal)]);
  return point === undefined ? null : { point, best: point, isKept: false };
}

/** The first, short measurements of a load may be off by this share. */
const FIRST_TOLERANCE = 0.25;

/**
 * Returns the loads that are close enough to the best that they might win when measured again. One stall spoils the
 * percentiles of a few short windows, so a load qualifies by the latencies of its calmest window.
 */
export function contendersOf(points: readonly Point[], goal: Goal): readonly Point[] {
  const choice = chooseLoad(points, goal);
  if (choice === null) return [];
  const loose = goal && { ...goal, belowMicros: goal.belowMicros * (1 + FIRST_TOLERANCE) };
  const minThroughput = (1 - FIRST_TOLERANCE) * choice.best.throughput;
  return points.filter(
    (point) => point === choice.point || (keeps(loose, point.calmestMicros) && point.throughput >= minThroughput),
  );
}

export const isSameLoad = (left: Load, right: Load): boolean =>
  left.queueDepth === right.queueDepth && left.batch === right.batch;

/**
 * Returns whether a load has far too many calls in flight: over four times the number that was enough for the best
 * throughput at the same batch size. Such a load is not worth measuring: the extra calls only wait in a queue, and the
 * measurement takes a long time.
 */
export function isFarBeyond({ queueDepth, batch }: Load, points: readonly Point[]): boolean {
  const enough = chooseLoad(
    points.filter((point) => point.batch === batch),
    null,
  );
  return enough !== null && queueDepth > 4 * enough.point.queueDepth;
}

/** Returns the points that no other point beats in both throughput and latency, in order of rising throughput. */
export function frontierOf(points: readonly Point[], percentile: Percentile): readonly Point[] {
  const frontier: Point[] = [];
  for (const point of points.toSorted((left, right) => right.throughput - left.throughput)) {
    const lowest = frontier.at(-1)?.latencyMicros[percentile] ?? Number.POSITIVE_INFINITY;
    if (point.latencyMicros[percentile] < lowest) frontier.push(point);
  }
  return frontier.reverse();
}
