/**
 * Latency histograms with three significant digits. HdrHistogram's library does the counting and the encoding, so the
 * many tools that read its format can read our reports.
 */
import { build, decodeFromCompressedBase64, encodeIntoCompressedBase64, JsHistogram } from 'hdr-histogram-js';

/** Percentiles in microseconds. */
export interface Latencies {
  /** The number of samples behind the percentiles. Each call is one sample. */
  readonly count: number;
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p999: number;
  readonly p9999: number;
  readonly max: number;
}

export type Percentile = Exclude<keyof Latencies, 'count'>;

/** A coarse histogram distinguishes this many latencies between a value and its double. They are 9 % apart. */
const COARSE_STEPS = 8;

/** The highest latency that a histogram can hold: ten minutes. Longer latencies are recorded as this value. */
const HIGHEST_MICROS = 600_000_000;
const SIGNIFICANT_DIGITS = 3;
/** Counts have 64 bits, because a long run can put more than 2^32 calls into one bucket. */
const BITS_PER_COUNT = 64;

export class LatencyHistogram {
  readonly #micros = build({
    bitBucketSize: BITS_PER_COUNT,
    autoResize: false,
    highestTrackableValue: HIGHEST_MICROS,
    numberOfSignificantValueDigits: SIGNIFICANT_DIGITS,
  });

  record(millis: number, count = 1): void {
    const micros = Math.min(HIGHEST_MICROS, Math.max(1, Math.round(millis * 1000)));
    this.#micros.recordValueWithCount(micros, count);
  }

  /** Adds all latencies of another histogram. Merging histograms is exact, unlike averaging their percentiles. */
  add(other: LatencyHistogram): void {
    this.#micros.add(other.#micros);
  }

  reset(): void {
    this.#micros.reset();
  }

  get count(): number {
    return this.#micros.totalCount;
  }

  /** Returns a percentile in microseconds; 0 if nothing was recorded. */
  percentile(percent: number): number {
    return this.#micros.getValueAtPercentile(percent);
  }

  summary(): Latencies {
    return {
      count: this.count,
      p50: this.percentile(50),
      p90: this.percentile(90),
      p99: this.percentile(99),
      p999: this.percentile(99.9),
      p9999: this.percentile(99.99),
      max: this.percentile(100),
    };
  }

  /** Returns a copy whose encoding is small. Latencies are rounded up by at most 10 %, but never above the maximum. */
  coarse(): LatencyHistogram {
    const copy = new LatencyHistogram();
    const max = this.percentile(100);
    for (const { micros, count } of bucketsOf(this.#micros as JsHistogram)) {
      const rounded = 2 ** (Math.ceil(Math.log2(micros) * COARSE_STEPS) / COARSE_STEPS);
      copy.record(Math.min(max, Math.max(micros, Math.floor(rounded))) / 1000, count);
    }
    return copy;
  }

  /** Returns the histogram as base64 text, in HdrHistogram's compressed format V2. */
  encoded(): string {
    return encodeIntoCompressedBase64(this.#micros);
  }
}

/**
 * Decodes the result of `LatencyHistogram.encoded`. Returns each recorded latency in microseconds with its number of
 * calls, in ascending order of latency. Throws if the text is not such a histogram.
 */
export function countsOf(encoded: string): { readonly micros: number; readonly count: number }[] {
  const histogram = decodeFromCompressedBase64(encoded, BITS_PER_COUNT);
  if (!(histogram instanceof JsHistogram) || histogram.numberOfSignificantValueDigits !== SIGNIFICANT_DIGITS)
    throw new TypeError(`the text must be a histogram with ${SIGNIFICANT_DIGITS} significant digits`);
  return bucketsOf(histogram);
}

function bucketsOf(histogram: JsHistogram): ReturnType<typeof countsOf> {
  const counts = [];
  for (let bucket = 0; bucket < histogram.countsArrayLength; bucket += 1) {
    const count = histogram.getCountAtIndex(bucket);
    if (count > 0) counts.push({ micros: histogram.highestEquivalentValue(histogram.valueFromIndex(bucket)), count });
  }
  return counts;
}
