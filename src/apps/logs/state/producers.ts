/** What one stream remembers of its idempotent producers, so that it stores a repeated append once. */
import type { ByteReader } from '../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../wire/byte-writer.ts';
import { type Producer, STREAM_STATUS, TEXT } from '../format/streams.ts';

const MAX_PRODUCERS = 10_000;
/** Only a producer that was silent for so long is forgotten for a new one: its repeat would be stored again. */
const MIN_IDLE_MILLIS = 3_600_000;

interface Progress {
  readonly epoch: number;
  readonly sequence: number;
  readonly timeMillis: number;
}

/** A status, and the number that goes with it. */
export type ProducerRejection = readonly [status: number, detail: number];

export class Producers {
  /** The one that has been silent for longest comes first. */
  readonly #progress = new Map<string, Progress>();

  /** Null if this is the producer's next append. */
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

  /** Reads to the end. */
  static read(reader: ByteReader): Producers {
    const producers = new Producers();
    while (!reader.isAtEnd)
      producers.accept({ id: reader.ascii(TEXT), epoch: reader.u64(), sequence: reader.u64() }, reader.u64());
    return producers;
  }
}
