/**
 * Confidence intervals: says how far figures of one run are to be trusted. A benchmark's seconds are not independent: a
 * flush or a busy neighbour slows several in a row. So whole blocks of seconds are drawn again (a circular block
 * bootstrap), not single ones.
 */
import { countsOf } from '../load/latencies.ts';
import type { Second } from '../load/recorder.ts';

const PERCENTILES = { p50: 50, p90: 90, p99: 99, p999: 99.9 } as const;

/** Writes per second, and latencies in microseconds. */
export type Figures = Readonly<Record<'throughput' | keyof typeof PERCENTILES, number>>;

const FIGURES = ['throughput', 'p50', 'p90', 'p99', 'p999'] as const satisfies readonly (keyof Figures)[];

/** A small random number generator with a fixed seed, so that the same reports always give the same answer. */
function seeded(seed: number): () => number {
  let state = seed;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state / 2 ** 32;
  };
}

/** The seconds of one load, prepared for many draws. */
export class Series {
  readonly #acknowledged: readonly number[];
  /** All latencies that occurred, ascending, and for each second how often each of them did. */
  readonly #micros: Float64Array;
  readonly #locations: readonly (readonly { readonly place: number; readonly count: number }[])[];
  readonly #merged: Float64Array;
  /** Number of seconds that hang together. */
  readonly blockSeconds: number;

  constructor(seconds: readonly Pick<Second, 'acknowledged' | 'p99Micros' | 'histogram'>[]) {
    const counts = seconds.map(({ histogram }) => countsOf(histogram));
    this.#acknowledged = seconds.map(({ acknowledged }) => acknowledged);
    this.#micros = Float64Array.from(new Set(counts.flat().map(({ micros }) => micros))).sort();
    const placeOf = new Map([...this.#micros].map((micros, place) => [micros, place]));
    this.#locations = counts.map((second) =>
      second.map(({ micros, count }) => ({ place: placeOf.get(micros)!, count })),
    );
    this.#merged = new Float64Array(this.#micros.length);
    // In an open loop only the latencies show that something was slow.
    const latencies = seconds.map(({ p99Micros }) => p99Micros);
    this.blockSeconds = Math.max(blockLengthOf(this.#acknowledged), blockLengthOf(latencies));
  }

  get length(): number {
    return this.#acknowledged.length;
  }

  /** The figures of these seconds, each counted as often as it is named. Percentiles are merged, never averaged. */
  figures(seconds: Iterable<number> = this.#acknowledged.keys()): Figures {
    this.#merged.fill(0);
    let calls = 0;
    let acknowledged = 0;
    let length = 0;
    for (const second of seconds) {
      length += 1;
      acknowledged += this.#acknowledged[second]!;
      for (const { place, count } of this.#locations[second]!) {
        this.#merged[place]! += count;
        calls += count;
      }
    }
    const percentile = (percent: number): number => {
      let left = (calls * percent) / 100;
      const place = this.#merged.findIndex((count) => {
        left -= count;
        return count > 0 && left <= 1e-6;
      });
      return this.#micros[place] ?? 0;
    };
    const { p50, p90, p99, p999 } = PERCENTILES;
    return {
      throughput: acknowledged / length,
      p50: percentile(p50),
      p90: percentile(p90),
      p99: percentile(p99),
      p999: percentile(p999),
    };
  }

  /** Draws as many seconds as there are, in blocks that begin at random. */
  draw(random: () => number): Figures {
    const seconds: number[] = [];
    while (seconds.length < this.length) {
      const start = Math.floor(random() * this.length);
      for (let at = 0; at < this.blockSeconds && seconds.length < this.length; at += 1)
        seconds.push((start + at) % this.length);
    }
    return this.figures(seconds);
  }
}

/** Returns for how many seconds a deviation lasts, and at least the square root of their number. */
function blockLengthOf(values: readonly number[]): number {
  const { length } = values;
  const mean = values.reduce((sum, value) => sum + value, 0) / length;
  const covariance = (lag: number): number =>
    values.slice(lag).reduce((sum, value, at) => sum + (value - mean) * (values[at]! - mean), 0);
  let lag = 1;
  while (lag < length / 6 && covariance(lag) > covariance(0) / Math.sqrt(length)) lag += 1;
  return Math.max(1, Math.round(Math.sqrt(length)), 2 * (lag - 1));
}

export interface Change {
  readonly before: number;
  readonly after: number;
  /** `after` / `before`. */
  readonly ratio: number;
  /** The ratio lies between these two with a confidence of 95 %. */
  readonly low: number;
  readonly high: number;
}

const DRAWS = 1000;
const NORMAL_QUANTILE = 1.96;

/** Few blocks vary less than what they were taken from: the widening of Student's t, and of a variance from k values. */
function wideningOf(blocks: readonly number[]): number {
  const freedom = Math.max(
    1,
    blocks.reduce((sum, count) => sum + count - 1, 0),
  );
  const student = NORMAL_QUANTILE + 2.37 / freedom + 2.82 / freedom ** 2;
  const fewest = Math.max(1.5, Math.min(...blocks));
  return (student / NORMAL_QUANTILE) * Math.sqrt(fewest / (fewest - 1));
}

/** Compares every figure of two loads. Both need some seconds. */
export function changesBetween(before: Series, after: Series): Readonly<Record<keyof Figures, Change>> {
  const random = seeded(1);
  const draws = Array.from({ length: DRAWS }, () => [before.draw(random), after.draw(random)] as const);
  const [old, now] = [before.figures(), after.figures()];
  const widening = wideningOf([before.length / before.blockSeconds, after.length / after.blockSeconds]);
  const changes = FIGURES.map((figure) => {
    const ratio = now[figure] / old[figure];
    const ratios = draws.map(([left, right]) => right[figure] / left[figure]).sort((left, right) => left - right);
    const bound = (share: number): number => ratio * (ratios[Math.floor(share * (DRAWS - 1))]! / ratio) ** widening;
    return [figure, { before: old[figure], after: now[figure], ratio, low: bound(0.025), high: bound(0.975) }];
  });
  return Object.fromEntries(changes);
}
