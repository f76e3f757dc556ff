/**
 * The reads of all followers of one client. They outlive a time without a leader, and however many followers there are,
 * only a bounded number of requests is under way: the first followers wait with a read each, which is fastest, and all
 * others share one request for the names of logs that have changed.
 */
import { type ErrorCode, idleClock, isScriptoriumError, type LogService, onAbort, pause } from '../../../service.ts';
import { type Changes, type ChangesQuery, decodeChanges, encodeChangesQuery, NO_MARK } from '../format/changes.ts';
import { decodePage, encodeRead, type Page } from '../format/queries.ts';
import type { Position } from './position.ts';
import type { LogsOptions } from './sender.ts';

/** After this, a follower asks again, and so learns if its worker is cut off from the others. */
export const WAIT_MILLIS = 5000;
const MAX_WAITING_READS = 128;
/** Most reads at a time that do not wait. */
const MAX_PLAIN_READS = 64;
const DEADLINE_MILLIS = { default: 5000, max: 600_000 };
const RETRY_MILLIS = 50;
const DEADLINES: readonly ErrorCode[] = ['DEADLINE_BEFORE_SEND', 'DEADLINE_EXCEEDED'];

/** One follower that waits for its log to change. */
interface Watcher {
  resolve(): void;
  reject(error: unknown): void;
}

/** Each follower passes a signal of its own. When it is aborted, its calls reject at once. */
export class FollowReads {
  readonly #service: LogService;
  readonly #deadlineMillis: number;
  #waitingReads = 0;
  #plainReads = 0;
  /** Those whose turn to read has not come. */
  readonly #queue = new Set<() => void>();
  readonly #watchers = new Map<string, Set<Watcher>>();
  #mark = NO_MARK;
  #isWatching = false;

  constructor(service: LogService, { deadlineMillis = DEADLINE_MILLIS.default }: LogsOptions) {
    this.#service = service;
    this.#deadlineMillis = deadlineMillis;
  }

  /** The page at `position`, even if it is empty. */
  async page(position: Position, signal: AbortSignal): Promise<Page> {
    return decodePage(await this.ask(encodeRead(position.query()), signal));
  }

  /** The page at `position`. If it would be empty, this waits for a while, or until the log has changed. */
  nextPage(position: Position, signal: AbortSignal): Promise<Page> {
    return this.#waitingReads < MAX_WAITING_READS ? this.#waitAlone(position, signal) : this.#watch(position, signal);
  }

  async changes(query: ChangesQuery, signal: AbortSignal): Promise<Changes> {
    return decodeChanges(await this.#read(encodeChangesQuery(query), query.waitMillis, signal));
  }

  /** For a query that does not wait. */
  async ask(query: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    if (this.#plainReads < MAX_PLAIN_READS) this.#plainReads++;
    else await this.#turn(signal);
    try {
      return await this.#read(query, 0, signal);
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

  async #waitAlone(position: Position, signal: AbortSignal): Promise<Page> {
    const release = (): void => void this.#waitingReads--;
    this.#waitingReads++;
    try {
      return decodePage(await this.#read(encodeRead(position.query(WAIT_MILLIS)), WAIT_MILLIS, signal));
    } finally {
      // A worker does not hear of an abort over the network, so the request counts until its time is up.
      if (signal.aborted) idleClock.setTimer(WAIT_MILLIS, release);
      else release();
    }
  }

  /** Listens before it reads, so that no change falls in between. */
  async #watch(position: Position, signal: AbortSignal): Promise<Page> {
    const { log } = position;
    const watchers = this.#watchers.get(log) ?? new Set<Watcher>();
    let watcher!: Watcher;
    const changed = new Promise<void>((resolve, reject) => {
      watcher = { resolve, reject };
    });
    changed.catch(() => {}); // not awaited if the page has something
    this.#watchers.set(log, watchers.add(watcher));
    const cancel = onAbort(signal, () => watcher.reject(signal.reason));
    if (!this.#isWatching) void this.#hearOfChanges();
    try {
      const page = await this.page(position, signal);
      const isIdle = page.end === position.from && page.id === position.id && !page.isClosed;
      if (isIdle && position.gapBefore(page) === null) await changed;
      return page;
    } finally {
      cancel();
      watchers.delete(watcher);
      if (watchers.size === 0) this.#watchers.delete(log);
    }
  }

  async #hearOfChanges(): Promise<void> {
    this.#isWatching = true;
    try {
      while (this.#watchers.size > 0) {
        const query = encodeChangesQuery({ prefix: '', mark: this.#mark, waitMillis: WAIT_MILLIS });
        const answer = await this.#attempt(query, WAIT_MILLIS, undefined);
        if (answer === null) continue;
        const { mark, logs } = decodeChanges(answer);
        this.#mark = mark;
        for (const log of logs ?? this.#watchers.keys())
          for (const watcher of this.#watchers.get(log) ?? []) watcher.resolve();
      }
    } catch (error) {
      for (const watchers of this.#watchers.values()) for (const watcher of watchers) watcher.reject(error);
    } finally {
      this.#isWatching = false;
    }
  }

  async #read(query: Uint8Array, waitMillis: number, signal: AbortSignal): Promise<Uint8Array> {
    for (;;) {
      const answer = await this.#attempt(query, waitMillis, signal);
      if (answer !== null) return answer;
    }
  }

  #attempt(query: Uint8Array, waitMillis: number, signal: AbortSignal | undefined): Promise<Uint8Array | null> {
    return tryRead(this.#service, query, Math.min(waitMillis + this.#deadlineMillis, DEADLINE_MILLIS.max), signal);
  }
}

/** Null, after a short pause, if nobody answers at the moment. */
export async function tryRead(
  service: LogService,
  query: Uint8Array,
  deadlineMillis: number,
  signal: AbortSignal | undefined,
): Promise<Uint8Array | null> {
  signal?.throwIfAborted();
  try {
    return await service.read(query, { deadlineMillis, ...(signal && { signal }) });
  } catch (error) {
    signal?.throwIfAborted();
    if (!isScriptoriumError(error) || !(error.retriable || DEADLINES.includes(error.code))) throw error;
    await pause(RETRY_MILLIS);
    return null;
  }
}
