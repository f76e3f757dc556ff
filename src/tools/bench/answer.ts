/** The measurements that a run is made for, each with the range in which random noise may have moved it. */
import { mean } from '../../base/statistics.ts';
import type { Limit } from './limit.ts';
import type { BenchReport } from './report.ts';

export interface Answer {
  /** A label, a colon, and what else must be the same for two runs to be compared. */
  readonly name: string;
  readonly unit: 'writes/s' | 'bytes/s' | 'µs';
  readonly value: number;
  /** Null if it was measured too briefly to tell. */
  readonly range: readonly [low: number, high: number] | null;
  /** The `time` of the step that gave it. */
  readonly time: string;
  /** Null if nothing limits it, or if another answer of that load says what does. */
  readonly limit: Limit | null;
}

/** Student's t for 95 % confidence, by the number of blocks. */
const STUDENT = [0, 0, 12.71, 4.3, 3.18, 2.78, 2.57];
export const MIN_RANGE_SECONDS = 3;

/**
 * The 95 % confidence interval around `value`, from that metric in each second. A flush or a busy neighbour slows several
 * seconds in a row, so what counts as independent is a few long blocks of them (the method of batch means).
 */
export function rangeOf(value: number, seconds: readonly number[]): Answer['range'] {
  const length = Math.min(seconds.length, STUDENT.length - 1);
  const start = (block: number): number => Math.round((block * seconds.length) / length);
  const blocks = Array.from({ length }, (_, block) => mean(seconds.slice(start(block), start(block + 1))));
  const middle = mean(blocks);
  if (length < MIN_RANGE_SECONDS || middle === 0) return null;
  const error = Math.sqrt(mean(blocks.map((block) => (block / middle - 1) ** 2)) / (length - 1));
  const factor = Math.exp(STUDENT[length]! * error);
  return [value / factor, value * factor];
}

/** One measurement of one load. */
export function answerOf(name: string, metric: 'writes/s' | 'bytes/s' | 'p50' | 'p99', step: BenchReport): Answer {
  const { time, load, result, limit } = step;
  const isLatency = metric === 'p50' || metric === 'p99';
  const value = isLatency
    ? result.latencyMicros[metric]
    : result.throughput * (metric === 'bytes/s' ? load.valueBytes : 1);
  const seconds = result.perSecond.map((it) => (isLatency ? it[`${metric}Micros`] : it.acknowledged));
  return { name, unit: isLatency ? 'µs' : metric, value, range: rangeOf(value, seconds), time, limit };
}
