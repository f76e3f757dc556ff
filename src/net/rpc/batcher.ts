/**
 * Batching on the caller's side: what is asked for in one tick with equal options is sent together. This is the only place that
 * decides when a batch ends, whether it holds an application's operations, commands, calls or reads (decision 0058).
 */
import { systemClock } from '../../base/clock.ts';
import type { ProposeOptions } from './call-options.ts';

/** What a `Batcher` fills, and how far. */
export interface BatcherOptions<Batch> {
  /** The most bytes in a batch. A larger item gets a batch of its own. */
  maxBytes(): number;
  /**
   * The most items in a batch.
   * @defaultValue no limit
   */
  readonly maxItems?: number;
  /** Returns an empty batch. `expectedBytes` is a guess of its size, from the batch before. */
  create(expectedBytes: number): Batch;
  /** Gets each batch once, in order, with the options that its items share. It must not throw. */
  send(batch: Batch, options: ProposeOptions): void;
}

/** Collects items into batches, in order. A batch is sent when the tick ends, or the next item does not fit or has other options. */
export class Batcher<Batch extends object> {
  readonly #owner: BatcherOptions<Batch>;
  readonly #maxItems: number;
  #batch: Batch | null = null;
  /** A copy: the caller may change its own object. */
  #options: ProposeOptions = {};
  #bytes = 0;
  #items = 0;
  #isScheduled = false;

  /** Starts with no batch. There is nothing to close. */
  constructor(options: BatcherOptions<Batch>) {
    this.#owner = options;
    this.#maxItems = options.maxItems ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the batch for an item of so many bytes. Add the item to it at once. */
  batchFor(bytes: number, options: ProposeOptions): Batch {
    // A loop, because `send` may add items itself.
    while (this.#batch !== null && !this.#fits(bytes, options)) this.flush();
    this.#batch ??= this.#begin(bytes, options);
    this.#bytes += bytes;
    this.#items++;
    return this.#batch;
  }

  /** Sends the open batch now, if there is one. */
  flush(): void {
    const batch = this.#batch;
    if (batch === null) return;
    this.#batch = null;
    this.#owner.send(batch, this.#options);
  }

  #fits(bytes: number, { deadlineMillis, signal, evenIfFull }: ProposeOptions): boolean {
    const own = this.#options;
    const isAlike = deadlineMillis === own.deadlineMillis && signal === own.signal && evenIfFull === own.evenIfFull;
    return isAlike && this.#items < this.#maxItems && this.#bytes + bytes <= this.#owner.maxBytes();
  }

  #begin(bytes: number, { deadlineMillis, signal, evenIfFull }: ProposeOptions): Batch {
    const batch = this.#owner.create(Math.max(bytes, this.#bytes));
    this.#options = { deadlineMillis, signal, evenIfFull } as ProposeOptions;
    this.#bytes = 0;
    this.#items = 0;
    if (!this.#isScheduled) systemClock.afterThis(this.#tickEnded);
    this.#isScheduled = true;
    return batch;
  }

  readonly #tickEnded = (): void => {
    this.#isScheduled = false;
    this.flush();
  };
}
