/** Measures how long each scribe takes to report a leader's batch as durable: its disk, its processor and the network. */
import { Durations } from '../../base/durations.ts';
import { MAX_SCRIBES } from '../../core/limits.ts';
import type { PeerKey } from '../../core/messages.ts';
import type { Index } from '../../core/types.ts';

/** Of a scribe that is further behind, the delay is at least that of the oldest batch here. */
const KEPT_BATCHES = 256;
const KEPT_SAMPLES = 120;

interface Scribe {
  readonly delays: Durations;
  durable: Index;
  medians: number[];
}

export class ScribeDelays {
  /** The newest batches of this leader, the oldest first. */
  #sent: { readonly last: Index; readonly at: number }[] = [];
  readonly #scribes = new Map<PeerKey, Scribe>();

  sent(last: Index, at: number): void {
    this.#sent.push({ last, at });
    if (this.#sent.length >= 2 * KEPT_BATCHES) this.#sent = this.#sent.slice(-KEPT_BATCHES);
  }

  /** A scribe has reported that its log is durable up to `durable`. */
  heard(key: PeerKey, durable: Index, now: number): void {
    const scribe = this.#scribes.get(key) ?? this.#add(key);
    if (durable <= scribe.durable) return;
    scribe.durable = durable;
    let at = this.#sent.length - 1;
    while (at > 0 && this.#sent[at]!.last > durable) at -= 1;
    if (at >= 0) scribe.delays.record((now - this.#sent[at]!.at) * 1000);
  }

  /** The worker leads no more, or anew: its batches may get other places in the log. */
  forget(): void {
    this.#sent = [];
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
