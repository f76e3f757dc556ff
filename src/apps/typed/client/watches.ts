/**
 * The watched queries of one client. A watcher asks only when its reader wants the next answer, so a slow one skips
 * answers and holds none. Watchers that wait for the same answer to change share one request.
 */

import { onAbort } from '../../../base/abort.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { type ChangeRequest, type LongPoll, LongPolls, WAIT_MILLIS } from '../../logs/client/long-polls.ts';
import { ANY_CHANGE, asKey, NO_HASH, WATCH_REPLY, WATCH_REQUEST, type WatchReply } from '../format/watch.ts';
import { readFailure } from './outcomes.ts';

/** A quarter of the queries that a link takes. */
export const MAX_WAITING_READS = 1024;

interface Reply extends WatchReply {
  /** Requests are numbered as they are sent: the one that this answers, and the last one before this came. */
  readonly request: number;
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
  /** By the hash that their watchers have, and the query. */
  readonly #requests = new Map<string, Request>();
  #lastSent = 0;

  constructor(service: LogService) {
    this.#reads = new LongPolls(service, anyChange(), MAX_WAITING_READS);
  }

  /** Yields the present answer to `query`, and then each that differs from the one before, until `signal` is aborted. */
  async *answers(query: Uint8Array, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    let seen = { hash: NO_HASH, lastSent: this.#lastSent };
    while (!signal.aborted) {
      const reply = await this.#ask(query, seen.hash, signal);
      // A request that was under way before this watcher began, or got its last answer, may bring an older state.
      if (reply === null || reply.hash === seen.hash || reply.request <= seen.lastSent) continue;
      seen = { hash: reply.hash, lastSent: reply.lastSent };
      if (!signal.aborted) yield reply.answer;
    }
  }

  /** Null once `signal` is aborted. */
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
    const end = (tell: (watcher: Watcher) => void): void => {
      if (request.unwanted.signal.aborted) return;
      this.#requests.delete(key);
      for (const watcher of request.watchers) tell(watcher);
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

/** A worker cannot tell which queries a change concerns, so all are asked again. */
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
