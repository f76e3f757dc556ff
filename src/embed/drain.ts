/** Lets the application finish what it does through a node, before that stops. */
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';
import type { Caller } from './channel/caller.ts';

/** A call of the application may take several of the node, one after the other. Under steady load there is always a next one. */
const MAX_ROUNDS = 4;

interface Loop {
  end(): void;
  readonly ended: Promise<void>;
}

export class Drain {
  readonly #caller: Caller;
  readonly #report: (error: unknown) => void;
  readonly #loops = new Set<Loop>();

  /** `report` gets what a loop throws when it is told to end. */
  constructor(caller: Caller, report: (error: unknown) => void) {
    this.#report = report;
    this.#caller = caller;
  }

  /** See `LogService.onStop`. */
  add(end: () => void): () => void {
    let done: () => void;
    const ended = new Promise<void>((resolve) => {
      done = resolve;
    });
    const loop = { end, ended };
    this.#loops.add(loop);
    return () => {
      this.#loops.delete(loop);
      done();
    };
  }

  /** Afterwards the caller is closed. Resolves with false if the time was up first. */
  async run(millis: number): Promise<boolean> {
    let cancel = (): void => {};
    const timeUp = new Promise<boolean>((resolve) => {
      cancel = setStallAwareTimeout(systemClock, millis, () => resolve(false));
    });
    const isDrained = await Promise.race([this.#drain().then(() => true), timeUp]);
    cancel();
    this.#close();
    return isDrained;
  }

  async #drain(): Promise<void> {
    await this.#endLoops();
    for (let round = 0; round < MAX_ROUNDS; round++) {
      await new Promise<void>((resolve) => systemClock.soon(resolve)); // batches leave at the end of their tick
      await Promise.all([this.#endLoops(), this.#caller.settled()]);
    }
    this.#close();
    await this.#caller.settled();
  }

  #close(): void {
    void this.#endLoops();
    this.#caller.close('the node was stopped');
  }

  async #endLoops(): Promise<void> {
    const loops = [...this.#loops];
    this.#loops.clear();
    const endOne = async ({ end, ended }: Loop): Promise<void> => {
      await Promise.race([ended, Promise.resolve(end()).then(() => ended)]);
    };
    await Promise.all(loops.map((loop) => endOne(loop).catch(this.#report)));
  }
}
