/**
 * Starts and stops the state machine's thread for `MachineHost`. The thread belongs to a pool (piscina) of size one.
 * A dead thread is not replaced, because its state is lost. This class reports the death instead. The pool runs
 * only one job, which hands the thread a message port. All tasks for the state machine then go through that port, in
 * order, and not through the pool.
 */
import { MessageChannel, type MessagePort, type ResourceLimits, receiveMessageOnPort } from 'node:worker_threads';
import { Piscina } from 'piscina';
import { releaseFreedMemory } from '../../base/addon/addon.ts';
import type { FlatTask } from './flat-messages.ts';
import { type Mailbox, send } from './mailbox.ts';
import type { MemoryGauge } from './memory/memory-gauge.ts';
import type { Reply, Task } from './tasks.ts';

/**
 * The size of V8's young generation. Node's default of 48 MiB is too large: if the state's values have a few KiB each,
 * one garbage collection then takes up to 40 ms.
 */
const YOUNG_GENERATION_MEBIBYTES = 12;

/** The threads of this process that hold a temporary second copy of a state, for example to verify a snapshot. */
const copies = new Set<MachineThread>();

export interface MachineThreadOptions {
  readonly gauge: MemoryGauge;
  readonly isCopy: boolean;
  readonly resourceLimits?: ResourceLimits;
  /** Flags of Node.js for the thread. Default: those of the process. */
  readonly execArgv?: readonly string[] | undefined;
  replied(reply: Reply): void;
  /** Called when the thread has died and its state is lost. */
  died(cause: unknown): void;
}

export class MachineThread {
  readonly #pool: Piscina;
  readonly #gauge: MemoryGauge;
  readonly #mailbox: Mailbox;
  #cause: unknown = null;
  #stopping: Promise<void> | null = null;

  constructor({ gauge, isCopy, resourceLimits, execArgv, replied, died }: MachineThreadOptions) {
    this.#gauge = gauge;
    const sent = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    this.#pool = new Piscina({
      filename: new URL('./thread.js', import.meta.url).href,
      minThreads: 1,
      maxThreads: 1,
      atomics: 'disabled', // the thread does its own `Atomics.wait` (mailbox.ts)
      recordTiming: false,
      ...(execArgv && { execArgv: [...execArgv] }),
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MEBIBYTES, ...resourceLimits },
    });
    if (isCopy) copies.add(this);
    const { port1: port, port2 } = new MessageChannel();
    this.#mailbox = { port, sent };
    port.on('message', replied);
    // When the thread dies, the port closes before the pool reports the death. Keep the process alive until the report.
    port.on('close', () => {
      for (const thread of this.#pool.threads) thread.ref();
    });
    const report = (cause: unknown): void => {
      if (this.#stopping !== null) return;
      // Deliver the replies that the thread sent before it died.
      for (let last = receiveMessageOnPort(port); last !== undefined; last = receiveMessageOnPort(port))
        replied(last.message);
      died(cause);
    };
    this.#pool.on('workerCreate', () => this.#watch());
    this.#pool.on('workerDestroy', () => {
      // Keep the pool from starting another thread. If that start failed, the pool would throw an uncaught exception.
      this.#pool.options.minThreads = 0;
      report(this.#cause);
    });
    this.#pool.on('error', () => {}); // ignored: the 'workerDestroy' handler reports why a thread died
    this.#pool.run({ port: port2, sent } satisfies Mailbox, { transferList: [port2] }).catch(report);
  }

  post(task: Task | FlatTask, transfer: readonly (ArrayBuffer | MessagePort)[]): void {
    this.#gauge.publishHostUse(copies.size > 0);
    send(this.#mailbox, task, transfer);
  }

  /** Sets whether the thread keeps the process alive. It should do so only while it is busy. */
  keepAlive(isBusy: boolean): void {
    if (isBusy) this.#mailbox.port.ref();
    else this.#mailbox.port.unref();
  }

  /** Ends the thread, even in the middle of an endless loop. The `died` handler is then called with `cause`. */
  terminate(cause: unknown): void {
    this.#cause = cause;
    for (const thread of this.#pool.threads) void thread.terminate();
  }

  stop(): Promise<void> {
    this.#mailbox.port.close();
    this.#stopping ??= Promise.resolve()
      .then(() => this.#pool.destroy())
      .finally(() => this.#forgetCopy());
    return this.#stopping;
  }

  /**
   * If the stopped thread held a copy of the state, returns the freed memory to the operating system. Memory that
   * stayed with the allocator would be measured as part of the live state, so the state would be counted twice.
   */
  async #forgetCopy(): Promise<void> {
    if (copies.has(this)) await releaseFreedMemory();
    copies.delete(this);
  }

  /**
   * Adds listeners that save in `#cause` why a thread died. They are prepended because the pool's own listeners emit
   * 'workerDestroy', and `#cause` must be set by then.
   */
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
