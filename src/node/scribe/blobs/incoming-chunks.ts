/**
 * Keeps the chunks of a snapshot that a worker is uploading over one link (net/rpc/chunk-writer.ts). No stored snapshot
 * names the new chunks yet, and the snapshot that names the reused chunks may be dropped at any moment. So both kinds
 * are pinned until the new snapshot is stored, or its upload is abandoned.
 */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { ObjectStore } from '../../../storage/blobs/object-store.ts';
import type { Pieces } from '../../../wire/blob.ts';
import { type Chunk, MAX_CHUNKS } from '../../../wire/snapshot.ts';
import type { BlobKeeper } from './keeper.ts';

/** The pins end if the link is silent for this long, so that a hung worker cannot tie up the disk's space. */
const ABANDONED_MILLIS = 300_000;
/** A worker pins all chunks of the previous snapshot, and may then upload as many again. */
const MAX_PINS = 2 * MAX_CHUNKS;

export class IncomingChunks {
  readonly #labels: ObjectStore;
  readonly #keeper: BlobKeeper;
  readonly #uploads = new Set<Promise<unknown>>();
  #pins = 0;
  #cancelTimer = (): void => {};

  constructor(labels: ObjectStore, keeper: BlobKeeper) {
    this.#labels = labels;
    this.#keeper = keeper;
  }

  /**
   * Pins chunks that the worker wants to reuse, and resolves with whether this disk has each of them undamaged. The
   * content is read only later, when the new snapshot is marked as verified (service.ts).
   */
  async pin(chunks: readonly Chunk[]): Promise<readonly boolean[]> {
    this.#pin(chunks);
    const areWhole: boolean[] = [];
    for (const chunk of chunks) {
      const isThere = await this.#labels.files.probe(chunk.digest).then(
        () => true,
        () => false,
      );
      areWhole.push(isThere && this.#labels.hasChunk(chunk));
    }
    return areWhole;
  }

  /** Pins and stores a new chunk. Rejects like `BlobKeeper.store`. */
  async store(chunk: Chunk, pieces: Pieces): Promise<void> {
    this.#pin([chunk]);
    const stored = this.#keeper.store({ kind: 'chunk', chunk, writer: this }, pieces);
    this.#uploads.add(stored);
    await stored.finally(() => this.#uploads.delete(stored));
  }

  /** Resolves when the chunks that are arriving now are stored, or have failed. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#uploads);
  }

  /** Ends the pins. The chunks that no snapshot names are then deleted. */
  release(): void {
    if (this.#pins === 0) return;
    this.#pins = 0;
    this.#cancelTimer();
    this.#labels.unpin(this);
    this.#keeper.endChunks(this);
  }

  #pin(chunks: readonly Chunk[]): void {
    if (chunks.length === 0) return;
    if (this.#pins + chunks.length > MAX_PINS)
      throw new ScriptoriumError('OVERLOADED', 'too many chunks are pinned on this link');
    this.#pins += chunks.length;
    this.#labels.pin(this, chunks);
    this.#cancelTimer();
    this.#cancelTimer = systemClock.setTimer(ABANDONED_MILLIS, () => this.release());
  }
}
