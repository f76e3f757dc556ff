/** Latency histograms with three significant digits, in the format of HdrHistogram, which many tools read. */
import {
  build,
  decodeFromCompressedBase64,
  encodeIntoCompressedBase64,
  type Histogram,
  JsHistogram,
} from 'hdr-histogram-js';

export { decodeFromCompressedBase64, HistogramLogWriter } from 'hdr-histogram-js';

/** Percentiles in microseconds. */
export interface Latencies {
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p999: number;
  readonly p9999: number;
  readonly max: number;
}

/** Longer waits count as ten minutes. */
const HIGHEST_MICROS = 600_000_000;

/** Three significant digits take 11 bits. So each doubling of the latency has 2^10 buckets, as in HdrHistogram. */
const BUCKET_BITS = 10;

function bucketOf(micros: number): number {
  const shift = Math.max(0, 31 - BUCKET_BITS - Math.clz32(micros));
  return (shift << BUCKET_BITS) + (micros >> shift);
}

function lowestMicrosOf(bucket: number): number {
  const shift = Math.max(0, (bucket >> BUCKET_BITS) - 1);
  return (bucket - (shift << BUCKET_BITS)) << shift;
}

export class LatencyHistogram {
  /** Counts that are not in the histogram yet. The library finds a bucket with Math.pow, which is too slow for each call. */
  readonly #recent = new Uint32Array(bucketOf(HIGHEST_MICROS) + 1);
  #hasRecent = false;
  readonly #histogram: Histogram = build({
    bitBucketSize: 32,
    lowestDiscernibleValue: 1,
    highestTrackableValue: HIGHEST_MICROS,
    numberOfSignificantValueDigits: 3,
  });

  record(millis: number): void {
    this.#recent[bucketOf(Math.min(HIGHEST_MICROS, Math.max(1, Math.round(millis * 1000))))]! += 1;
    this.#hasRecent = true;
  }

  get histogram(): Histogram {
    if (!this.#hasRecent) return this.#histogram;
    for (let bucket = 0; bucket < this.#recent.length; bucket += 1) {
      const count = this.#recent[bucket]!;
      if (count > 0) this.#histogram.recordValueWithCount(lowestMicrosOf(bucket), count);
    }
    this.#recent.fill(0);
    this.#hasRecent = false;
    return this.#histogram;
  }

  /** Adds all latencies of another histogram. This is exact, whereas percentiles must never be averaged. */
  add(other: LatencyHistogram): void {
    this.histogram.add(other.histogram);
  }

  reset(): void {
    this.histogram.reset();
  }

  get count(): number {
    return this.histogram.totalCount;
  }

  /** Returns a percentile in microseconds; 0 if nothing was recorded. */
  percentile(percent: number): number {
    return this.count === 0 ? 0 : this.histogram.getValueAtPercentile(percent);
  }

  summary(): Latencies {
    return {
      p50: this.percentile(50),
      p90: this.percentile(90),
      p99: this.percentile(99),
      p999: this.percentile(99.9),
      p9999: this.percentile(99.99),
      max: this.percentile(100),
    };
  }

  /** All counts as text, in HdrHistogram's compressed format V2. */
  encoded(): string {
    return encodeIntoCompressedBase64(this.histogram);
  }
}

/** Returns each recorded latency in microseconds with the number of calls, in ascending order. Throws if it is no histogram. */
export function countsOf(encoded: string): { readonly micros: number; readonly count: number }[] {
  const histogram = decodeFromCompressedBase64(encoded);
  if (!(histogram instanceof JsHistogram)) throw new TypeError('this histogram cannot be read');
  const counts: { micros: number; count: number }[] = [];
  const values = histogram.recordedValuesIterator;
  values.reset();
  while (values.hasNext()) {
    const { valueIteratedTo: micros, countAddedInThisIterationStep: count } = values.next();
    counts.push({ micros, count });
  }
  return counts;
}
