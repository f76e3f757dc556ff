/**
 * The reads of all who wait for a change through one client: followers of logs, or watchers of queries. They outlive a time
 * without a leader, and a bounded number of requests is under way, so that commands and queries still pass: the first wait with a
 * request each, which is fastest, and all others share one request for what has changed, after which they read again in turn.
 */

import { onAbort } from '../../../base/abort.ts';
import { idleClock, pause } from '../../../base/clock.ts';
import { type ErrorCode, isScriptoriumError } from '../../../base/errors.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { beginLoop } from './loop.ts';

/** After this, a reader asks again, and so learns if its worker is cut off from the others. */
export const WAIT_MILLIS = 5000;
/** Most reads at a time that do not wait. */
const MAX_PLAIN_READS = 64;
const DEADLINE_MILLIS = { default: 5000, max: 600_000 };
const RETRY_MILLIS = 50;
const DEADLINES: readonly ErrorCode[] = ['DEADLINE_BEFORE_SEND', 'DEADLINE_EXCEEDED'];

/** The shared request. It remembers up to where it has heard. */
export interface ChangeRequest {
  /** Waits for at most WAIT_MILLIS. */
  query(): Uint8Array;
  /** The keys that have changed since the last answer; null if any may have. */
  changedKeys(answer: Uint8Array): readonly string[] | null;
}

export interface LongPoll<Answer> {
  readonly key: string;
  query(waitMillis: number): Uint8Array;
  decode(answer: Uint8Array): Answer;
  /** Whether the answer has nothing new. */
  isIdle(answer: Answer): boolean;
}

/** One reader that waits for its key to change. */
interface Watcher {
  resolve(): void;
  reject(error: unknown): void;
}

/** Each reader passes a signal of its own. When it is aborted, its calls reject at once. */
export class LongPolls {
  readonly #service: LogService;
  readonly #changes: ChangeRequest;
  readonly #maxWaitingReads: number;
  readonly #deadlineMillis: number;
  #waitingReads = 0;
  #plainReads = 0;
  /** Those whose turn to read has not come. */
  readonly #queue = new Set<() => void>();
  readonly #watchers = new Map<string, Set<Watcher>>();
  #isWatching = false;

  constructor(
    service: LogService,
    changes: ChangeRequest,
    maxWaitingReads: number,
    deadlineMillis = DEADLINE_MILLIS.default,
  ) {
    this.#changes = changes;
    this.#maxWaitingReads = maxWaitingReads;
    this.#service = service;
    this.#deadlineMillis = deadlineMillis;
  }

  /** If the answer would have nothing new, this waits for a while, or until the key has changed. Ask again then. */
  next<Answer>(poll: LongPoll<Answer>, signal: AbortSignal): Promise<Answer> {
    return this.#waitingReads < this.#maxWaitingReads ? this.#waitAlone(poll, signal) : this.#watch(poll, signal);
  }

  /** For a query that does not wait. */
  async ask(query: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    if (this.#plainReads < MAX_PLAIN_READS) this.#plainReads++;
    else await this.#turn(signal);
    try {
      return await this.read(query, 0, signal);
    } finally {
      const [next] = this.#queue;
      if (next === undefined) this.#plainReads--;
      else next();
    }
  }

  #turn(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    return new Promise((resolve, reject) => {
      const begin = (): void => {
        this.#queue.delete(begin);
        cancel();
        resolve();
      };
      const cancel = onAbort(signal, () => {
        this.#queue.delete(begin);
        reject(signal.reason);
      });
      this.#queue.add(begin);
    });
  }

  async #waitAlone<Answer>(poll: LongPoll<Answer>, signal: AbortSignal): Promise<Answer> {
    const release = (): void => void this.#waitingReads--;
    this.#waitingReads++;
    try {
      return poll.decode(await this.read(poll.query(WAIT_MILLIS), WAIT_MILLIS, signal));
    } finally {
      // A worker does not hear of an abort over the network, so the request counts until its time is up.
      if (signal.aborted) idleClock.setTimer(WAIT_MILLIS, release);
      else release();
    }
  }

  /** Listens before it reads, so that no change falls in between. */
  async #watch<Answer>(poll: LongPoll<Answer>, signal: AbortSignal): Promise<Answer> {
    const { key } = poll;
    const watchers = this.#watchers.get(key) ?? new Set<Watcher>();
    let watcher!: Watcher;
    const changed = new Promise<void>((resolve, reject) => {
      watcher = { resolve, reject };
    });
    changed.catch(() => {}); // not awaited if the answer has something
    this.#watchers.set(key, watchers.add(watcher));
    const cancel = onAbort(signal, () => watcher.reject(signal.reason));
    if (!this.#isWatching) void this.#hearOfChanges();
    try {
      const answer = poll.decode(await this.ask(poll.query(0), signal));
      if (poll.isIdle(answer)) await changed;
      return answer;
    } finally {
      cancel();
      watchers.delete(watcher);
      if (watchers.size === 0) this.#watchers.delete(key);
    }
  }

  async #hearOfChanges(): Promise<void> {
    this.#isWatching = true;
    const loop = beginLoop(this.#service);
    try {
      while (this.#watchers.size > 0) {
        const answer = await this.#attempt(this.#changes.query(), WAIT_MILLIS, loop.signal);
        if (answer === null) continue;
        for (const key of this.#changes.changedKeys(answer) ?? this.#watchers.keys())
          for (const watcher of this.#watchers.get(key) ?? []) watcher.resolve();
      }
    } catch (error) {
      for (const watchers of this.#watchers.values())
        for (const watcher of watchers)
          if (loop.signal.aborted) watcher.resolve();
          else watcher.reject(error);
    } finally {
      this.#isWatching = false;
      loop.end();
    }
  }

  /** For a query that waits up to `waitMillis`. It does not count against the bounds. */
  async read(query: Uint8Array, waitMillis: number, signal: AbortSignal): Promise<Uint8Array> {
    for (;;) {
      const answer = await this.#attempt(query, waitMillis, signal);
      if (answer !== null) return answer;
    }
  }

  /** Null, after a short pause, if nobody answers at the moment. */
  async #attempt(query: Uint8Array, waitMillis: number, signal: AbortSignal): Promise<Uint8Array | null> {
    const deadlineMillis = Math.min(waitMillis + this.#deadlineMillis, DEADLINE_MILLIS.max);
    signal.throwIfAborted();
    try {
      return await this.#service.read(query, { deadlineMillis, signal });
    } catch (error) {
      signal.throwIfAborted();
      if (!isScriptoriumError(error) || !(error.retriable || DEADLINES.includes(error.code))) throw error;
      await pause(RETRY_MILLIS);
      return null;
    }
  }
}
