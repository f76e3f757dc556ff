/**
 * The client's side of watched queries, which yield a new answer whenever the answer changes.
 *
 * Watching is long polling. The client sends the query with the hash of the answer that it has, and the worker replies
 * once the answer has another hash. A watcher (one running iteration) sends a request only when its reader wants the
 * next answer. So a slow reader skips answers, and nothing is buffered. Watchers with the same query and the same hash
 * share one request.
 */

import { onAbort } from '../../../base/abort.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { type ChangeRequest, type LongPoll, LongPolls, WAIT_MILLIS } from '../../logs/client/long-polls.ts';
import { ANY_CHANGE, asKey, NO_HASH, WATCH_REPLY, WATCH_REQUEST, type WatchReply } from '../format/watch.ts';
import { readFailure } from './outcomes.ts';

/**
 * The most long polls that one client keeps open. A worker allows 4096 unanswered queries on one link, so this leaves
 * three quarters of them for the client's other queries.
 */
export const MAX_WAITING_READS = 1024;

interface Reply extends WatchReply {
  /** The number of the request that this reply answers. Requests are numbered in the order in which they are sent. */
  readonly request: number;
  /** The number of the newest request that had been sent when this reply arrived. */
  readonly lastSent: number;
}

interface Watcher {
  resolve(reply: Reply | null): void;
  reject(error: unknown): void;
}

interface Request {
  readonly watchers: Set<Watcher>;
  /** Aborted when the last watcher has left. */
  readonly unwanted: AbortController;
}

export class Watches {
  readonly #reads: LongPolls;
  /** The open requests. The key is the hash of the answer that the watchers already have, followed by the query. */
  readonly #requests = new Map<string, Request>();
  #lastSent = 0;

  constructor(service: LogService) {
    this.#reads = new LongPolls(service, anyChange(), MAX_WAITING_READS);
  }

  /** Yields the current answer to `query`, and then each answer that differs from the last, until `signal` aborts. */
  async *answers(query: Uint8Array, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    let seen = { hash: NO_HASH, lastSent: this.#lastSent };
    while (!signal.aborted) {
      const reply = await this.#ask(query, seen.hash, signal);
      // A shared request may have been sent before this watcher began, or before it got its last answer. The reply to
      // such a request may show an older state, so it is ignored.
      if (reply === null || reply.hash === seen.hash || reply.request <= seen.lastSent) continue;
      seen = { hash: reply.hash, lastSent: reply.lastSent };
      if (!signal.aborted) yield reply.answer;
    }
  }

  /**
   * Waits for the next reply to `query`. Shares an open request with the same query and hash, if there is one. Resolves
   * with null if `signal` aborts.
   */
  #ask(query: Uint8Array, knownHash: string, signal: AbortSignal): Promise<Reply | null> {
    const key = knownHash + asKey(query);
    const { watchers, unwanted } = this.#requests.get(key) ?? this.#start(key, query, knownHash);
    let cancel: () => void;
    return new Promise<Reply | null>((resolve, reject) => {
      const watcher = { resolve, reject };
      watchers.add(watcher);
      cancel = onAbort(signal, () => {
        resolve(null);
        if (!watchers.delete(watcher) || watchers.size > 0) return;
        this.#requests.delete(key);
        unwanted.abort();
      });
    }).finally(() => cancel());
  }

  #start(key: string, query: Uint8Array, knownHash: string): Request {
    const request = { watchers: new Set<Watcher>(), unwanted: new AbortController() };
    const end = (settle: (watcher: Watcher) => void): void => {
      if (request.unwanted.signal.aborted) return;
      this.#requests.delete(key);
      for (const watcher of request.watchers) settle(watcher);
      request.watchers.clear();
    };
    this.#requests.set(key, request);
    this.#send(query, knownHash, request.unwanted.signal).then(
      (reply) => end(({ resolve }) => resolve(reply)),
      (error: unknown) => end(({ reject }) => reject(readFailure(error))),
    );
    return request;
  }

  async #send(query: Uint8Array, knownHash: string, signal: AbortSignal): Promise<Reply> {
    const request = ++this.#lastSent;
    const poll: LongPoll<WatchReply> = {
      key: '',
      query: (waitMillis) => WATCH_REQUEST.encode({ waitMillis, knownHash, query }),
      decode: WATCH_REPLY.decode,
      isIdle: ({ hash }) => hash === knownHash,
    };
    const reply =
      knownHash === NO_HASH
        ? poll.decode(await this.#reads.ask(poll.query(0), signal))
        : await this.#reads.next(poll, signal);
    return { ...reply, request, lastSent: this.#lastSent };
  }
}

/**
 * Creates the long poll that all further watchers share once `MAX_WAITING_READS` long polls are open. The worker cannot
 * know which queries a change of the state affects. So this poll returns after any change, and each watcher that shares
 * it then repeats its own query.
 */
function anyChange(): ChangeRequest {
  let knownHash = NO_HASH;
  return {
    query: () => WATCH_REQUEST.encode({ waitMillis: WAIT_MILLIS, knownHash, query: ANY_CHANGE }),
    changedKeys(answer) {
      const before = knownHash;
      knownHash = WATCH_REPLY.decode(answer).hash;
      return knownHash === before ? [] : null;
    },
  };
}
