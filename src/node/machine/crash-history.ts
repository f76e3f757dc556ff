/**
 * Remembers what crashed the state machine. A query that crashed a thread is refused from then on, because clients
 * retry queries. A command stays in the log: if it kills every new thread, the worker must give up (R33, M06).
 */
import { createHash } from 'node:crypto';
import { ScriptoriumError } from '../../base/errors.ts';

/** The worker gives up if the state machine crashes this many times in a row and applies no new log entry meanwhile. */
const MAX_CRASHES_IN_VAIN = 3;
const MAX_FATAL_QUERIES = 1024;

export class CrashHistory {
  readonly #fatal = new Set<string>();
  #furthest = 0;
  #inVain = 0;
  #lastAt: number | null = null;

  applied(index: number): void {
    if (index <= this.#furthest) return;
    this.#furthest = index;
    this.#inVain = 0;
  }

  ofQuery(query: Uint8Array): void {
    this.#fatal.add(digestOf(query));
    if (this.#fatal.size > MAX_FATAL_QUERIES) for (const oldest of this.#fatal) return void this.#fatal.delete(oldest);
  }

  /** Counts a thread crash that no query caused: the thread was applying the entry at `index`, or it was idle. */
  ofLog(index: number | null = null): void {
    this.#inVain++;
    this.#lastAt = index;
  }

  /** Index of the log entry over which the thread crashed last; null if it was idle. */
  get lastAt(): number | null {
    return this.#lastAt;
  }

  /** Call this when the worker has stopped before the poison entry, or will skip it. */
  forgive(): void {
    this.#inVain = 0;
  }

  get areInVain(): boolean {
    return this.#inVain >= MAX_CRASHES_IN_VAIN;
  }

  refusal(query: Uint8Array): ScriptoriumError | null {
    if (this.#fatal.size === 0 || !this.#fatal.has(digestOf(query))) return null;
    const message = 'the state machine of this worker died of this very query; it is not asked again before a restart';
    return new ScriptoriumError('STATE_MACHINE_FAILED', message);
  }
}

const digestOf = (query: Uint8Array): string => createHash('sha256').update(query).digest('base64');
