/**
 * Starts and stops the state machine's thread for `MachineHost`. The thread belongs to a pool of size one
 * (thread-pool.ts). A dead thread is not replaced, because its state is lost. This class reports the death instead. The
 * pool's last job hands the thread a message port. All tasks for the state machine then go through that port, in order,
 * and not through the pool.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { Piscina } from 'piscina';
import { releaseFreedMemory } from '../../base/addon/addon.ts';
import { expectTransfers } from '../../base/staging-buffer.ts';
import type { PackedTask } from './flat-messages.ts';
import { MAILBOX_WORDS, type Mailbox, send } from './mailbox.ts';
import type { MemoryGauge } from './memory/memory-gauge.ts';
import type { Reply, Task, TaskAfterCodes } from './tasks.ts';
import { openPool, type PoolOptions } from './thread-pool.ts';

/** The threads of this process that hold a temporary second copy of a state, for example to verify a snapshot. */
const copies = new Set<MachineThread>();

export const hasCopies = (): boolean => copies.size > 0;

export interface MachineThreadOptions extends PoolOptions {
  readonly gauge: MemoryGauge;
  readonly isCopy: boolean;
  replied(reply: Reply): void;
  /** Called when the thread has died and its state is lost. */
  died(cause: unknown): void;
}

/** Where a `MachineHost` sends its tasks. */
export interface TaskQueue {
  /** @param isIdle - True if all earlier tasks were answered. */
  post(
    task: Task | PackedTask | TaskAfterCodes,
    transfer: readonly (ArrayBuffer | MessagePort)[],
    isIdle: boolean,
  ): void;
  /** Sets whether the thread keeps the process alive. It should do so only while it is busy. */
  keepAlive(isBusy: boolean): void;
  /** Ends the state machine. The `died` handler is then called with `cause`. */
  terminate(cause: unknown): void;
  stop(): Promise<void>;
}

export class MachineThread implements TaskQueue {
  readonly #pool: Piscina;
  readonly #gauge: MemoryGauge;
  readonly #mailbox: Mailbox;
  #cause: unknown = null;
  #stopping: Promise<void> | null = null;

  constructor({ gauge, isCopy, resourceLimits, execArgv, replied, died }: MachineThreadOptions) {
    expectTransfers();
    this.#gauge = gauge;
    const words = new Int32Array(new SharedArrayBuffer(MAILBOX_WORDS * Int32Array.BYTES_PER_ELEMENT));
    this.#pool = openPool({ resourceLimits, execArgv });
    if (isCopy) copies.add(this);
    const { port1: port, port2 } = new MessageChannel();
    this.#mailbox = { port, words };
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
    this.#watch();
    this.#pool.on('workerDestroy', () => report(this.#cause));
    this.#pool.run({ port: port2, words } satisfies Mailbox, { transferList: [port2] }).catch(report);
  }

  post(
    task: Task | PackedTask | TaskAfterCodes,
    transfer: readonly (ArrayBuffer | MessagePort)[],
    isIdle: boolean,
  ): void {
    this.#gauge.publishHostUse(hasCopies());
    send(this.#mailbox, task, transfer, isIdle);
  }

  keepAlive(isBusy: boolean): void {
    if (isBusy) this.#mailbox.port.ref();
    else this.#mailbox.port.unref();
  }

  /** Ends the thread, even in the middle of an endless loop. */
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
