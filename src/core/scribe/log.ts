/**
 * The terms of a scribe's log entries, and how much of the log is durable. Journal writes are numbered 1, 2, 3 … and
 * complete in this order. Entries up to `durableIndex` survive any crash, unless the log is truncated later.
 */
import type { Persist, ScribeStart } from '../effects.ts';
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
  sameId,
  type Term,
} from '../types.ts';

/** The configuration that was in force where the log starts now: in the snapshot, since its entry was dropped. */
function baseConfiguration({ snapshot, logStart }: ScribeStart): readonly FoundConfiguration[] {
  if (logStart.index === 0) return [];
  const isKnown = snapshot !== null && sameId(snapshot.id, logStart);
  return [isKnown ? snapshot.configuration : { id: logStart, configuration: null }];
}

export class ScribeLog {
  readonly terms: TermMap;
  #persists: Persist[] = [];
  #written = 0;
  #durableWrite = 0;
  #durableIndex: Index;
  /** Appends and truncations in progress: the number of each write, and the end of the log after that write. */
  #inFlight: { write: number; tailIndex: Index }[] = [];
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

  /** True if no journal write is in progress. Votes wait for that, because they rely on the log on disk (R4). */
  get drained(): boolean {
    return this.#durableWrite === this.#written;
  }

  /** Number of truncations so far. A read is not valid if this number changed while the read was in progress. */
  get truncations(): number {
    return this.#truncations;
  }

  /** The newest readable configuration in the log. A configuration is active once it is appended (Raft §6). */
  get configuration(): LoggedConfiguration | undefined {
    return this.#configurations.findLast((found): found is LoggedConfiguration => found.configuration !== null);
  }

  /** True if the disk cannot read the newest configuration. The scribe then does not know who is a member (R29). */
  get isConfigurationLost(): boolean {
    return this.#configurations.at(-1)?.configuration === null;
  }

  append(batch: Batch): void {
    this.terms.append(batch.count, batch.term);
    if (batch.configuration !== undefined) {
      const id = { index: batch.firstIndex, term: batch.term };
      this.#configurations.push({ id, configuration: batch.configuration });
    }
    this.#persist({ kind: 'append', batch });
    this.#inFlight.push({ write: this.#written, tailIndex: this.tail.index });
  }

  /** Notes a write that the journal has taken already, after which the log ends at `tailIndex`. */
  extend(tailIndex: Index, term: Term): void {
    this.terms.append(tailIndex - this.tail.index, term);
    this.#inFlight.push({ write: ++this.#written, tailIndex });
  }

  /** Up to which index the log is durable once this write is. */
  tailAfter(write: number): Index {
    return this.#inFlight.findLast((entry) => entry.write <= write)?.tailIndex ?? this.#durableIndex;
  }

  /** True if a log with `prev` and these batches cannot hold what was committed and dropped here. */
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
    this.terms.truncateFrom(from);
    this.#truncations++;
    this.#durableIndex = Math.min(this.#durableIndex, from - 1);
    for (const entry of this.#inFlight) entry.tailIndex = Math.min(entry.tailIndex, from - 1);
    this.#configurations = this.#configurations.filter(({ id }) => id.index < from);
    this.#persist({ kind: 'truncateSuffix', from });
  }

  /**
   * Lets the log start after the last entry that a durable snapshot covers. If it starts there already, the snapshot was
   * damaged and has been stored again, which tells the scribe its configuration again.
   */
  startAfter({ id, configuration }: SnapshotBase): void {
    if (!sameId(id, this.terms.base)) this.#dropThrough(id);
    this.#configurations = [configuration, ...this.#configurations.filter((found) => found.id.index > id.index)];
  }

  /**
   * Drops all entries up to `id`. If the log does not hold this entry, all its entries are dropped: it is too short, or was
   * written by a leader that lost its term. A crash in between does no harm: the scribe finds the snapshot at its next start
   * and does the same again.
   */
  #dropThrough(id: EntryId): void {
    if (this.terms.holds(id)) this.terms.dropThrough(id.index);
    else {
      const against = this.terms.firstAgainst(id);
      if (against !== null) this.truncateFrom(against); // a log can only start beyond its end if its terms are not later
      this.terms.restart(id);
      this.#truncations++; // a read under way may return entries that are not in the log any more
    }
    // The snapshot is durable, and so is everything that it covers.
    this.#durableIndex = Math.max(this.#durableIndex, id.index);
    for (const entry of this.#inFlight) entry.tailIndex = Math.max(entry.tailIndex, id.index);
    this.#persist({ kind: 'truncatePrefix', through: id });
  }

  saveHardState(hardState: HardState): number {
    return this.#persist({ kind: 'hardState', hardState });
  }

  saveCommitHint(commit: EntryId): void {
    this.#persist({ kind: 'commitHint', commit });
  }

  completed(write: number): void {
    this.#durableWrite = Math.max(this.#durableWrite, write);
    let done = 0;
    for (const entry of this.#inFlight) {
      if (entry.write > write) break;
      this.#durableIndex = entry.tailIndex;
      done++;
    }
    this.#inFlight.splice(0, done);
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
