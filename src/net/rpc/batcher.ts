/**
 * Batching on the caller's side: items that are submitted in one tick of the event loop, with equal options, are sent
 * together. An item can be a command, a read, or one operation of an application such as the named logs. All of them go
 * through this class, so that only this file decides when a batch ends. No timer is involved, so
 * batching adds no waiting time.
 */
import { systemClock } from '../../base/clock.ts';
import { assert } from '../../core/assert.ts';
import type { ProposeOptions } from './call-options.ts';

/** How a `Batcher` creates and sends batches, and how large they may be. */
export interface BatcherOptions<Batch> {
  /** Returns the maximum size of a batch in bytes. A larger item gets a batch of its own. */
  maxBytes(): number;
  /**
   * The most items in a batch.
   * @defaultValue no limit
   */
  readonly maxItems?: number;
  /** Returns an empty batch. `expectedBytes` is an estimate of its final size, based on the previous batch. */
  create(expectedBytes: number): Batch;
  /** Sends a batch, with the options that its items share. Called once for each batch, in order. Must not throw. */
  send(batch: Batch, options: ProposeOptions): void;
}

/**
 * Collects items into batches, in order. A batch is sent when the current tick ends, or earlier if the next item does
 * not fit or has different options.
 */
export class Batcher<Batch extends object> {
  readonly #owner: BatcherOptions<Batch>;
  readonly #maxItems: number;
  #batch: Batch | null = null;
  /** The options of the open batch. They are copied, because the caller may change its own object. */
  #options: ProposeOptions = {};
  #bytes = 0;
  #items = 0;
  #isScheduled = false;

  /** Creates a batcher. It holds no resources, so it need not be closed. */
  constructor(options: BatcherOptions<Batch>) {
    this.#owner = options;
    this.#maxItems = options.maxItems ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the batch to which an item of `bytes` bytes belongs. The caller must add the item to it immediately. */
  batchFor(bytes: number, options: ProposeOptions): Batch {
    // This is a loop, because `send` may itself add items and so open another batch.
    while (this.#batch !== null && !this.#fits(bytes, options)) this.flush();
    this.#batch ??= this.#begin(bytes, options);
    this.#bytes += bytes;
    this.#items++;
    assert(this.#isScheduled, 'an open batch is scheduled to be sent when the tick ends');
    return this.#batch;
  }

  /** True if `batchFor` would return `batch` for such an item, because the batch is still open and has room. */
  takes(batch: Batch, bytes: number, options: ProposeOptions): boolean {
    return this.#batch === batch && this.#fits(bytes, options);
  }

  /** Sends the open batch now, if there is one. */
  flush(): void {
    const batch = this.#batch;
    if (batch === null) return;
    assert(this.#items > 0, 'a batch is never sent empty');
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
