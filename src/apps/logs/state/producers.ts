/**
 * Deduplicates appends to one HTTP stream. A producer is a writer that numbers its appends with an epoch (which it
 * raises when it restarts) and a sequence number. The stream remembers each producer's last numbers, and so recognizes
 * a retry.
 */

import { RecentCount } from '../../../base/alarms/recent-count.ts';
import { type Producer, STREAM_STATUS } from '../format/streams.ts';
import { hashOfProducer } from './snapshot/rows.ts';

/** How many producers one stream remembers. */
export const MAX_PRODUCERS = 100_000;
/**
 * When a stream has all its producers, a new producer may evict only a producer that has been idle for this long. Evicting
 * an active producer would be unsafe, because the stream would no longer recognize that producer's retries.
 */
export const MIN_IDLE_MILLIS = 3_600_000;

/** The last append of a producer. */
export interface Progress extends Producer {
  readonly timeMillis: number;
}

/** A STREAM_STATUS, and the number that explains it, such as the expected sequence number. */
export type ProducerRejection = readonly [status: number, detail: number];

export class Producers {
  /** The last append of each producer, by id. The producer that has been idle longest comes first. */
  readonly #progress = new Map<string, Progress>();
  readonly #active = new RecentCount(MIN_IDLE_MILLIS);
  readonly #activeInAllStreams: RecentCount;
  #checksum = 0;

  constructor(activeInAllStreams = new RecentCount(MIN_IDLE_MILLIS)) {
    this.#activeInAllStreams = activeInAllStreams;
  }

  /** The running checksum of all producers, against which a snapshot is checked. */
  get checksum(): number {
    return this.#checksum;
  }

  get size(): number {
    return this.#progress.size;
  }

  /** When the producer that has been idle longest has last appended; Infinity if there is none. */
  get oldestMillis(): number {
    return this.#progress.values().next().value?.timeMillis ?? Number.POSITIVE_INFINITY;
  }

  has(id: string): boolean {
    return this.#progress.has(id);
  }

  /** The number of producers that a new producer could not evict at this time, to within a minute. */
  activeAt(nowMillis: number): number {
    return this.#active.at(nowMillis);
  }

  /** Returns null if this is the producer's next append, and otherwise why the append is rejected. */
  check({ id, epoch, sequence }: Producer, timeMillis: number, limit: number): ProducerRejection | null {
    const known = this.#progress.get(id);
    if (known === undefined) {
      if (sequence !== 0) return [STREAM_STATUS.gap, 0];
      return this.#admits(timeMillis, limit) ? null : [STREAM_STATUS.tooManyProducers, limit];
    }
    if (epoch < known.epoch) return [STREAM_STATUS.staleEpoch, known.epoch];
    if (epoch > known.epoch) return sequence === 0 ? null : [STREAM_STATUS.epochNotBegun, 0];
    if (sequence <= known.sequence) return [STREAM_STATUS.duplicate, known.sequence];
    return sequence === known.sequence + 1 ? null : [STREAM_STATUS.gap, known.sequence + 1];
  }

  /**
   * Records an append that has passed `check`. If the table is full, evicts the producer that has been idle longest.
   * Returns true if the producer is new, or had been idle for long enough to be evicted.
   */
  accept({ id, epoch, sequence }: Producer, timeMillis: number, limit: number): boolean {
    const known = this.#progress.get(id);
    if (known === undefined) {
      if (this.#progress.size >= limit) this.forgetBefore(Number.POSITIVE_INFINITY, 1);
      this.#active.add(timeMillis);
      this.#activeInAllStreams.add(timeMillis);
    } else {
      this.#delete(known);
      this.#active.move(known.timeMillis, timeMillis);
      this.#activeInAllStreams.move(known.timeMillis, timeMillis);
    }
    const progress = { id, epoch, sequence, timeMillis };
    this.#progress.set(id, progress);
    this.#checksum = (this.#checksum + hashOfProducer(progress)) | 0;
    return known === undefined || timeMillis - known.timeMillis >= MIN_IDLE_MILLIS;
  }

  /** Forgets up to `limit` producers whose last append was before `beforeMillis`, the oldest first. */
  forgetBefore(beforeMillis: number, limit = Number.POSITIVE_INFINITY): void {
    let left = limit;
    for (const oldest of this.#progress.values()) {
      if (left-- === 0 || oldest.timeMillis >= beforeMillis) return;
      this.#delete(oldest);
      this.#active.remove(oldest.timeMillis);
      this.#activeInAllStreams.remove(oldest.timeMillis);
    }
  }

  #delete(progress: Progress): void {
    this.#progress.delete(progress.id);
    this.#checksum = (this.#checksum - hashOfProducer(progress)) | 0;
  }

  #admits(timeMillis: number, limit: number): boolean {
    return this.#progress.size < limit || timeMillis - this.oldestMillis >= MIN_IDLE_MILLIS;
  }

  /** Returns the producers as they are now. The producer that has been idle longest comes first. */
  copy(): readonly Progress[] {
    return [...this.#progress.values()];
  }
}
