/**
 * Deduplicates appends to one HTTP stream. A producer is a writer that numbers its appends with an epoch (which it
 * raises when it restarts) and a sequence number. The stream remembers each producer's last numbers, and so recognizes
 * a retry.
 */
import type { ByteReader } from '../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../wire/byte-writer.ts';
import { type Producer, STREAM_STATUS, TEXT } from '../format/streams.ts';

const MAX_PRODUCERS = 10_000;
/**
 * When a stream has MAX_PRODUCERS, a new producer may evict only a producer that has been idle for this long. Evicting
 * an active producer would be unsafe, because the stream would no longer recognize that producer's retries.
 */
const MIN_IDLE_MILLIS = 3_600_000;

interface Progress {
  readonly epoch: number;
  readonly sequence: number;
  readonly timeMillis: number;
}

/** A STREAM_STATUS, and the number that explains it, such as the expected sequence number. */
export type ProducerRejection = readonly [status: number, detail: number];

export class Producers {
  /** The last append of each producer, by id. The producer that has been idle longest comes first. */
  readonly #progress = new Map<string, Progress>();

  /** Returns null if this is the producer's next append, and otherwise why the append is rejected. */
  check({ id, epoch, sequence }: Producer, timeMillis: number): ProducerRejection | null {
    const known = this.#progress.get(id);
    if (known === undefined) {
      if (sequence !== 0) return [STREAM_STATUS.gap, 0];
      return this.#admits(timeMillis) ? null : [STREAM_STATUS.tooManyProducers, MAX_PRODUCERS];
    }
    if (epoch < known.epoch) return [STREAM_STATUS.staleEpoch, known.epoch];
    if (epoch > known.epoch) return sequence === 0 ? null : [STREAM_STATUS.epochNotBegun, 0];
    if (sequence <= known.sequence) return [STREAM_STATUS.duplicate, known.sequence];
    return sequence === known.sequence + 1 ? null : [STREAM_STATUS.gap, known.sequence + 1];
  }

  /**
   * Records an append that has passed `check`. If the table is full, evicts the producer that has been idle longest.
   */
  accept({ id, epoch, sequence }: Producer, timeMillis: number): void {
    this.#progress.delete(id);
    if (this.#progress.size === MAX_PRODUCERS) this.#progress.delete(this.#progress.keys().next().value as string);
    this.#progress.set(id, { epoch, sequence, timeMillis });
  }

  #admits(timeMillis: number): boolean {
    if (this.#progress.size < MAX_PRODUCERS) return true;
    return timeMillis - (this.#progress.values().next().value as Progress).timeMillis >= MIN_IDLE_MILLIS;
  }

  write(writer: ByteWriter): void {
    for (const [id, { epoch, sequence, timeMillis }] of this.#progress) {
      writer.ascii(id);
      for (const value of [epoch, sequence, timeMillis]) writer.u64(value);
    }
  }

  /** Reads what `write` wrote, up to the end of `reader`. */
  static read(reader: ByteReader): Producers {
    const producers = new Producers();
    while (!reader.isAtEnd)
      producers.accept({ id: reader.ascii(TEXT), epoch: reader.u64(), sequence: reader.u64() }, reader.u64());
    return producers;
  }
}
