/** Writes to a cluster of chain-machine.ts, and notes what it was told. So it knows the state at each index without an archive. */

import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { Client } from '../../../src/node/client/client.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { budget } from '../../harness/tier.ts';

const WRITERS = 8;
const COMMANDS = 4;
const COMMAND_BYTES = 512;
/** Leaves the processors to the servers. */
const PAUSE_MILLIS = budget(50, 5);

interface Acknowledged {
  readonly index: number;
  readonly state: string;
}

export class ChainLoad {
  /** The nth command of the log is at n - 1. */
  readonly acknowledged: Acknowledged[] = [];
  failures = 0;
  #isStopped = false;
  readonly #client: Client;
  readonly #writers: Promise<unknown>;

  constructor(client: Client) {
    this.#client = client;
    this.#writers = Promise.all(Array.from({ length: WRITERS }, () => this.#write()));
  }

  /** Resolves when a write has been acknowledged that began after this call. */
  async more(): Promise<void> {
    const underWay = this.acknowledged.length + WRITERS * COMMANDS;
    await until('more writes', () => this.acknowledged.length > underWay || undefined);
  }

  get lastIndex(): number {
    return this.acknowledged.at(-1)?.index ?? 0;
  }

  stateAt(index: number): string {
    return this.acknowledged.findLast((one) => one !== undefined && one.index <= index)?.state ?? '0:';
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#client.close();
    await this.#writers;
  }

  async #write(): Promise<void> {
    for (; !this.#isStopped; await pause(PAUSE_MILLIS)) {
      const commands = Array.from({ length: COMMANDS }, () => randomBytes(COMMAND_BYTES));
      const applied = await this.#client.proposeBatch(commands, { deadlineMillis: 30_000 }).catch(() => null);
      if (applied === null) this.failures += 1;
      for (const [position, result] of applied?.results.entries() ?? []) {
        const state = Buffer.from(result as Uint8Array).toString();
        this.acknowledged[Number.parseInt(state, 10) - 1] = { index: applied!.firstIndex + position, state };
      }
    }
  }
}
