/** One log of a simulated journal. It accepts and refuses the same changes as native/index/log_index.cc. */
import type { HardState, IndexTerm, SublogState } from '../../../../src/base/addon/values.ts';

export interface StoredBatch {
  readonly sublog: number;
  readonly term: number;
  readonly from: number;
  readonly to: number;
  readonly isConfiguration: boolean;
  readonly bytes: Buffer;
  /** The batch's position in the segments. It is set when the journal takes the batch. */
  place?: { readonly segment: number; readonly position: number };
  isDurable: boolean;
  /** `hidden`: the bytes are damaged, and nobody has read them since. */
  damage: 'none' | 'hidden' | 'found';
}

export const nativeError = (code: string, message: string): Error => Object.assign(new Error(message), { code });

export class Log {
  start: IndexTerm = { index: 0, term: 0 };
  hardState: HardState = { term: 0, votedFor: null };
  commitHint: IndexTerm = { index: 0, term: 0 };
  batches: StoredBatch[] = [];
  bytes = 0;

  get tail(): IndexTerm {
    const last = this.batches.at(-1);
    return last === undefined ? this.start : { index: last.to, term: last.term };
  }

  get state(): SublogState {
    const { start, tail, hardState, commitHint, batches, bytes } = this;
    const termRuns = batches
      .filter(({ term }, at) => term !== batches[at - 1]?.term)
      .map(({ term, from }) => ({ term, firstIndex: Math.max(from, start.index + 1) }));
    const configurations = batches.filter((batch) => batch.isConfiguration).map(({ from }) => from);
    return { logStart: start, tail, hardState, commitHint, termRuns, configurations, batches: batches.length, bytes };
  }

  copy(): Log {
    return Object.assign(new Log(), this, { batches: [...this.batches] });
  }

  /** The position of the batch that holds `index`; -1 if it is beyond the tail. */
  find(index: number): number {
    return this.batches.findIndex(({ to }) => to >= index);
  }

  append(batch: StoredBatch): void {
    const { index, term } = this.tail;
    if (batch.from !== index + 1 || batch.term < term)
      throw nativeError('BAD_OPTION', `a batch at ${batch.from} in term ${batch.term} after ${index} in term ${term}`);
    this.batches.push(batch);
    this.bytes += batch.bytes.length;
  }

  saveHardState(next: HardState): void {
    const { term, votedFor } = this.hardState;
    if (next.term < term || (next.term === term && votedFor !== null && next.votedFor !== votedFor))
      throw nativeError('BAD_OPTION', 'the term would go back, or its vote would change');
    this.hardState = next;
  }

  truncateSuffix(from: number): void {
    if (from <= this.start.index) throw nativeError('RANGE_GONE', `the log starts after ${this.start.index}`);
    if (from !== this.tail.index + 1 && this.batches[this.find(from)]?.from !== from)
      throw nativeError('BAD_OPTION', `no batch starts at ${from}`);
    this.#keep((batch) => batch.from < from);
  }

  truncatePrefix(start: IndexTerm): void {
    if (start.index < this.start.index) throw nativeError('RANGE_GONE', `the log starts after ${this.start.index}`);
    const known = start.index === this.start.index ? this.start : this.batches[this.find(start.index)];
    if (known === undefined ? start.term < this.tail.term : start.term !== known.term)
      throw nativeError('BAD_OPTION', `index ${start.index} does not have term ${start.term}`);
    this.start = start;
    this.#keep((batch) => batch.to > start.index);
  }

  repair(copy: StoredBatch): void {
    const at = this.find(copy.to);
    const batch = this.batches[at];
    if (batch?.damage !== 'found' || !batch.bytes.equals(copy.bytes))
      throw nativeError('BAD_OPTION', `index ${copy.from} is not damaged, or another batch stood there`);
    this.batches[at] = copy;
  }

  #keep(isKept: (batch: StoredBatch) => boolean): void {
    this.batches = this.batches.filter(isKept);
    this.bytes = this.batches.reduce((sum, batch) => sum + batch.bytes.length, 0);
  }
}
