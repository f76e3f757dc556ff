/** An engine that throws dice, which no state machine may. Give `new Dice()` to `startWorker` as the option `machine`. */
import { randomInt } from 'node:crypto';
import type {
  Engine,
  EngineBatch,
  EngineContext,
  EngineLog,
  EngineServer,
  SnapshotBase,
  StateCopy,
} from 'scriptorium/service';

/** A throw counts only when it comes back from the log, so this state never has what is not committed. */
export class DiceServer implements EngineServer {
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

export class Dice implements Engine {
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
