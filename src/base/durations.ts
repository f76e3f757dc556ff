/** A latency histogram, whose percentiles and buckets can be read at any time. */

/** Each range from 2^n to 2^(n+1) µs is divided into 16 equal buckets, so a percentile is off by at most 6 %. */
const STEP_BITS = 4;
const STEPS = 2 ** STEP_BITS;
const MAX_MICROS = 2 ** 31 - 1;
const LENGTH = (31 - STEP_BITS + 1) * STEPS;

/** Returns the number of the bucket that counts this duration. Below 16 µs, each microsecond has its own bucket. */
function bucketOf(micros: number): number {
  const power = 31 - Math.clz32(micros);
  return power < STEP_BITS ? micros : (power - STEP_BITS + 1) * STEPS + ((micros >> (power - STEP_BITS)) & (STEPS - 1));
}

/** Returns the smallest duration, in microseconds, that this bucket counts. */
function startOf(bucket: number): number {
  if (bucket < STEPS) return bucket;
  const power = Math.floor(bucket / STEPS) - 1;
  return (STEPS + (bucket % STEPS)) * 2 ** power;
}

const middleOf = (bucket: number): number => Math.floor((startOf(bucket) + startOf(bucket + 1)) / 2);

export class Durations {
  #counts = new Float64Array(LENGTH);
  #count = 0;
  #sumMicros = 0;
  #maxMicros = 0;

  /**
   * Counts a duration `times` times. A negative duration counts as 0, and a duration above 35 minutes counts as 35
   * minutes.
   */
  record(micros: number, times = 1): void {
    const whole = Math.min(MAX_MICROS, Math.max(0, Math.round(micros)));
    this.#counts[bucketOf(whole)]! += times;
    this.#count += times;
    this.#sumMicros += whole * times;
    if (whole > this.#maxMicros) this.#maxMicros = whole;
  }

  get count(): number {
    return this.#count;
  }

  get sumMicros(): number {
    return this.#sumMicros;
  }

  get maxMicros(): number {
    return this.#maxMicros;
  }

  /** Number of durations below `micros`, which must be a power of two. */
  below(micros: number): number {
    let sum = 0;
    for (let bucket = bucketOf(micros) - 1; bucket >= 0; bucket -= 1) sum += this.#counts[bucket]!;
    return sum;
  }

  /** Returns the given percentile (0 to 100) of the durations, in microseconds. Returns 0 if nothing was recorded. */
  percentile(percent: number): number {
    let left = Math.max(1, (this.#count * percent) / 100);
    for (let bucket = 0; bucket < LENGTH; bucket += 1) {
      left -= this.#counts[bucket]!;
      if (left <= 0) return Math.min(this.#maxMicros, middleOf(bucket));
    }
    return 0;
  }

  /** Returns a histogram of the durations that were recorded since `earlier` was made with `copy()`. */
  since(earlier: Durations): Durations {
    const recent = new Durations();
    for (let bucket = 0; bucket < LENGTH; bucket += 1) {
      const count = this.#counts[bucket]! - earlier.#counts[bucket]!;
      recent.#counts[bucket] = count;
      if (count > 0) recent.#maxMicros = Math.min(this.#maxMicros, startOf(bucket + 1) - 1);
    }
    recent.#count = this.#count - earlier.#count;
    recent.#sumMicros = this.#sumMicros - earlier.#sumMicros;
    return recent;
  }

  /** Returns the non-empty buckets as plain data: each key is a bucket's midpoint in microseconds, with its count. */
  histogram(): Record<number, number> {
    const counts: Record<number, number> = {};
    for (let bucket = 0; bucket < LENGTH; bucket += 1)
      if (this.#counts[bucket]! > 0) counts[middleOf(bucket)] = this.#counts[bucket]!;
    return counts;
  }

  copy(): Durations {
    return this.since(new Durations());
  }

  reset(): void {
    this.#counts.fill(0);
    this.#count = 0;
    this.#sumMicros = 0;
    this.#maxMicros = 0;
  }
}
