/**
 * Long polling for the readers of one client. A reader follows a named log, or watches a query of a typed state
 * machine. A long poll is a read that the worker does not answer until it has something new to return.
 *
 * There may be thousands of readers, and one long poll for each would crowd out the client's other calls. So readers
 * wait in one of two ways:
 * - Up to `maxWaitingReads` readers have a long poll of their own, which is fastest.
 * - Each further reader waits for a key, such as the name of its log, to change. One shared long poll asks which keys
 *   have changed. A reader reads again when the answer contains its key.
 *
 * Reads are retried while the cluster has no leader.
 */

import { onAbort } from '../../../base/abort.ts';
import { idleClock, pause } from '../../../base/clock.ts';
import { type ErrorCode, isScriptoriumError } from '../../../base/errors.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { beginLoop } from './loop.ts';

/** How long one long poll waits at most. Without a limit, a reader would not notice that its worker is unreachable. */
export const WAIT_MILLIS = 5000;
/** Maximum number of concurrent plain reads, which are reads that the worker answers without waiting. */
const MAX_PLAIN_READS = 64;
const DEADLINE_MILLIS = { default: 5000, max: 600_000 };
const RETRY_MILLIS = 50;
const DEADLINES: readonly ErrorCode[] = ['DEADLINE_BEFORE_SEND', 'DEADLINE_EXCEEDED'];

/** The shared request that asks which keys have changed. An implementation remembers which changes it has seen. */
export interface ChangeRequest {
  /** Encodes the query, which must wait at the worker for at most WAIT_MILLIS. */
  query(): Uint8Array;
  /** Decodes an answer into the keys that have changed since the previous answer. Null if any key may have changed. */
  changedKeys(answer: Uint8Array): readonly string[] | null;
}

/** The read that one reader repeats, and the key whose changes can affect its answer. */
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

/** Runs the reads of many readers. Each reader passes its own signal, whose abort immediately rejects its calls. */
export class LongPolls {
  readonly #service: LogService;
  readonly #changes: ChangeRequest;
  readonly #maxWaitingReads: number;
  readonly #deadlineMillis: number;
  #waitingReads = 0;
  #plainReads = 0;
  /** Callbacks that start the plain reads that are waiting for a free slot, oldest first. */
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

  /**
   * Performs the read `poll`. If the answer has nothing new, waits until the poll's key changes or the wait times out.
   * The returned answer may still have nothing new, so call this in a loop.
   */
  next<Answer>(poll: LongPoll<Answer>, signal: AbortSignal): Promise<Answer> {
    return this.#waitingReads < this.#maxWaitingReads ? this.#waitAlone(poll, signal) : this.#watch(poll, signal);
  }

  /** Sends a query that the worker answers without waiting. Queues it if MAX_PLAIN_READS are already running. */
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

  /** Waits in the queue of plain reads. Resolves when a finished read hands over its slot. */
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
      // The worker is not notified of an abort, so the request keeps waiting there. Count it until that wait is over.
      if (signal.aborted) idleClock.setTimer(WAIT_MILLIS, release);
      else release();
    }
  }

  /** Waits through the shared request. Registers for changes before reading, so that no change in between is missed. */
  async #watch<Answer>(poll: LongPoll<Answer>, signal: AbortSignal): Promise<Answer> {
    const { key } = poll;
    const watchers = this.#watchers.get(key) ?? new Set<Watcher>();
    let watcher!: Watcher;
    const changed = new Promise<void>((resolve, reject) => {
      watcher = { resolve, reject };
    });
    changed.catch(() => {}); // Avoids an unhandled rejection: `changed` is not awaited if the answer has news.
    this.#watchers.set(key, watchers.add(watcher));
    const cancel = onAbort(signal, () => watcher.reject(signal.reason));
    if (!this.#isWatching) void this.#watchChanges();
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

  /** Repeats the shared request for as long as there are watchers, and wakes the watchers whose keys have changed. */
  async #watchChanges(): Promise<void> {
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

  /** Sends a query that may wait up to `waitMillis`, and retries until it is answered. No concurrency limit applies. */
  async read(query: Uint8Array, waitMillis: number, signal: AbortSignal): Promise<Uint8Array> {
    for (;;) {
      const answer = await this.#attempt(query, waitMillis, signal);
      if (answer !== null) return answer;
    }
  }

  /** Sends the query once. After a temporary failure or a missed deadline, pauses briefly and resolves with null. */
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
