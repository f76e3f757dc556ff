/**
 * A scribe's view of its log: the term of each entry, the configurations, and how much of the log is durable. The
 * entries themselves are only in the journal. Each change takes effect in this view immediately, and queues a record to
 * be written to the journal. These writes are numbered 1, 2, 3 … and complete in that order.
 *
 * Invariant: `terms.base.index ≤ durableTail.index ≤ tail.index`. `terms.base` is the last entry that log compaction
 * has dropped.
 */
import { assert } from '../assert.ts';
import type { Persist, ScribeStart } from '../effects.ts';
import { isVoter } from '../quorum.ts';
import { TermMap } from '../term-map.ts';
import {
  type Batch,
  type EntryId,
  type FoundConfiguration,
  type HardState,
  type Index,
  type LoggedConfiguration,
  lastIndex,
  type SnapshotBase,
  type StorageUuid,
  sameId,
  type Term,
} from '../types.ts';

/**
 * Returns the configuration that was in force at the start of the log, as a list of at most one item:
 * - If the log has never dropped any entries, the list is empty.
 * - Otherwise the configuration's entry has been dropped, so the item comes from the snapshot that ends at `logStart`.
 * - If the scribe lacks that snapshot, the item has `configuration: null`, which stands for "unreadable".
 */
function baseConfiguration({ snapshot, logStart }: ScribeStart): readonly FoundConfiguration[] {
  if (logStart.index === 0) return [];
  const isKnown = snapshot !== null && sameId(snapshot.id, logStart);
  return [isKnown ? snapshot.configuration : { id: logStart, configuration: null }];
}

export class ScribeLog {
  readonly terms: TermMap;
  /** Records that the driver has not taken yet. */
  #persists: Persist[] = [];
  /** Number of the last write that was requested. */
  #written = 0;
  /** Number of the last write that is durable. It never decreases, and never exceeds `#written`. */
  #durableWrite = 0;
  /**
   * The entries up to this index survive a crash. A truncation lowers this index immediately, without waiting until the
   * truncation is on disk.
   */
  #durableIndex: Index;
  /** Appends in progress, oldest first: the number of each write, and how far the log is durable after that write. */
  #inFlight: { write: number; tailIndex: Index }[] = [];
  /** The configuration in force at the start of the log, followed by all configuration entries of the log in order. */
  #configurations: FoundConfiguration[];
  #truncations = 0;

  constructor(start: ScribeStart) {
    this.terms = new TermMap(start.logStart, start.termRuns, start.tail.index);
    this.#durableIndex = start.tail.index;
    this.#configurations = [...baseConfiguration(start), ...start.configurations];
  }

  get tail(): EntryId {
    return this.terms.tail;
  }

  get durableTail(): EntryId {
    return this.terms.idAt(this.#durableIndex);
  }

  get written(): number {
    return this.#written;
  }

  get durableWrite(): number {
    return this.#durableWrite;
  }

  /**
   * True if no journal write is in progress. The scribe grants a vote only then, so that the log by which it checks the
   * candidate is the log on its disk (R4).
   */
  get drained(): boolean {
    return this.#durableWrite === this.#written;
  }

  /** Number of truncations so far. A read of the log is invalid if this number changed while it was in progress. */
  get truncations(): number {
    return this.#truncations;
  }

  /** The newest readable configuration in the log. A configuration is active once it is appended (Raft §6). */
  get configuration(): LoggedConfiguration | undefined {
    return this.#configurations.findLast((found): found is LoggedConfiguration => found.configuration !== null);
  }

  /** The newest readable configuration at or before `index`. If there is none, the oldest readable configuration. */
  configurationAt(index: Index): LoggedConfiguration | undefined {
    return (
      this.configurationThrough(index) ??
      this.#configurations.find((found): found is LoggedConfiguration => found.configuration !== null)
    );
  }

  /** The newest readable configuration at or before `index`; undefined if there is none. */
  configurationThrough(index: Index): LoggedConfiguration | undefined {
    return this.#configurations.findLast(
      (found): found is LoggedConfiguration => found.configuration !== null && found.id.index <= index,
    );
  }

  /** True if some configuration since the start of the log gives this disk a vote, or is unreadable. */
  mayNameVoter(storageUuid: StorageUuid): boolean {
    return this.#configurations.some(
      ({ configuration }) => configuration === null || isVoter(configuration, storageUuid),
    );
  }

  /** True if the newest configuration is unreadable on disk. The scribe then does not know who is a member (R29). */
  get isConfigurationLost(): boolean {
    return this.#configurations.at(-1)?.configuration === null;
  }

  append(batch: Batch): void {
    assert(batch.firstIndex === this.tail.index + 1, "a batch directly follows the end of a scribe's log");
    this.terms.append(batch.count, batch.term);
    if (batch.configuration !== undefined) {
      const id = { index: batch.firstIndex, term: batch.term };
      this.#configurations.push({ id, configuration: batch.configuration });
    }
    this.#persist({ kind: 'append', batch });
    this.#inFlight.push({ write: this.#written, tailIndex: this.tail.index });
  }

  /** Notes a write that the fast path has already given to the journal. The write extends the log to `tailIndex`. */
  extend(tailIndex: Index, term: Term): void {
    assert(term === this.tail.term, 'the fast path extends the log only within the term of its last entry');
    this.terms.append(tailIndex - this.tail.index, term);
    this.#inFlight.push({ write: ++this.#written, tailIndex });
  }

  /** The index up to which the log is durable once the write with this number is durable. */
  tailAfter(write: number): Index {
    return this.#inFlight.findLast((entry) => entry.write <= write)?.tailIndex ?? this.#durableIndex;
  }

  /**
   * True if an append shows that the sender's log cannot contain `terms.base`, the last entry that this scribe has
   * dropped. The append consists of `batches`, which follow the entry `prev`. It contradicts `terms.base` if it has:
   * - a different term at the same index, or
   * - a higher term at an earlier index, because terms never decrease along a log.
   */
  contradictsStart(prev: EntryId, batches: readonly Batch[]): boolean {
    const { base } = this.terms;
    const ends = batches.map((batch) => ({ index: lastIndex(batch), term: batch.term }));
    return [prev, ...ends].some(({ index, term }) =>
      index === base.index ? term !== base.term : index < base.index && term > base.term,
    );
  }

  /** Restores a configuration that was unreadable, now that the journal has repaired its batch. */
  repaired({ firstIndex, term, configuration }: Batch): void {
    if (configuration === undefined || this.terms.termAt(firstIndex) !== term) return;
    this.#configurations = this.#configurations.map((found) =>
      found.id.index === firstIndex ? { ...found, configuration } : found,
    );
  }

  truncateFrom(from: Index): void {
    assert(from <= this.tail.index, 'a truncation removes at least one entry');
    this.terms.truncateFrom(from);
    this.#truncations++;
    this.#durableIndex = Math.min(this.#durableIndex, from - 1);
    for (const entry of this.#inFlight) entry.tailIndex = Math.min(entry.tailIndex, from - 1);
    this.#configurations = this.#configurations.filter(({ id }) => id.index < from);
    this.#persist({ kind: 'truncateSuffix', from });
  }

  /**
   * Makes the log start after the last entry that a durable snapshot covers. The log may start there already, as when
   * the scribe has fetched a good copy of a damaged snapshot. Then nothing is dropped, and this call only records the
   * snapshot's configuration as the one in force at the start of the log.
   */
  startAfter({ id, configuration }: SnapshotBase): void {
    assert(id.index >= this.terms.base.index, 'the start of the log never moves back');
    if (!sameId(id, this.terms.base)) this.#dropThrough(id);
    this.#configurations = [configuration, ...this.#configurations.filter((found) => found.id.index > id.index)];
  }

  /**
   * Drops all entries up to `id`, the last entry of a snapshot.
   *
   * If the log does not contain that entry, the whole log is dropped. This happens if the log is too short, or ends
   * with entries of a deposed leader. Dropping it can take two journal writes, `truncateSuffix` and `truncatePrefix`. A
   * crash between them does no harm: when the scribe restarts, it finds the snapshot and drops the log again.
   */
  #dropThrough(id: EntryId): void {
    if (this.terms.holds(id)) this.terms.dropThrough(id.index);
    else {
      // The journal lets a log restart at `id` only if no entry contradicts `id`, so truncate such entries first.
      const against = this.terms.firstAgainst(id);
      if (against !== null) this.truncateFrom(against);
      this.terms.restart(id);
      this.#truncations++; // A read in progress may return entries that are no longer in the log.
    }
    // The snapshot is durable, and so is everything that it covers.
    this.#durableIndex = Math.max(this.#durableIndex, id.index);
    for (const entry of this.#inFlight) entry.tailIndex = Math.max(entry.tailIndex, id.index);
    assert(sameId(this.terms.base, id), 'the log starts right after the snapshot');
    assert(this.#durableIndex <= this.tail.index, 'a snapshot leaves no durable index beyond the end of the log');
    this.#persist({ kind: 'truncatePrefix', through: id });
  }

  /** Returns the number of the write. */
  saveHardState(hardState: HardState): number {
    return this.#persist({ kind: 'hardState', hardState });
  }

  saveCommitHint(commit: EntryId): void {
    assert(commit.index <= this.tail.index, 'a commit hint names an entry of the log');
    this.#persist({ kind: 'commitHint', commit });
  }

  /** Notes that all writes up to the number `write` are durable. */
  completed(write: number): void {
    assert(write <= this.#written, 'only a write that was requested becomes durable');
    this.#durableWrite = Math.max(this.#durableWrite, write);
    let done = 0;
    for (const entry of this.#inFlight) {
      if (entry.write > write) break;
      assert(entry.tailIndex >= this.#durableIndex, 'a completed write never shortens the durable log');
      this.#durableIndex = entry.tailIndex;
      done++;
    }
    this.#inFlight.splice(0, done);
    assert(this.#durableIndex <= this.tail.index, 'the durable log ends within the log');
    assert(this.#inFlight.length > 0 || this.#durableIndex === this.tail.index, 'without writes, all is durable');
  }

  takePersists(): readonly Persist[] {
    const persists = this.#persists;
    this.#persists = [];
    return persists;
  }

  #persist(persist: Persist): number {
    this.#persists.push(persist);
    return ++this.#written;
  }
}
