/** Callers that increment a counter while a test changes the cluster. Each call must take effect exactly once. */

import assert from 'node:assert/strict';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import type { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Throttle } from '../harness/throttle.ts';

const WRITERS = 4;
const deadlineMillis = 30_000;
export const INCREMENT = encodeCommand(['incr', 'n'].map((word) => Buffer.from(word)));

/** Concurrent callers of one client. If a call fails, `more` and `stop` reject with its error. */
export class Writers {
  answers = 0;
  client: Client;
  #stopped = false;
  readonly #throttle = new Throttle();
  readonly #all: Promise<unknown>;

  constructor(client: Client) {
    this.client = client;
    this.#all = Promise.all(Array.from({ length: WRITERS }, () => this.#write()));
    this.#all.catch(() => {}); // reported by `stop`
  }

  async more(): Promise<void> {
    const target = this.answers + 10 * WRITERS;
    const reached = until('more answers', () => this.answers >= target || undefined);
    await this.#throttle.fullDuring(Promise.race([this.#all, reached]));
  }

  /** Rejects with the error of a call that has failed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#all;
    const { result } = await this.client.propose(INCREMENT, { deadlineMillis });
    assert.equal(Buffer.from(result).toString(), `:${this.answers + 1}\r\n`, 'each call took effect once');
    await this.client.close();
  }

  async #write(): Promise<void> {
    while (!this.#stopped) {
      await this.client.propose(INCREMENT, { deadlineMillis });
      this.answers += 1;
      await this.#throttle.next();
    }
  }
}
