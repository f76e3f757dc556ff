/** The state machine's thread. Its pool (piscina) replaces a dead thread silently, so this class reports each death. */
import type { MessagePort, ResourceLimits } from 'node:worker_threads';
import { move, Piscina, transferableSymbol, valueSymbol } from 'piscina';
import type { MemoryGauge } from './memory/memory-gauge.ts';
import type { Task } from './tasks.ts';

const POSTED_TASKS = 64;
/** Node's default of 48 MiB makes pauses of up to 40 ms when a state machine stores values of a few KiB. */
const YOUNG_GENERATION_MEBIBYTES = 12;

/** The threads of this process that hold a second copy of a state. */
const copies = new Set<MachineThread>();

export interface MachineThreadOptions {
  readonly gauge: MemoryGauge;
  readonly isCopy: boolean;
  readonly resourceLimits?: ResourceLimits;
  /** Called when the thread has died and its state is lost. The thread pool is already starting a new thread. */
  died(cause: unknown): void;
}

export class MachineThread {
  readonly #pool: Piscina;
  readonly #gauge: MemoryGauge;
  #cause: unknown = null;
  #stopping: Promise<void> | null = null;

  constructor({ gauge, isCopy, resourceLimits, died }: MachineThreadOptions) {
    this.#gauge = gauge;
    if (isCopy) copies.add(this);
    this.#pool = new Piscina({
      filename: new URL('./thread.js', import.meta.url).href,
      minThreads: 1,
      maxThreads: 1,
      concurrentTasksPerWorker: POSTED_TASKS,
      stricterFIFO: true,
      atomics: 'sync', // an idle thread sleeps in Atomics.wait: a new task wakes it within microseconds, no timer does
      recordTiming: false,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MEBIBYTES, ...resourceLimits },
    });
    this.#pool.on('workerCreate', () => this.#watch());
    this.#pool.on('workerDestroy', () => {
      const cause = this.#cause;
      this.#cause = null;
      if (this.#stopping === null) died(cause);
    });
    this.#pool.on('error', () => {}); // ignored: the 'workerDestroy' handler reports why a thread died
  }

  run(task: Task, transfer: (ArrayBuffer | MessagePort)[] = []): Promise<unknown> {
    this.#gauge.tell(copies.size > 0);
    return this.#pool.run(task, { transferList: transfer });
  }

  /** Ends the thread, even in the middle of an endless loop. The `died` handler is then called with `cause`. */
  terminate(cause: unknown): void {
    this.#cause = cause;
    for (const thread of this.#pool.threads) void thread.terminate();
  }

  stop(): Promise<void> {
    this.#stopping ??= Promise.resolve()
      .then(() => this.#pool.destroy())
      .finally(() => copies.delete(this));
    return this.#stopping;
  }

  /** Records why a thread died. Must run before the thread pool announces the death, as the reason is reported then. */
  #watch(): void {
    for (const thread of this.#pool.threads) {
      thread.prependListener('error', (error) => {
        this.#cause ??= error;
      });
      thread.prependListener('exit', (code) => {
        this.#cause ??= new Error(`the thread exited with code ${code}`);
      });
    }
  }
}

/** Marks `buffer`, which is part of `value`, to be moved between threads instead of copied. */
export function moved(value: object, buffer: ArrayBuffer): unknown {
  return move({ [transferableSymbol]: buffer, [valueSymbol]: value });
}
