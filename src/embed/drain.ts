/**
 * The first phase of `node.stop()`. It ends the application's long-running loops, such as consumers, and waits for them
 * and for all unanswered calls. It then closes the `Caller`, the object that sends the application's calls to the
 * node's thread. From then on, calls are refused.
 */
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';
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
  readonly #caller: Caller;
  readonly #report: (error: unknown) => void;
  readonly #loops = new Set<Loop>();

  /** `report` is called with any error that a loop's `end` function throws. */
  constructor(caller: Caller, report: (error: unknown) => void) {
    this.#report = report;
    this.#caller = caller;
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
      // Let the current tick end, because batched calls are sent only then.
      await new Promise<void>((resolve) => systemClock.soon(resolve));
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
