/** Counts what was committed since a driver started. Synthetic load makes the log longer, but tells nothing about the state. */
import { type Batch, type EntryId, type Index, lastIndex } from '../../../core/types.ts';

/** A catalog is not that many data blobs behind the log. */
const REMEMBERED_DATA_BLOBS = 64;

export class CommitTally {
  bytes = 0;
  commandBytes = 0;
  /** What rebuilding the state would read, which excludes out-of-line values and plans. */
  replayBytes = 0;
  /** No later entry has changed the state. */
  lastChange: Index;
  /** The last entry with a part of an out-of-line value; null if there was none. */
  lastOutOfLineEntry: EntryId | null = null;
  /** Sees each batch in the middle of the driver's step. It must copy the bytes that it keeps. */
  watch: (batch: Batch) => void = () => {};
  /** For the newest data blobs of out-of-line values, the last entry with one. */
  readonly #dataBlobEnds = new Map<number, Index>();
  #openDataBlob = 0;

  /** `start`: the last entry that the state had at the start. */
  constructor(start: Index) {
    this.lastChange = start;
  }

  /** The data blobs that have got an out-of-line value after this entry, or may still get one. */
  dataBlobsOpenAfter(index: Index): number[] {
    return [...this.#dataBlobEnds].flatMap(([dataBlob, last]) =>
      last > index || dataBlob === this.#openDataBlob ? dataBlob : [],
    );
  }

  count(batch: Batch): void {
    const { kind, bytes } = batch;
    this.bytes += bytes.length;
    if (batch.place === undefined) this.replayBytes += bytes.length;
    if (kind === 'command') this.commandBytes += bytes.length;
    // A no-op closes the open data blob, if there is one.
    if ((kind !== 'synthetic' && kind !== 'configuration') || batch.note?.kind === 'mark')
      this.lastChange = lastIndex(batch);
    if (kind === 'outOfLineValue' || kind === 'noop') this.#openDataBlob = batch.place?.dataBlob ?? 0;
    if (kind === 'outOfLineValue' && this.#openDataBlob !== 0) {
      this.lastOutOfLineEntry = { index: batch.firstIndex, term: batch.term };
      this.#dataBlobEnds.set(this.#openDataBlob, batch.firstIndex);
      if (this.#dataBlobEnds.size > REMEMBERED_DATA_BLOBS)
        this.#dataBlobEnds.delete(this.#dataBlobEnds.keys().next().value!);
    }
    this.watch(batch);
  }
}
