/** Counts what was committed since a driver started. Synthetic load makes the log longer, but tells nothing about the state. */
import { type Batch, type EntryId, type Index, lastIndex } from '../../../core/types.ts';

/** A catalog is not that many packs behind the log. */
const REMEMBERED_PACKS = 64;

export class CommitTally {
  bytes = 0;
  commandBytes = 0;
  /** What rebuilding the state would read, which leaves out bodies and plans. */
  replayBytes = 0;
  /** No later entry has changed the state. */
  lastChange: Index;
  /** The last entry with a part of a body; null if there was none. */
  lastBody: EntryId | null = null;
  /** Sees each batch in the middle of the driver's step. It must copy the bytes that it keeps. */
  watch: (batch: Batch) => void = () => {};
  /** For the newest packs of bodies, the last entry with one. */
  readonly #packEnds = new Map<number, Index>();
  #openPack = 0;

  /** `start`: the last entry that the state had at the start. */
  constructor(start: Index) {
    this.lastChange = start;
  }

  /** The packs that have got a body after this entry, or may still get one. */
  packsOpenAfter(index: Index): number[] {
    return [...this.#packEnds].flatMap(([pack, last]) => (last > index || pack === this.#openPack ? pack : []));
  }

  count(batch: Batch): void {
    const { kind, bytes } = batch;
    this.bytes += bytes.length;
    if (batch.place === undefined) this.replayBytes += bytes.length;
    if (kind === 'command') this.commandBytes += bytes.length;
    // A no-op closes the open pack, if there is one.
    if ((kind !== 'synthetic' && kind !== 'configuration') || batch.note?.kind === 'mark')
      this.lastChange = lastIndex(batch);
    if (kind === 'body' || kind === 'noop') this.#openPack = batch.place?.pack ?? 0;
    if (kind === 'body' && this.#openPack !== 0) {
      this.lastBody = { index: batch.firstIndex, term: batch.term };
      this.#packEnds.set(this.#openPack, batch.firstIndex);
      if (this.#packEnds.size > REMEMBERED_PACKS) this.#packEnds.delete(this.#packEnds.keys().next().value!);
    }
    this.watch(batch);
  }
}
