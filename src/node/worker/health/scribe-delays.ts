/** Measures how long each scribe takes to report a leader's batch as durable: its disk, its processor and the network. */
import { Durations } from '../../../base/durations.ts';
import { MAX_SCRIBES } from '../../../core/limits.ts';
import type { PeerKey } from '../../../core/messages.ts';
import type { Index } from '../../../core/types.ts';

/** Of a scribe that is further behind, the delay is at least that of the oldest batch here. */
const KEPT_BATCHES = 256;
const KEPT_SAMPLES = 120;

interface Scribe {
  readonly delays: Durations;
  durable: Index;
  medians: number[];
}

export class ScribeDelays {
  /** Rings with the last index and the time of this leader's newest batches. `#count` batches were put into them. */
  readonly #lasts = new Float64Array(KEPT_BATCHES);
  readonly #times = new Float64Array(KEPT_BATCHES);
  #count = 0;
  readonly #scribes = new Map<PeerKey, Scribe>();

  sent(last: Index, at: number): void {
    this.#lasts[this.#count % KEPT_BATCHES] = last;
    this.#times[this.#count++ % KEPT_BATCHES] = at;
  }

  /** A scribe has reported that its log is durable up to `durable`. */
  heard(key: PeerKey, durable: Index, now: number): void {
    const scribe = this.#scribes.get(key) ?? this.#add(key);
    if (durable <= scribe.durable) return;
    scribe.durable = durable;
    const oldest = Math.max(0, this.#count - KEPT_BATCHES);
    let at = this.#count - 1;
    while (at > oldest && this.#lasts[at % KEPT_BATCHES]! > durable) at -= 1;
    if (at >= 0) scribe.delays.record((now - this.#times[at % KEPT_BATCHES]!) * 1000);
  }

  /** The worker leads no more, or anew: its batches may get other places in the log. */
  forget(): void {
    this.#count = 0;
    for (const scribe of this.#scribes.values()) scribe.durable = 0;
  }

  /** Ends an interval. */
  sample(): void {
    for (const [key, scribe] of this.#scribes) {
      scribe.medians = [...scribe.medians, scribe.delays.percentile(50)].slice(-KEPT_SAMPLES);
      scribe.delays.reset();
      if (scribe.medians.every((median) => median === 0)) this.#scribes.delete(key);
    }
  }

  /** The median delay of each interval in microseconds, the oldest first; 0 without any. */
  mediansOf(key: PeerKey): readonly number[] {
    return this.#scribes.get(key)?.medians ?? [];
  }

  #add(key: PeerKey): Scribe {
    const scribe: Scribe = { delays: new Durations(), durable: 0, medians: [] };
    if (this.#scribes.size < 2 * MAX_SCRIBES) this.#scribes.set(key, scribe);
    return scribe;
  }
}
