/** A latency histogram, whose percentiles and buckets can be read at any time. */

/** Each power of two is divided into 16 equal steps, so a percentile is wrong by 6 % at most. */
const STEP_BITS = 4;
const STEPS = 2 ** STEP_BITS;
const MAX_MICROS = 2 ** 31 - 1;
const LENGTH = (31 - STEP_BITS + 1) * STEPS;

/** Place of a duration in the counts. Durations below 16 µs have a place each. */
function placeOf(micros: number): number {
  const power = 31 - Math.clz32(micros);
  return power < STEP_BITS ? micros : (power - STEP_BITS + 1) * STEPS + ((micros >> (power - STEP_BITS)) & (STEPS - 1));
}

/** The smallest duration that is counted at `place`. */
function startOf(place: number): number {
  if (place < STEPS) return place;
  const power = Math.floor(place / STEPS) - 1;
  return (STEPS + (place % STEPS)) * 2 ** power;
}

const middleOf = (place: number): number => Math.floor((startOf(place) + startOf(place + 1)) / 2);

export class Durations {
  #counts = new Float64Array(LENGTH);
  #count = 0;
  #sumMicros = 0;
  #maxMicros = 0;

  /** Count a duration. Negative ones count as 0, those above 35 minutes as 35 minutes. */
  record(micros: number): void {
    const whole = Math.min(MAX_MICROS, Math.max(0, Math.round(micros)));
    this.#counts[placeOf(whole)]! += 1;
    this.#count += 1;
    this.#sumMicros += whole;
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
    for (let place = placeOf(micros) - 1; place >= 0; place -= 1) sum += this.#counts[place]!;
    return sum;
  }

  /** The duration that `percent` of all durations do not exceed, in microseconds; 0 if there are none. */
  percentile(percent: number): number {
    let left = Math.max(1, (this.#count * percent) / 100);
    for (let place = 0; place < LENGTH; place += 1) {
      left -= this.#counts[place]!;
      if (left <= 0) return Math.min(this.#maxMicros, middleOf(place));
    }
    return 0;
  }

  /** The durations that were counted after `earlier`, which is a copy of these ones. */
  since(earlier: Durations): Durations {
    const recent = new Durations();
    for (let place = 0; place < LENGTH; place += 1) {
      const count = this.#counts[place]! - earlier.#counts[place]!;
      recent.#counts[place] = count;
      if (count > 0) recent.#maxMicros = Math.min(this.#maxMicros, startOf(place + 1) - 1);
    }
    recent.#count = this.#count - earlier.#count;
    recent.#sumMicros = this.#sumMicros - earlier.#sumMicros;
    return recent;
  }

  /** How many durations there are of about each length in microseconds, for a reader in another process. */
  histogram(): Record<number, number> {
    const counts: Record<number, number> = {};
    for (let place = 0; place < LENGTH; place += 1)
      if (this.#counts[place]! > 0) counts[middleOf(place)] = this.#counts[place]!;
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
