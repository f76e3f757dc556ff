/**
 * The first phase of `node.stop()`. It ends the application's long-running loops, such as consumers, and waits for them
 * and for all unanswered calls. It then closes the `Caller`, the object that sends the application's calls to the
 * node's thread. From then on, calls are refused.
 */
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';
import { CloseHooks } from '../node/client/close-hooks.ts';
import type { Caller } from './channel/caller.ts';

/**
 * How many times to wait for the unanswered calls. One operation of the application may make several calls in a row, so
 * waiting once is not enough. The number is limited, because under steady load there is always another call.
 */
const MAX_ROUNDS = 4;

/** An activity of the application that was registered with `onStop`. */
interface Loop {
  end(): void;
  readonly ended: Promise<void>;
}

export class Drain {
  /** The last calls before the `Caller` closes. With them, consumers give back what the drain leaves unfinished. */
  readonly closeHooks = new CloseHooks();
  /** The time that the drain may take; undefined until it has begun. */
  millis: number | undefined;
  /** The callers of the node and of all its shards. */
  readonly callers: Caller[];
  readonly #report: (error: unknown) => void;
  readonly #loops = new Set<Loop>();

  /** `report` is called with any error that a loop's `end` function throws. */
  constructor(caller: Caller, report: (error: unknown) => void) {
    this.#report = report;
    this.callers = [caller];
  }

  /**
   * Registers a loop. `end` is called when the node stops. The loop must call the returned function once it has ended.
   */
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

  /** Waits at most `millis` for loops and calls, and then closes the `Caller`. Resolves with false on a timeout. */
  async run(millis: number): Promise<boolean> {
    this.millis = millis;
    let cancel = (): void => {};
    const timeUp = new Promise<boolean>((resolve) => {
      cancel = setStallAwareTimeout(systemClock, millis, () => resolve(false));
    });
    const isDrained = await Promise.race([this.#drain().then(() => true), timeUp]);
    cancel();
    await this.closeHooks.run();
    this.#close();
    return isDrained;
  }

  async #drain(): Promise<void> {
    await this.#endLoops();
    for (let round = 0; round < MAX_ROUNDS; round++) {
      // Let the current tick end, because batched calls are sent only then.
      await new Promise<void>((resolve) => systemClock.soon(resolve));
      await Promise.all([this.#endLoops(), this.#settled()]);
    }
    await this.closeHooks.run();
    this.#close();
    await this.#settled();
  }

  #close(): void {
    void this.#endLoops();
    for (const caller of this.callers) caller.close('the node was stopped');
  }

  #settled(): Promise<unknown> {
    return Promise.all(this.callers.map((caller) => caller.settled()));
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
