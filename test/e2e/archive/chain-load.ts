/** Writes to a cluster of chain-machine.ts, and notes what it was told. So it knows the state at each index without an archive. */
import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { Client } from '../../../src/node/client/client.ts';

const WRITERS = 8;
const COMMANDS = 4;
const COMMAND_BYTES = 512;
/** Leaves the processors to the servers. */
const PAUSE_MILLIS = 5;

export interface Acknowledged {
  readonly index: number;
  readonly state: string;
  /** By `performance.now`. */
  readonly atMillis: number;
}

export class ChainLoad {
  /** The nth command of the log is at n - 1. */
  readonly acknowledged: Acknowledged[] = [];
  #figures = { writes: 0, failures: 0, longestMillis: 0 };
  #isStopped = false;
  /** When each writer's call began. */
  readonly #waiting = new Map<number, number>();
  readonly #client: Client;
  readonly #writers: Promise<unknown>;

  constructor(client: Client) {
    this.#client = client;
    this.#writers = Promise.all(Array.from({ length: WRITERS }, (_, writer) => this.#write(writer)));
  }

  /** Since the last call. A write that still waits counts with its time so far. */
  takeFigures() {
    const figures = this.#figures;
    for (const began of this.#waiting.values())
      figures.longestMillis = Math.max(figures.longestMillis, performance.now() - began);
    this.#figures = { writes: 0, failures: 0, longestMillis: 0 };
    return figures;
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

  async #write(writer: number): Promise<void> {
    for (; !this.#isStopped; await pause(PAUSE_MILLIS)) {
      const began = performance.now();
      this.#waiting.set(writer, began);
      const commands = Array.from({ length: COMMANDS }, () => randomBytes(COMMAND_BYTES));
      const applied = await this.#client.proposeBatch(commands, { deadlineMillis: 30_000 }).catch(() => null);
      const atMillis = performance.now();
      this.#waiting.delete(writer);
      this.#figures.longestMillis = Math.max(this.#figures.longestMillis, atMillis - began);
      this.#figures[applied === null ? 'failures' : 'writes'] += COMMANDS;
      for (const [position, result] of applied?.results.entries() ?? []) {
        const state = Buffer.from(result as Uint8Array).toString();
        this.acknowledged[Number.parseInt(state, 10) - 1] = { index: applied!.firstIndex + position, state, atMillis };
      }
    }
  }
}
