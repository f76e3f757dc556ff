/**
 * Keeps statistics on the batches that were committed since the worker's driver started. The worker uses them to decide
 * when a snapshot is due, and which data blobs may still grow. A benchmark's synthetic batches count towards the size
 * of the log, but do not count as a change of the state.
 */
import { assert } from '../../../core/assert.ts';
import { type Batch, type EntryId, type Index, isStub, lastIndex } from '../../../core/types.ts';

/**
 * How many recent data blobs are remembered for `dataBlobsOpenAfter`. The worker uses that method to check a new
 * catalog, which lists the data blobs that are still needed as of one log index. The catalog must not declare a data
 * blob dead that received a value after that index. A new catalog's index is recent, so old data blobs do not matter.
 */
const REMEMBERED_DATA_BLOBS = 64;

export class CommitTally {
  /** Size of all committed batches. It includes the out-of-line values that a learner is not sent. */
  bytes = 0;
  /** Size of the committed batches of commands, without their bodies. */
  commandBytes = 0;
  /** Bytes that a rebuild of the state would read: all batches except out-of-line values. */
  replayBytes = 0;
  /** Index of the last entry that may have changed the state. */
  lastChange: Index;
  /** The last entry with a part of an out-of-line value; null if there was none. */
  lastOutOfLineEntry: EntryId | null = null;
  /** Called with each batch, in the middle of the driver's step. The callback must copy any bytes that it keeps. */
  watch: (batch: Batch) => void = () => {};
  /** Maps the id of each recent data blob to the index of the last entry that added an out-of-line value to it. */
  readonly #dataBlobEnds = new Map<number, Index>();
  /** Id of the data blob that takes new out-of-line values; 0 if none is open. */
  #openDataBlob = 0;

  /** `start` is the index of the last entry that the state already contains. */
  constructor(start: Index) {
    this.lastChange = start;
  }

  /**
   * Returns the ids of the data blobs that received an out-of-line value after the entry `index`, or are still open.
   */
  dataBlobsOpenAfter(index: Index): number[] {
    return [...this.#dataBlobEnds].flatMap(([dataBlob, last]) =>
      last > index || dataBlob === this.#openDataBlob ? dataBlob : [],
    );
  }

  count(batch: Batch): void {
    assert(batch.firstIndex > this.lastChange, 'committed batches are counted in log order');
    const { kind, bytes, place } = batch;
    const headBytes = (batch.stub ?? batch).bytes.length;
    this.bytes += bytes.length + (isStub(batch) ? place!.length : 0);
    if (kind !== 'outOfLineValue') this.replayBytes += headBytes;
    if (kind === 'command') this.commandBytes += headBytes;
    // Configurations and synthetic batches do not count as a change of the state, except for a mark (the synthetic
    // entry at which workers hash their state). All other batches count, even a no-op: it closes the open data blob.
    if ((kind !== 'synthetic' && kind !== 'configuration') || batch.note?.kind === 'mark')
      this.lastChange = lastIndex(batch);
    if (place !== undefined || kind === 'noop') this.#openDataBlob = place?.dataBlob ?? 0;
    if (place !== undefined && this.#openDataBlob !== 0) {
      this.lastOutOfLineEntry = { index: lastIndex(batch), term: batch.term };
      this.#dataBlobEnds.set(this.#openDataBlob, lastIndex(batch));
      if (this.#dataBlobEnds.size > REMEMBERED_DATA_BLOBS)
        this.#dataBlobEnds.delete(this.#dataBlobEnds.keys().next().value!);
    }
    this.watch(batch);
  }
}
