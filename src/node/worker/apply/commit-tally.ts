/** Counts what was committed since a driver started. Synthetic load makes the log longer, but tells nothing about the state. */
import { type Batch, type Index, lastIndex } from '../../../core/types.ts';

export class CommitTally {
  bytes = 0;
  commandBytes = 0;
  /** No later entry has changed the state. */
  lastChange: Index;
  /** Sees each batch in the middle of the driver's step. It must copy the bytes that it keeps. */
  watch: (batch: Batch) => void = () => {};

  /** `start`: the last entry that the state had at the start. */
  constructor(start: Index) {
    this.lastChange = start;
  }

  count(batch: Batch): void {
    const { kind, bytes } = batch;
    this.bytes += bytes.length;
    if (kind === 'command') this.commandBytes += bytes.length;
    if (kind !== 'synthetic' && kind !== 'noop' && kind !== 'configuration') this.lastChange = lastIndex(batch);
    this.watch(batch);
  }
}
