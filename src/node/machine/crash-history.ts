/**
 * Remembers what has crashed the state machine's thread, across restarts of that thread. A query that crashed a thread
 * is refused from then on, because clients retry queries and would crash the next thread too. A command cannot be
 * refused, because it is already in the log. If a command crashes every new thread, the worker must stop trying to
 * apply it (R33, M06).
 */
import { createHash } from 'node:crypto';
import { ScriptoriumError } from '../../base/errors.ts';
import type { ReplayFile } from './replay-file.ts';

/** The worker stops retrying after this many crashes in a row, with no new log entry applied in between. */
const MAX_CRASHES_WITHOUT_PROGRESS = 3;
const MAX_FATAL_QUERIES = 1024;

export class CrashHistory {
  /** Remembers the crashes of the whole process. Null if there is no place for such a file. */
  replayFile: ReplayFile | null = null;
  /** Hashes of the queries that have crashed a thread, the oldest first. */
  readonly #fatalQueries = new Set<string>();
  /** The highest log index that any thread has applied. */
  #highestIndex = 0;
  /** The number of crashes since `#highestIndex` last grew, not counting crashes that a query caused. */
  #crashesWithoutProgress = 0;
  #lastAt: number | null = null;

  /** Records that the log is applied up to `index`. If no thread got this far before, resets the count of crashes. */
  applied(index: number): void {
    if (index <= this.#highestIndex) return;
    this.#highestIndex = index;
    this.#crashesWithoutProgress = 0;
  }

  /** Records that `query` has crashed the thread. */
  ofQuery(query: Uint8Array): void {
    this.#fatalQueries.add(digestOf(query));
    if (this.#fatalQueries.size > MAX_FATAL_QUERIES)
      for (const oldest of this.#fatalQueries) return void this.#fatalQueries.delete(oldest);
  }

  /**
   * Counts a crash that no query caused. `index` is the log entry that was being applied, or null if there was none.
   */
  ofLog(index: number | null = null): void {
    this.#crashesWithoutProgress++;
    this.#lastAt = index;
  }

  /** The log index that was being applied at the last crash that `ofLog` counted, or null if there was none. */
  get lastAt(): number | null {
    return this.#lastAt;
  }

  /** Resets the count of crashes. Call this when the next thread will not apply the entry that caused them. */
  forgive(): void {
    this.#crashesWithoutProgress = 0;
  }

  /** True if the thread keeps crashing without making progress, so that another restart is pointless. */
  get areInVain(): boolean {
    return this.#crashesWithoutProgress >= MAX_CRASHES_WITHOUT_PROGRESS;
  }

  /** Returns the error with which to refuse `query` if it has crashed a thread before, and otherwise null. */
  refusal(query: Uint8Array): ScriptoriumError | null {
    if (this.#fatalQueries.size === 0 || !this.#fatalQueries.has(digestOf(query))) return null;
    const message = "this query has crashed the worker's state machine, so it is refused until the worker restarts";
    return new ScriptoriumError('STATE_MACHINE_FAILED', message);
  }
}

const digestOf = (query: Uint8Array): string => createHash('sha256').update(query).digest('base64');
