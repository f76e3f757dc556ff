/**
 * A worker's log in memory. It keeps every uncommitted entry, so that this worker can become leader without reading
 * from scribes. It also keeps a bounded window of applied batches for followers that are slightly behind (R16).
 *
 * `base` is the entry just before the first batch in memory. The invariant is `base.index ≤ applied ≤ tail.index`, and
 * the batches cover exactly the entries after `base`.
 */
import { assert } from '../assert.ts';
import { TermMap } from '../term-map.ts';
import { type Batch, type EntryId, type Index, isStub, lastIndex } from '../types.ts';

/** Dropped batches leave empty slots at the front of the array. The slots are removed once there are this many. */
const COMPACT_AFTER = 1024;
/**
 * A leader drops shared batches while its log is larger than this. A batch is "shared" if all scribes and all connected
 * learners have it. A few shared batches are kept, because a learner that reconnects may need them.
 *
 * The limit is small, because buffers that outlive V8's young generation cause full garbage collections.
 */
const SHARED_BYTES = 64 * 1024;

/**
 * What a batch counts for in the window. A head counts with its body. Otherwise a learner would keep so many heads that
 * their objects would take several times the window.
 */
const weightOf = (batch: Batch): number =>
  batch.bytes.length + (batch.kind === 'command' && isStub(batch) ? batch.place!.length : 0);

export class VolatileLog {
  readonly terms: TermMap;
  /** The batches in log order, from the position `#head` on. Earlier slots are empty. */
  #batches: (Batch | undefined)[] = [];
  #head = 0;
  /**
   * The last index of the last stub, which is a batch without its content for a data blob. A value up to `base.index`
   * means that the log has no stub.
   */
  #lastStub: Index = 0;
  /** Total weight of all batches. */
  #bytes = 0;
  /** Total size of the batches after `#applied`. */
  #unappliedBytes = 0;
  /** The end of the last batch that the state machine has applied. */
  #applied: Index;
  /** The highest timestamp of any batch so far. A truncation does not lower it. */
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

  /** The end of the last stub, or `base` if there is none. Later batches are whole, so a scribe can be sent them. */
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
    assert(batch.firstIndex === this.tail.index + 1, "a batch directly follows the end of a worker's log");
    assert(batch.count > 0, 'a batch has at least one entry');
    this.terms.append(batch.count, batch.term);
    this.#batches.push(batch);
    if (isStub(batch)) this.#lastStub = lastIndex(batch);
    this.#bytes += weightOf(batch);
    this.#unappliedBytes += batch.bytes.length;
    this.#timestampMillis = Math.max(this.#timestampMillis, batch.timestampMillis);
  }

  truncateFrom(from: Index): void {
    assert(from > this.#applied, 'applied entries are never truncated');
    this.terms.truncateFrom(from);
    while (this.#batches.length > this.#head && (this.#batches.at(-1) as Batch).firstIndex >= from) {
      const batch = this.#batches.pop() as Batch;
      this.#bytes -= weightOf(batch);
      this.#unappliedBytes -= batch.bytes.length;
    }
    const last = this.#batches.at(-1);
    assert(last === undefined || lastIndex(last) === this.tail.index, 'a truncation never splits a batch');
    assert(this.#unappliedBytes >= 0, 'a truncation removes only unapplied bytes');
    if (this.#lastStub < from) return;
    const stub = this.between(this.base.index, from).findLast(isStub);
    this.#lastStub = stub === undefined ? 0 : lastIndex(stub);
  }

  /**
   * Notes that the state machine has applied the entries up to `index`, and drops the oldest applied batches.
   * @param shared - The index up to which all followers have the entries (see SHARED_BYTES).
   * @param windowBytes - The oldest applied batches, shared or not, are dropped while the log is larger than this.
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
      this.#bytes -= weightOf(batch);
      this.#batches[this.#head++] = undefined; // free the batch now; the array is shortened later (R16)
      dropped = batch;
    }
    if (dropped !== null) this.terms.dropThrough(lastIndex(dropped));
    assert(this.#unappliedBytes >= 0 && this.#unappliedBytes <= this.#bytes, 'unapplied batches stay in memory');
    assert(this.#head < this.#batches.length || this.#bytes === 0, 'an empty log has no bytes');
    if (this.#head > COMPACT_AFTER) {
      this.#batches.splice(0, this.#head);
      this.#head = 0;
    }
  }

  /** True if `id` is the last entry of a batch in this log, or `base`. */
  endsBatch(id: EntryId): boolean {
    if (!this.terms.holds(id)) return false;
    return id.index === this.tail.index || this.#batches[this.#positionAfter(id.index)]?.firstIndex === id.index + 1;
  }

  /**
   * Returns the last entry that this log may have in common with another log that contains the entry `id` (R18). If the
   * result would not be the last entry of its batch, returns the last entry before that batch instead.
   */
  hintFor(id: EntryId): EntryId {
    const hint = this.terms.hintFor(id);
    const holder = this.#batches[this.#positionAfter(hint.index) - 1] as Batch;
    const isInside = hint.index > this.base.index && lastIndex(holder) > hint.index;
    return isInside ? this.terms.idAt(holder.firstIndex - 1) : hint;
  }

  /**
   * Returns whole batches, starting at the index `from`, which must be the start of a batch. Their total size is at
   * most `maxBytes`, except that the first batch is always included. No batch begins after the index `through`.
   */
  slice(from: Index, maxBytes: number, through: Index = this.tail.index): readonly Batch[] {
    const start = this.#positionAfter(from - 1);
    assert(from > this.tail.index || this.#batches[start]?.firstIndex === from, 'a slice begins where a batch begins');
    let end = start;
    for (let bytes = 0; end < this.#batches.length; end++) {
      const batch = this.#batches[end] as Batch;
      bytes += batch.bytes.length;
      if (batch.firstIndex > through || (end > start && bytes > maxBytes)) break;
    }
    return this.#batches.slice(start, end) as Batch[];
  }

  /** The batches that begin after the index `after` and end at or before the index `through`. */
  between(after: Index, through: Index): readonly Batch[] {
    const start = this.#positionAfter(after);
    let end = start;
    while (end < this.#batches.length && lastIndex(this.#batches[end] as Batch) <= through) end++;
    return this.#batches.slice(start, end) as Batch[];
  }

  /** The position in `#batches` of the first batch that begins after `index`. */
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
