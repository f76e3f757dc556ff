/** Gives the load of the linearizability checker access to the key-value store over the Redis protocol. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Reply } from '../../src/apps/resp/reply-parser.ts';
import type { Action } from '../../src/tools/stress/linearizability/history.ts';
import { type CallOutcome, interpret, type StoreAccess, wordsOf } from '../../src/tools/stress/store-access.ts';
import { RedisClient } from '../harness/redis-client.ts';

const RETRY_MILLIS = 20;

/** Talks to one worker at a time and goes on to the next when the connection ends. */
export class RedisAccess implements StoreAccess {
  readonly #addresses: readonly string[];
  #next: number;
  #client: RedisClient | undefined;
  #closed = false;

  /** Begins with the address at `first`. */
  constructor(addresses: readonly string[], first: number) {
    this.#addresses = addresses;
    this.#next = first;
  }

  async ready(): Promise<void> {
    while (this.#client?.open !== true && !this.#closed) {
      const address = this.#addresses[this.#next % this.#addresses.length]!;
      this.#next += 1;
      try {
        this.#client = await RedisClient.connect(address);
      } catch {
        await pause(RETRY_MILLIS);
      }
    }
  }

  async call(key: string, action: Action): Promise<CallOutcome> {
    if (this.#client?.open !== true) return { kind: 'not-executed', why: 'no connection' };
    let reply: Reply;
    try {
      reply = await this.#client.call(...wordsOf(key, action));
    } catch (error) {
      return { kind: 'unknown', why: (error as Error).message };
    }
    return interpret(action, reply);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#client?.close();
  }
}
