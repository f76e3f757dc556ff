/**
 * Measures how long no write succeeds after the leader fails. A client writes one value after another, and the leader
 * is killed or frozen. The gap is the longest time between two acknowledgements around that moment. The client has to
 * detect the failure by itself.
 */

import { encodeCommand } from '../src/apps/kv/format.ts';
import { median } from '../src/base/statistics.ts';
import { Client } from '../src/node/client/client.ts';
import type { Cluster } from '../src/tools/cluster/cluster.ts';
import { until } from '../src/tools/cluster/until.ts';

/** Acknowledgements that must come before the leader goes, and after. */
const STEADY_WRITES = 300;

/** Writes without a pause, and records the longest time between two acknowledgements since `forget` was called. */
class Writer {
  readonly #client: Client;
  #lastAt = performance.now();
  #longestMillis = 0;
  #count = 0;
  #stopped = false;
  readonly #done: Promise<void>;

  constructor(client: Client) {
    this.#client = client;
    this.#done = this.#write();
  }

  /** Resolves when `count` more writes were acknowledged. */
  async more(count: number): Promise<void> {
    const target = this.#count + count;
    await until(`${count} writes`, () => (this.#count >= target ? true : undefined));
  }

  forget(): void {
    this.#longestMillis = 0;
  }

  get longestMillis(): number {
    return this.#longestMillis;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#done;
    await this.#client.close();
  }

  async #write(): Promise<void> {
    while (!this.#stopped) {
      const command = encodeCommand(['SET', 'gap', String(this.#count)].map((word) => Buffer.from(word)));
      try {
        await this.#client.propose(command);
      } catch {
        continue; // the write was lost with the leader or refused; the next acknowledgement ends the gap
      }
      const now = performance.now();
      this.#longestMillis = Math.max(this.#longestMillis, now - this.#lastAt);
      this.#lastAt = now;
      this.#count += 1;
    }
  }
}

/** One way in which a leader fails, and how it is brought back. */
export interface Loss {
  readonly name: string;
  leave(cluster: Cluster, id: string): void;
  comeBack(cluster: Cluster, id: string): Promise<void>;
}

export const KILLED: Loss = {
  name: 'kill -9',
  leave: (cluster, id) => cluster.process(id).kill('SIGKILL'),
  comeBack: async (cluster, id) => {
    await cluster.process(id).exited;
    await cluster.startWorker(id);
  },
};

export const FROZEN: Loss = {
  name: 'SIGSTOP',
  leave: (cluster, id) => cluster.process(id).kill('SIGSTOP'),
  comeBack: async (cluster, id) => {
    cluster.process(id).kill('SIGCONT');
    await until(`${id} to step down`, async () =>
      (await cluster.workerStatus(id))?.role === 'learner' ? true : undefined,
    );
  },
};

/** The write gaps in milliseconds of `rounds` losses, one after the other, each healed before the next. */
export async function writeGaps(cluster: Cluster, loss: Loss, rounds: number): Promise<number[]> {
  const writer = new Writer(await Client.connect({ workers: cluster.workers.map(({ address }) => address) }));
  const gaps: number[] = [];
  try {
    for (let round = 0; round < rounds; round += 1) {
      const { id } = await cluster.leader();
      await writer.more(STEADY_WRITES);
      writer.forget();
      loss.leave(cluster, id);
      await writer.more(STEADY_WRITES); // asking who leads first would add to the measured time
      gaps.push(writer.longestMillis);
      await loss.comeBack(cluster, id);
    }
  } finally {
    await writer.stop();
  }
  return gaps;
}

/** Formats the median, the maximum and all gaps, in whole milliseconds. */
export function describeGaps(loss: Loss, gaps: readonly number[]): string {
  const sorted = gaps.map(Math.round).toSorted((left, right) => left - right);
  return `${loss.name}: median ${median(sorted)} ms, max ${sorted.at(-1)} ms of ${sorted.join(', ')}`;
}
