/**
 * Measures the candidates of `scriptorium tune`. Each candidate is measured in many short periods, called windows. The
 * candidates take turns in rounds of one window each, so that a disturbance affects all of them alike.
 */
import { median } from '../../base/statistics.ts';
import { failedCalls } from '../bench/report.ts';
import { countsOf, LatencyHistogram } from '../load/latencies.ts';
import type { Recorded } from '../load/recorder.ts';
import type { Load, Point } from './load-choice.ts';

/** One thing that is measured: a load, perhaps at a fixed rate of arrivals, and perhaps with another setting. */
export interface Candidate extends Load {
  /** Entries per second. Null if each caller makes its next call as soon as it has an answer. */
  readonly rate: number | null;
  /** The option `blocksInFlight` of the journal. Null stands for its default. */
  readonly blocksInFlight: number | null;
}

/** The trial of one candidate, which collects its windows. */
export class Trial {
  readonly candidate: Candidate;
  readonly windows: Pick<Point, 'throughput' | 'latencyMicros'>[] = [];
  /** The result so far. Null until a window has had answers and no failure. */
  point: Point | null = null;
  failedCalls = 0;
  /** The calls of all windows. A median of the windows' percentiles would hide a stall that hits only some windows. */
  readonly #latencies = new LatencyHistogram();

  constructor(candidate: Load & Partial<Candidate>) {
    const { queueDepth, batch, rate = null, blocksInFlight = null } = candidate;
    this.candidate = { queueDepth, batch, rate, blocksInFlight };
  }

  /** The throughput of each window, in order. A window with a failed call counts as 0. */
  get throughputs(): number[] {
    return this.windows.map(({ throughput }) => throughput);
  }

  add(recorded: Recorded): void {
    const { latencyMicros, histogram } = recorded;
    const isGood = failedCalls(recorded) === 0 && recorded.throughput > 0;
    this.failedCalls += failedCalls(recorded);
    this.windows.push({ throughput: isGood ? recorded.throughput : 0, latencyMicros });
    for (const { micros, count } of countsOf(histogram)) this.#latencies.record(micros / 1000, count);
    const throughput = median(this.throughputs.filter((it) => it > 0));
    if (throughput === null) return;
    const calmest = this.point?.calmestMicros ?? latencyMicros;
    const calmestMicros = isGood && latencyMicros.p99 < calmest.p99 ? latencyMicros : calmest;
    const { queueDepth, batch } = this.candidate;
    this.point = { queueDepth, batch, throughput, latencyMicros: this.#latencies.summary(), calmestMicros };
  }
}

export const pointsOf = (all: readonly Trial[]): readonly Point[] => all.flatMap(({ point }) => point ?? []);
