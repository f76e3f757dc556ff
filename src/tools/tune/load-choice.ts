/**
 * Chooses the best load from the measurements of `scriptorium tune`. A load is a number of calls in flight and a number
 * of commands per call. The goal is the user's latency limit. `keeps` and `kept` refer to meeting that goal.
 */
import type { Latencies } from '../load/latencies.ts';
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

/** Throughputs that differ by less than this share cannot be told apart. */
export const WORTH = 0.1;
/** A load is chosen only if its latency stays below this share of the goal, because a longer run meets longer pauses. */
const MARGIN = 0.7;

/** Returns the stricter goal that a choice must meet. */
export const withMargin = (goal: Goal): Goal => goal && { ...goal, belowMicros: MARGIN * goal.belowMicros };

const highestOf = (points: readonly Point[]): number => Math.max(...points.map(({ throughput }) => throughput));

/**
 * Chooses the load to recommend. The candidates meet the goal with a margin, and are as fast as the fastest such load. The
 * simplest candidate wins: the one with the smallest batch, and then with the fewest calls in flight. If there is no
 * candidate, the load with the lowest latency wins. Returns undefined if `points` is empty.
 */
export function chooseLoad(points: readonly Point[], goal: Goal): Point | undefined {
  const kept = points.filter(({ latencyMicros }) => keeps(withMargin(goal), latencyMicros));
  const latencyOf = ({ latencyMicros }: Point): number => latencyMicros[percentileOf(goal)];
  if (kept.length === 0) return points.toSorted((left, right) => latencyOf(left) - latencyOf(right))[0];
  return kept
    .filter(({ throughput }) => throughput >= (1 - WORTH) * highestOf(kept))
    .sort((left, right) => left.batch - right.batch || left.queueDepth - right.queueDepth)[0];
}

/** The first, short measurements of a load may be off by this share. */
const FIRST_TOLERANCE = 0.25;

/**
 * Returns the loads that are close enough to the best that they might win when measured again. One stall spoils the
 * percentiles of a few short windows, so a load qualifies by the latencies of its calmest window.
 */
export function contendersOf(points: readonly Point[], goal: Goal): readonly Point[] {
  const chosen = chooseLoad(points, goal);
  if (chosen === undefined) return [];
  const minThroughput = (1 - FIRST_TOLERANCE) * chosen.throughput;
  return points.filter(
    (point) => point === chosen || (keeps(goal, point.calmestMicros) && point.throughput >= minThroughput),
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
  return enough !== undefined && queueDepth > 4 * enough.queueDepth;
}
