/** An engine that is written against the public interface alone: it throws dice, which no state machine may. */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { test } from 'node:test';
import {
  type Engine,
  type EngineBatch,
  type EngineContext,
  type EngineLog,
  type EngineServer,
  MAX_ENTRY_BYTES,
  type SnapshotBase,
  type StateCopy,
} from '../../../src/service.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { startRig } from '../../harness/cluster.ts';

const TIMEOUT = { deadlineMillis: 600_000 };

/** A throw counts only when it comes back from the log, so this state never has what is not committed. */
class DiceServer implements EngineServer {
  readonly version = '1';
  readonly whyNotReady = null;
  readonly throws: number[] = [];
  log: EngineLog | null = null;
  #base: SnapshotBase | null = null;

  /** Undefined if it may not execute commands now. */
  throwDie(): number | undefined {
    const [term, pips] = [this.#base?.id.term ?? 0, randomInt(1, 7)];
    return this.log?.append(term, Uint8Array.of(pips)) === true ? pips : undefined;
  }

  async restore(blocks: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const block of blocks) this.throws.push(...block);
  }

  begin(log: EngineLog): void {
    this.log = log;
    this.#base = log.start;
  }

  async apply(batches: readonly EngineBatch[]): Promise<void> {
    for (const { entries, base } of batches) {
      for (const entry of entries) this.throws.push(...entry);
      this.#base = base;
    }
  }

  async copy(): Promise<StateCopy> {
    const block = Uint8Array.from(this.throws);
    return {
      base: this.#base!,
      async *blocks() {
        yield block;
      },
      close() {},
    };
  }

  changed(): void {}

  async stop(): Promise<void> {}
}

class Dice implements Engine {
  readonly name = 'dice';
  server = new DiceServer();
  worker: EngineContext | null = null;

  status(): object {
    return { throws: this.server.throws };
  }

  async start(worker: EngineContext): Promise<EngineServer> {
    this.worker = worker;
    this.server = new DiceServer();
    return this.server;
  }
}

test('an engine is built again from its snapshot and the log, and its worker takes no calls', async (context) => {
  const dice = new Dice();
  const worker = await (await startRig(context)).startWorker('w1', { machine: dice });
  const throws: number[] = [];
  const throwDie = async (): Promise<void> => {
    throws.push(await until('the lead', async () => dice.server.throwDie()));
    await until('the commit', async () => dice.server.throws[throws.length - 1]);
  };
  await throwDie();
  const { id } = await worker.takeSnapshot();
  await throwDie();
  dice.worker?.died(new Error('the dice fell off the table'));
  await throwDie();
  assert.deepEqual(dice.server.log?.start?.id, id);
  assert.deepEqual(worker.status().engine, { throws });

  const refusal = { code: 'BAD_OPTION', message: /connect a client of dice/ };
  await assert.rejects(worker.propose(Uint8Array.of(6), TIMEOUT), refusal);
  await assert.rejects(worker.read(new Uint8Array(0), TIMEOUT), refusal);
  assert.throws(() => dice.server.log?.append(1, new Uint8Array(MAX_ENTRY_BYTES + 1)), { code: 'TOO_LARGE' });
});
