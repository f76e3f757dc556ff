/** Threads and message ports in virtual time. The shipped code on both of their sides runs as it is. */
import { EventEmitter } from 'node:events';
import type { Task } from '../../../../src/machine/tasks.ts';
import { Process } from './process.ts';

const MESSAGE_MILLIS = 0.02;
const START_MILLIS = 30;
const VALUE = Symbol('value');

class Port extends EventEmitter {
  other: Port = this;
  /** Messages that came while nobody listened. */
  readonly queued: unknown[] = [];
  readonly #owner: Process;
  #isClosed = false;

  constructor(owner: Process) {
    super();
    this.#owner = owner;
  }

  postMessage(message: unknown): void {
    if (this.#isClosed) return;
    this.#owner.after(MESSAGE_MILLIS, () => this.other.emit('message', message));
  }

  close(): void {
    this.#isClosed = true;
  }

  /** A simulated thread cannot sleep inside a call. So it asks for all blocks of a snapshot before the call begins. */
  prefetch(): Promise<void> {
    return new Promise((resolve) => {
      this.on('message', (block) => {
        this.queued.push(block);
        if (block !== null) return this.postMessage(null);
        this.close();
        resolve();
      });
      this.postMessage(null);
    });
  }
}

export const threadsOf = (owner: Process): object => ({
  resourceLimits: {},
  receiveMessageOnPort(port: Port) {
    if (port.queued.length === 0) throw new Error('a simulated thread would sleep for ever');
    return { message: port.queued.shift() };
  },
  MessageChannel: class {
    readonly port1 = new Port(owner);
    readonly port2 = new Port(owner);

    constructor() {
      this.port1.other = this.port2;
      this.port2.other = this.port1;
    }
  },
});

class Thread extends EventEmitter {
  readonly #owner: Process;
  readonly #inside: Process;
  readonly #unanswered = new Set<(error: Error) => void>();
  /** Settles when the last task has begun. */
  #turn: Promise<unknown>;

  constructor(owner: Process) {
    super();
    this.#owner = owner;
    this.#inside = new Process(owner.world, owner.name, owner);
    this.#turn = this.#inside.later(START_MILLIS, () => {});
  }

  run(task: Task, transfer: readonly unknown[]): Promise<unknown> {
    const inside = this.#inside;
    return new Promise((resolve, reject) => {
      this.#unanswered.add(reject);
      const answer = (settle: () => void): void =>
        inside.after(MESSAGE_MILLIS, () => this.#unanswered.delete(reject) && settle());
      const begin = (): void => {
        new Promise((done) => done(inside.load('machine/thread.js').default(task))).then(
          (value) => answer(() => resolve((value as { [VALUE]?: unknown } | undefined)?.[VALUE] ?? value)),
          (error: unknown) => answer(() => reject(error)),
        );
      };
      this.#turn = this.#turn.then(async () => {
        for (const port of transfer) if (port instanceof Port) await port.prefetch();
        await inside.later(inside.random.skewed(MESSAGE_MILLIS, 2), begin);
      });
    });
  }

  async terminate(): Promise<void> {
    if (!this.#inside.isAlive) return;
    this.#inside.kill();
    await this.#owner.later(1, () => {
      this.emit('exit', 1);
      for (const reject of this.#unanswered) reject(new Error('Terminating worker thread'));
    });
  }
}

/** As much of piscina as a pool of one thread needs. */
export const poolsOf = (owner: Process): object => ({
  move: (value: unknown) => value,
  transferableSymbol: Symbol('transferable'),
  valueSymbol: VALUE,
  Piscina: class extends EventEmitter {
    threads: Thread[] = [];
    #isDestroyed = false;

    constructor() {
      super();
      this.#start();
    }

    async run(task: Task, { transferList = [] }: { transferList?: unknown[] } = {}): Promise<unknown> {
      const [thread] = this.threads;
      if (thread === undefined) throw new Error('Terminating worker thread');
      return await thread.run(task, transferList);
    }

    async destroy(): Promise<void> {
      this.#isDestroyed = true;
      await Promise.all(this.threads.splice(0).map((thread) => thread.terminate()));
    }

    #start(): void {
      const thread = new Thread(owner);
      this.threads = [thread];
      queueMicrotask(() => this.emit('workerCreate'));
      thread.on('exit', () => {
        this.emit('workerDestroy');
        if (!this.#isDestroyed) this.#start();
      });
    }
  },
});
