/** Callers of both versions that write while the servers change. No call may fail, be lost, or take effect twice. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeCommand } from '../../../src/apps/kv/format.ts';
import type * as Main from '../../../src/index.ts';
import type * as Logs from '../../../src/logs.ts';
import { until } from '../../../src/tools/cluster/until.ts';

/** The modules that an application imports from one version of the package. */
export interface Library {
  readonly main: typeof Main;
  readonly logs: typeof Logs;
}

/** A connected client, with the version of the library that created it. */
export interface Caller extends Library {
  readonly client: Main.Client;
}

export interface Workload {
  write(caller: Caller, writer: number): Promise<void>;
  /** Throws unless `caller` reads exactly what was acknowledged. */
  verify(caller: Caller): Promise<void>;
}

const deadlineMillis = 30_000;
const WRITERS_PER_CALLER = 4;
/** Leaves the processor to the servers that start. */
const BETWEEN_MILLIS = 20;

/**
 * A workload of one counter. Its history is linearizable if no value is returned twice, and each value is above all
 * values that were known before its call.
 */
export function counter(): Workload {
  const increment = encodeCommand(['incr', 'n'].map((word) => Buffer.from(word)));
  const values = new Set<number>();
  let highest = 0;
  const write = async ({ client }: Caller): Promise<void> => {
    const before = highest;
    const { result } = await client.propose(increment, { deadlineMillis });
    const value = Number(Buffer.from(result).toString().slice(1));
    assert.ok(value > before && !values.has(value), `the counter gave ${value} after ${before}`);
    values.add(value);
    highest = Math.max(highest, value);
  };
  return {
    write,
    async verify(caller) {
      await write(caller);
      assert.equal(highest, values.size, 'each call took effect once');
    },
  };
}

/** A workload of one named log for each writer. Each record contains its writer and its index. */
export function namedLogs(): Workload {
  const lengths = new Map<number, number>();
  const recordOf = (writer: number, index: number): Buffer => Buffer.alloc(512, `${writer}/${index} `);
  const logOf = ({ logs, client }: Caller, writer: number) =>
    new logs.NamedLogs(client, { deadlineMillis }).log(`log-${writer}`);
  return {
    async write(caller, writer) {
      const index = (lengths.get(writer) ?? 0) + 1;
      assert.equal(await logOf(caller, writer).append(recordOf(writer, index)), index);
      lengths.set(writer, index);
    },
    async verify(caller) {
      for (const [writer, length] of lengths) {
        let count = 0;
        for await (const { bytes } of logOf(caller, writer).read())
          assert.ok(recordOf(writer, ++count).equals(bytes), `record ${count} of log ${writer} differs`);
        assert.equal(count, length);
      }
    },
  };
}

export class Load {
  readonly #answers: number[];
  readonly #all: Promise<unknown>;
  #isStopped = false;

  constructor(workload: Workload, callers: readonly Caller[]) {
    const writers = callers.flatMap((caller) => Array.from({ length: WRITERS_PER_CALLER }, () => caller));
    this.#answers = writers.map(() => 0);
    const write = async (caller: Caller, writer: number): Promise<void> => {
      for (; !this.#isStopped; this.#answers[writer]!++) {
        await workload.write(caller, writer);
        await pause(BETWEEN_MILLIS);
      }
    };
    this.#all = Promise.all(writers.map(write));
    this.#all.catch(() => {}); // reported by `more` and `stop`
  }

  get answers(): number {
    return this.#answers.reduce((sum, count) => sum + count, 0);
  }

  /** Resolves when each writer has got some more answers. Rejects with the error of a call that has failed. */
  async more(): Promise<void> {
    const wanted = this.#answers.map((count) => count + 10);
    const hasAll = () => this.#answers.every((count, writer) => count >= wanted[writer]!) || undefined;
    await Promise.race([this.#all, until('more answers', hasAll)]);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#all;
  }
}
