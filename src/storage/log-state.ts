/**
 * The in-memory state of one log, which its writer (sublog.ts) updates and its readers (log-reader.ts) consult. It also
 * lets readers detect cuts. A cut is a call of `truncateSuffix`, which removes the newest entries.
 */
import { ScriptoriumError } from '../base/errors.ts';
import type { SublogState } from './journal-types.ts';
import { type HiddenState, hiddenStateOf, keepsHistory, snapshotSublog } from './log-snapshots.ts';
import type { TellLog } from './snapshot-holds.ts';

/** Returns what a journal knows about one of its logs. */
export type StateOf = (sublog: number) => Pick<SublogState, 'logStart' | 'tail' | 'value'>;

/** Readers that wait for a log to change. */
class WaitingReaders {
  readonly #wakers = new Set<() => void>();

  /** Resolves when the log changes or `signal` is aborted. The caller must check which of the two happened. */
  wait(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#wakers.delete(wake);
        signal?.removeEventListener('abort', wake);
        resolve();
      };
      this.#wakers.add(wake);
      signal?.addEventListener('abort', wake);
    });
  }

  wake(): void {
    if (this.#wakers.size === 0) return;
    for (const wake of [...this.#wakers]) wake();
  }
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
  readonly sublog: number;
  readonly readers = new WaitingReaders();
  firstIndex = 1;
  /** True if the journal still has entries before `firstIndex`, or a replaced snapshot (kept-history.ts). */
  keepsHistory = false;
  /** Passes a reader's hold to the writer. The writer does not hear of the readers of a read-only log. */
  tellOfHold: TellLog = () => {};
  /** Index of the last durable entry. */
  lastIndex = 0;
  value: Uint8Array | null = null;
  newestCut: TailCut = { from: 0, next: null };
  readonly #storedStateOf: StateOf;
  /** Undefined until it is first read from the journal. */
  #hidden: HiddenState | undefined;

  constructor(storedStateOf: StateOf, sublog: number) {
    this.#storedStateOf = storedStateOf;
    this.sublog = sublog;
    this.load();
  }

  /** Takes over what the journal knows about the log. */
  load(): void {
    const { logStart, tail, value = null } = this.#storedStateOf(this.sublog);
    this.lastIndex = tail.index;
    this.value = value;
    this.#hidden = undefined;
    this.keepsHistory = keepsHistory(this.#storedStateOf(snapshotSublog(this.sublog)));
    this.firstIndex = Math.max(logStart.index, this.keepsHistory ? this.hidden.coveredIndex! : 0) + 1;
  }

  /** The log's snapshot and fence. */
  get hidden(): HiddenState {
    this.#hidden ??= hiddenStateOf(this.#storedStateOf(snapshotSublog(this.sublog)));
    return this.#hidden;
  }

  set hidden(hidden: HiddenState) {
    this.#hidden = hidden;
  }

  /** Records that the entries from the index `from` on were removed. 0 means that any of them may have been. */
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
    if (from === 0) {
      const cause = 'the directory was restored or repaired, or its writer has got far ahead of this reader';
      const remedy =
        'discard any state derived from them, unless you can rule out a restore, a repair and truncateSuffix';
      throw new ScriptoriumError('RANGE_GONE', `the entries read so far may have been replaced: ${cause}; ${remedy}`);
    }
    const message = `the entries from ${from} on were removed during the read; discard any state derived from them`;
    throw new ScriptoriumError('RANGE_GONE', message, { nextIndex: from });
  }
}
