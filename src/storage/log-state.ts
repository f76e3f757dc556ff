/**
 * The in-memory state of one log, which its writer (sublog.ts) updates and its readers (log-reader.ts) consult. It also
 * lets readers detect cuts. A cut is a call of `truncateSuffix`, which removes the newest entries.
 */
import { ScriptoriumError } from '../base/errors.ts';
import type { Journal, SublogState } from './journal.ts';
import { type StoredSnapshot, snapshotSublog, storedSnapshot } from './log-snapshots.ts';

/** Where a log is read from: an open journal, or a read-only view of a journal's directory. */
export interface LogSource extends Pick<Journal, 'read' | 'readThrough'> {
  sublog(sublog: number): Pick<SublogState, 'logStart' | 'tail' | 'value'>;
}

/**
 * One cut, which removed the entries from the index `from` on. Cuts form a linked list from older to newer. The log
 * refers only to the newest cut, and each reader to the last cut that it has seen. Readers therefore need not register,
 * and the garbage collector frees the cuts that no reader needs.
 */
interface TailCut {
  readonly from: number;
  next: TailCut | null;
}

export class LogState {
  readonly source: LogSource;
  readonly sublog: number;
  firstIndex: number;
  /** Index of the last durable entry. */
  lastIndex: number;
  value: Uint8Array | null;
  newestCut: TailCut = { from: 0, next: null };
  /** Undefined until it is first read from `source`. Null if the log has no snapshot. */
  #snapshot: StoredSnapshot | null | undefined;

  constructor(source: LogSource, sublog: number) {
    const { logStart, tail, value = null } = source.sublog(sublog);
    this.source = source;
    this.sublog = sublog;
    this.firstIndex = logStart.index + 1;
    this.lastIndex = tail.index;
    this.value = value;
  }

  get snapshot(): StoredSnapshot | null {
    if (this.#snapshot === undefined) this.#snapshot = storedSnapshot(this.source.sublog(snapshotSublog(this.sublog)));
    return this.#snapshot;
  }

  set snapshot(snapshot: StoredSnapshot) {
    this.#snapshot = snapshot;
  }

  /** Records that the entries from the index `from` on were removed. */
  cut(from: number): void {
    this.lastIndex = Math.min(this.lastIndex, from - 1);
    this.newestCut.next = { from, next: null };
    this.newestCut = this.newestCut.next;
  }
}

/**
 * Lets one reader detect the cuts made since this object was created. After a cut, the same index may name a different
 * entry, and a reader must not return a mix of old and new entries.
 */
export class CutWatch {
  #seen: TailCut;

  constructor(log: LogState) {
    this.#seen = log.newestCut;
  }

  /** True if there are cuts that `catchUp` has not processed yet. */
  get isBehind(): boolean {
    return this.#seen.next !== null;
  }

  /**
   * Processes the new cuts, and returns the highest index that survived them all (Infinity if there were no cuts).
   * Throws RANGE_GONE if they removed the entry `needed`.
   */
  catchUp(needed: number): number {
    let from = Number.POSITIVE_INFINITY;
    for (; this.#seen.next !== null; this.#seen = this.#seen.next) from = Math.min(from, this.#seen.next.from);
    if (from > needed) return from - 1;
    const message = `the entries from ${from} on were removed during the read; discard any state derived from them`;
    throw new ScriptoriumError('RANGE_GONE', message, { nextIndex: from });
  }
}
