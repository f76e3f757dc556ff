/**
 * Long polling: lets requests wait until the answer to their query has changed. However many wait for one query, it is
 * evaluated once after commands were applied, and they wake only if its answer differs. Nothing runs while nothing is
 * applied.
 */
import { createHash } from 'node:crypto';
import { type Caller, randomHex, type WorkerContext } from '../../../service.ts';
import { Waiters } from '../../logs/server/waiters.ts';
import { asKey, WATCH_REPLY, type WatchRequest } from '../format/watch.ts';

interface Evaluation {
  readonly hash: string;
  /** Encoded once for all who wait. */
  readonly reply: Uint8Array;
}

const hashOf = (bytes: Uint8Array): string => asKey(createHash('sha256').update(bytes).digest());

class SharedQuery {
  requests = 0;
  /** Shows all commands that were applied before it is read. */
  latest: Promise<Evaluation>;
  readonly #read: () => Promise<Uint8Array>;
  readonly #wake: () => void;
  #hash: string | null = null;
  #isQueued = false;

  constructor(read: () => Promise<Uint8Array>, wake: () => void) {
    this.#read = read;
    this.#wake = wake;
    this.latest = this.#evaluate();
  }

  /** One evaluation runs and at most one waits, so a query that is slower than the commands skips states. */
  invalidate(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    const evaluate = (): Promise<Evaluation> => this.#evaluate();
    this.latest = this.latest.then(evaluate, evaluate);
    this.latest.catch(this.#wake);
  }

  async #evaluate(): Promise<Evaluation> {
    this.#isQueued = false;
    const answer = await this.#read();
    const hash = hashOf(answer);
    if (hash !== this.#hash) this.#wake();
    this.#hash = hash;
    return { hash, reply: WATCH_REPLY.encode({ hash, answer }) };
  }
}

export class WatchedQueries {
  readonly #host: Pick<WorkerContext, 'barrier' | 'readApplied'>;
  readonly #waiters = new Waiters();
  /** By the hash of the query. Only those for which a request is open. */
  readonly #queries = new Map<string, SharedQuery>();
  /** Together the answer to ANY_CHANGE. */
  readonly #id = randomHex(16);
  #changes = 0;

  constructor(host: Pick<WorkerContext, 'barrier' | 'readApplied'>) {
    this.#host = host;
  }

  /** Linearizable, so a caller that asks one request after the other never goes back in time, whichever workers answer. */
  async read({ query, knownHash, waitMillis }: WatchRequest, caller: Caller): Promise<Uint8Array> {
    const key = hashOf(query);
    let shared: SharedQuery | undefined;
    try {
      const { hash, reply } = await this.#waiters.until({
        logs: [key],
        millis: waitMillis,
        caller,
        attempt: async () => {
          if (shared === undefined) {
            await this.#host.barrier(caller.timeoutMillis);
            shared = this.#join(key, query);
          }
          return await shared.latest;
        },
        isFinal: ({ hash }) => hash !== knownHash,
      });
      return hash === knownHash ? WATCH_REPLY.encode({ hash, answer: new Uint8Array(0) }) : reply;
    } finally {
      if (shared !== undefined && --shared.requests === 0) this.#queries.delete(key);
    }
  }

  /** Called when commands were applied, or other code has taken over. */
  applied(): void {
    this.#changes++;
    for (const shared of this.#queries.values()) shared.invalidate();
  }

  stop(): void {
    this.#waiters.stop();
  }

  #join(key: string, query: Uint8Array): SharedQuery {
    let shared = this.#queries.get(key);
    if (shared === undefined) {
      const copy = new Uint8Array(query); // it may outlive the request that has brought it
      shared = new SharedQuery(
        copy.length === 0
          ? async () => Buffer.from(`${this.#id} ${this.#changes}`)
          : () => this.#host.readApplied(copy),
        () => this.#waiters.changed(key),
      );
      this.#queries.set(key, shared);
    }
    shared.requests++;
    return shared;
  }
}
