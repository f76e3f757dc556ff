/**
 * Writes to a simulated cluster and records the answers. `check` compares those answers with the cluster's final state.
 */
import type { Client, ScriptoriumError } from '../../../src/index.ts';
import { demand } from '../violation.ts';
import type { Cluster } from './cluster.ts';
import { answerTo, type Line } from './ledger.ts';

/** Large, so that a hundred commands lead to a snapshot. */
export const COMMAND_BYTES = 12 * 1024;
const RECOVERY_MILLIS = 90_000;

interface Told {
  readonly command: number;
  readonly index: number;
  readonly answer: string;
}

export function commandOf(number: number, length = COMMAND_BYTES): Buffer {
  const bytes = Buffer.alloc(length);
  bytes.writeUInt32LE(number);
  return bytes;
}

export class Workload {
  readonly told: Told[] = [];
  commandBytes = COMMAND_BYTES;
  readonly #cluster: Cluster;
  readonly #refused = new Set<number>();
  #commands = 0;
  #writers: Promise<void>[] = [];
  #isWriting = false;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Two clients write some twenty commands a second, until `rest`. */
  write(): void {
    this.#isWriting = true;
    this.#writers = ['c1', 'c2'].map((name) => this.#keepWriting(name));
  }

  async rest(): Promise<void> {
    this.#isWriting = false;
    await Promise.all(this.#writers);
  }

  /** Resolves with false if the command was not acknowledged. */
  async propose(client: Client, deadlineMillis?: number): Promise<boolean> {
    const command = ++this.#commands;
    try {
      const { index, result } = await client.propose(
        commandOf(command, this.commandBytes),
        deadlineMillis === undefined ? {} : { deadlineMillis },
      );
      this.told.push({ command, index, answer: Buffer.from(result).toString() });
      return true;
    } catch (error) {
      const { code, outcome, message } = error as ScriptoriumError;
      if (outcome === undefined) throw error;
      if (outcome === 'not-executed') this.#refused.add(command);
      this.#cluster.world.note(`command ${command}: ${code}, ${outcome}: ${message}`);
      return false;
    }
  }

  /** Waits until `count` more commands are acknowledged. */
  async demandWrites(count: number, invariant: string, millis = RECOVERY_MILLIS): Promise<void> {
    const before = this.told.length;
    const isDone = await this.#cluster.world.until(millis, () => this.told.length >= before + count);
    demand(isDone, invariant, () => `${this.told.length - before} of ${count} writes in ${millis} ms`);
  }

  /**
   * The main check of most scenarios. It restarts all workers, so that only the scribes have the state. The state that
   * the new workers rebuild must explain every answer in `told`, with the version of the code that gave that answer.
   */
  async check(told: readonly Told[] = this.told): Promise<readonly Line[]> {
    const cluster = this.#cluster;
    await this.rest();
    for (const worker of cluster.workers) cluster.kill(worker);
    cluster.startAll();
    const client = await cluster.connect('checker');
    const state = await client.read(Buffer.of(0), { deadlineMillis: RECOVERY_MILLIS }).catch((error: Error) => error);
    demand(!(state instanceof Error), 'state-not-rebuilt', () => String(state));
    await client.close();
    const lines: readonly Line[] = JSON.parse(Buffer.from(state).toString());
    for (const { command, index, answer } of told) {
      const rebuilt = answerTo(lines.slice(0, Number.parseInt(answer, 10)));
      demand(rebuilt === answer, 'answer-not-rebuilt', () => `${command} at ${index}: "${answer}", now "${rebuilt}"`);
    }
    const seen = new Set<number>();
    for (const [command] of lines) {
      demand(!seen.has(command), 'answer-not-rebuilt', () => `${command} took effect twice`);
      demand(!this.#refused.has(command), 'answer-not-rebuilt', () => `${command} was refused, and took effect`);
      seen.add(command);
    }
    return lines;
  }

  async #keepWriting(name: string): Promise<void> {
    const { world } = this.#cluster;
    const random = world.random.fork();
    const client = await this.#cluster.connect(name);
    while (this.#isWriting) {
      await this.propose(client);
      await world.sleep(random.integer(0, 200));
    }
    await client.close();
  }
}
