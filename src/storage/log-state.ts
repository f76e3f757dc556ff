/** What the readers of one log see of it, and how they learn that its tail was cut. */
import { ScriptoriumError } from '../base/errors.ts';
import type { Journal, SublogState } from './journal.ts';
import { type StoredSnapshot, snapshotSublog, storedSnapshot } from './log-snapshots.ts';

/** Where a log is read from: an open journal, or a view of a directory. */
export interface LogSource extends Pick<Journal, 'read' | 'readThrough'> {
  sublog(sublog: number): Pick<SublogState, 'logStart' | 'tail' | 'value'>;
}

/** Cuts form a list, of which a log holds only the end. So no reader registers, and an abandoned one leaves nothing behind. */
interface TailCut {
  readonly from: number;
  next: TailCut | null;
}

export class LogState {
  readonly source: LogSource;
  readonly sublog: number;
  firstIndex: number;
  lastIndex: number;
  value: Uint8Array | null;
  newestCut: TailCut = { from: 0, next: null };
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

  cut(from: number): void {
    this.lastIndex = Math.min(this.lastIndex, from - 1);
    this.newestCut.next = { from, next: null };
    this.newestCut = this.newestCut.next;
  }
}

/** Tells of the cuts since it was made. After a cut an index may name another entry, and nobody may get a mix of both. */
export class CutWatch {
  #seen: TailCut;

  constructor(log: LogState) {
    this.#seen = log.newestCut;
  }

  get isBehind(): boolean {
    return this.#seen.next !== null;
  }

  /** Returns the highest index that no new cut has reached. Throws RANGE_GONE if that is below `needed`. */
  catchUp(needed: number): number {
    let from = Number.POSITIVE_INFINITY;
    for (; this.#seen.next !== null; this.#seen = this.#seen.next) from = Math.min(from, this.#seen.next.from);
    if (from > needed) return from - 1;
    const message = `the entries from ${from} on were cut off meanwhile; discard what was made of them`;
    throw new ScriptoriumError('RANGE_GONE', message, { nextIndex: from });
  }
}
