/**
 * A worker's log in memory. It keeps every uncommitted entry, so that this worker can take over without reading from
 * scribes. It also keeps a bounded window of applied batches for followers that are slightly behind (R16).
 */
import { assert } from '../assert.ts';
import { TermMap } from '../term-map.ts';
import { type Batch, type EntryId, type Index, isStub, lastIndex } from '../types.ts';

/** Dropped batches leave empty slots at the front of the array. The slots are removed once there are this many. */
const COMPACT_AFTER = 1024;
/**
 * What a leader keeps although all its followers have it, for a learner that reconnects. It is little, so that the memory
 * of batches is soon reused or freed: buffers that outlive the young generation cause full collections.
 */
const SHARED_BYTES = 64 * 1024;

export class VolatileLog {
  readonly terms: TermMap;
  #batches: (Batch | undefined)[] = [];
  #head = 0;
  /** The last stub, if that is after `base`. */
  #lastStub: Index = 0;
  #bytes = 0;
  #unappliedBytes = 0;
  #applied: Index;
  #timestampMillis: number;

  /** `base`: the last entry that the state machine has applied already. */
  constructor(base: EntryId, timestampMillis: number) {
    this.terms = new TermMap(base);
    this.#applied = base.index;
    this.#timestampMillis = timestampMillis;
  }

  get base(): EntryId {
    return this.terms.base;
  }

  /** What follows this entry can be sent to a scribe. */
  get wholeAfter(): EntryId {
    return this.#lastStub > this.base.index ? this.terms.idAt(this.#lastStub) : this.base;
  }

  get tail(): EntryId {
    return this.terms.tail;
  }

  get unappliedBytes(): number {
    return this.#unappliedBytes;
  }

  get timestampMillis(): number {
    return this.#timestampMillis;
  }

  append(batch: Batch): void {
    assert(batch.firstIndex === this.tail.index + 1, 'batches are adjacent');
    this.terms.append(batch.count, batch.term);
    this.#batches.push(batch);
    if (isStub(batch)) this.#lastStub = batch.firstIndex;
    this.#bytes += batch.bytes.length;
    this.#unappliedBytes += batch.bytes.length;
    this.#timestampMillis = Math.max(this.#timestampMillis, batch.timestampMillis);
  }

  truncateFrom(from: Index): void {
    assert(from > this.#applied, 'applied entries are never truncated');
    this.terms.truncateFrom(from);
    while (this.#batches.length > this.#head && (this.#batches.at(-1) as Batch).firstIndex >= from) {
      const { length } = (this.#batches.pop() as Batch).bytes;
      this.#bytes -= length;
      this.#unappliedBytes -= length;
    }
    if (this.#lastStub >= from) this.#lastStub = this.between(this.base.index, from).findLast(isStub)?.firstIndex ?? 0;
  }

  /**
   * The state machine has applied entries up to `index`, and all followers hold those up to `shared`. Drops the oldest
   * applied batches while the log exceeds `windowBytes`, and the shared ones among them while it exceeds SHARED_BYTES.
   */
  applied(index: Index, shared: Index, windowBytes: number): void {
    for (let position = this.#positionAfter(this.#applied); position < this.#batches.length; position++) {
      const batch = this.#batches[position] as Batch;
      if (lastIndex(batch) > index) break;
      this.#unappliedBytes -= batch.bytes.length;
      this.#applied = lastIndex(batch);
    }
    let dropped: Batch | null = null;
    while (this.#head < this.#batches.length) {
      const batch = this.#batches[this.#head] as Batch;
      const keptBytes = lastIndex(batch) <= shared ? Math.min(SHARED_BYTES, windowBytes) : windowBytes;
      if (lastIndex(batch) > this.#applied || this.#bytes <= keptBytes) break;
      this.#bytes -= batch.bytes.length;
      this.#batches[this.#head++] = undefined; // free the batch now; the array is shortened later (R16)
      dropped = batch;
    }
    if (dropped !== null) this.terms.dropThrough(lastIndex(dropped));
    if (this.#head > COMPACT_AFTER) {
      this.#batches.splice(0, this.#head);
      this.#head = 0;
    }
  }

  /** `id` is an entry of another log. Returns the end of the last batch that both logs may have in common (R18). */
  hintFor(id: EntryId): EntryId {
    const hint = this.terms.hintFor(id);
    const holder = this.#batches[this.#positionAfter(hint.index) - 1] as Batch;
    const isInside = hint.index > this.base.index && lastIndex(holder) > hint.index;
    return isInside ? this.terms.idAt(holder.firstIndex - 1) : hint;
  }

  /** Whole batches from index `from`, which must start a batch: about `maxBytes`, but at least one if there is any. */
  slice(from: Index, maxBytes: number): readonly Batch[] {
    const start = this.#positionAfter(from - 1);
    let end = start;
    for (let bytes = 0; end < this.#batches.length; end++) {
      bytes += (this.#batches[end] as Batch).bytes.length;
      if (end > start && bytes > maxBytes) break;
    }
    return this.#batches.slice(start, end) as Batch[];
  }

  between(after: Index, through: Index): readonly Batch[] {
    const start = this.#positionAfter(after);
    let end = start;
    while (end < this.#batches.length && lastIndex(this.#batches[end] as Batch) <= through) end++;
    return this.#batches.slice(start, end) as Batch[];
  }

  #positionAfter(index: Index): number {
    let low = this.#head;
    let high = this.#batches.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#batches[middle] as Batch).firstIndex <= index) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
