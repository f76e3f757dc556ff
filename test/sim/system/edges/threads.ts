/** Threads and message ports in virtual time. The production code on both sides of a port runs unchanged. */
import { EventEmitter } from 'node:events';
import type { Mailbox } from '../../../../src/node/machine/mailbox.ts';
import { Process } from './process.ts';

const MESSAGE_MILLIS = 0.02;
const START_MILLIS = 30;

class Port extends EventEmitter {
  other: Port = this;
  /** Messages that came while nobody listened. */
  readonly queued: unknown[] = [];
  /** The process or thread that has this end. */
  owner: Process;
  /** Settles when the last task for this end has arrived. */
  turn: Promise<unknown> = Promise.resolve();
  isPrefetched = false;
  #isClosed = false;

  constructor(owner: Process) {
    super();
    this.owner = owner;
  }

  postMessage(message: unknown): void {
    if (this.#isClosed) return;
    this.owner.after(MESSAGE_MILLIS, () => this.other.emit('message', message));
  }

  ref(): void {}

  unref(): void {}

  close(): void {
    this.#isClosed = true;
  }

  /** A simulated thread cannot sleep inside a call. So it asks for all blocks of a snapshot before the call begins. */
  prefetch(): Promise<void> {
    this.isPrefetched = true;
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
  getEnvironmentData() {},
  setEnvironmentData() {},
  receiveMessageOnPort(port: Port) {
    if (port.queued.length === 0 && port.listenerCount('message') > 0 && !port.isPrefetched) return undefined;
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

/** A simulated thread cannot sleep at its mailbox, so it gets a promise of the next task. */
export const mailboxes = {
  send({ port: { other } }: { port: Port }, task: unknown, transfer: readonly unknown[]): void {
    other.turn = other.turn.then(async () => {
      for (const port of transfer) if (port instanceof Port) await port.prefetch();
      await other.owner.later(other.owner.random.skewed(MESSAGE_MILLIS, 2), () => {
        if (!other.emit('message', task)) other.queued.push(task);
      });
    });
  },
  receive: ({ port }: { port: Port }): unknown =>
    port.queued.shift() ?? new Promise((resolve) => port.once('message', resolve)),
};

class Thread extends EventEmitter {
  readonly #owner: Process;
  readonly #inside: Process;
  readonly #forgetExit: () => void;

  constructor(owner: Process) {
    super();
    this.#owner = owner;
    this.#inside = new Process(owner.world, owner.name, owner);
    // A thread that exits cannot be stopped inside the call. Its exit is reported at once, and its later work is lost.
    this.#forgetExit = this.#inside.onKill(() => this.emit('exit', 1));
  }

  run(mailbox: Mailbox): Promise<void> {
    const inside = this.#inside;
    (mailbox.port as unknown as Port).owner = inside;
    return inside.later(START_MILLIS, () => inside.load('node/machine/thread.js').default(mailbox));
  }

  async terminate(): Promise<void> {
    if (!this.#inside.isAlive) return;
    this.#forgetExit();
    this.#inside.kill();
    await this.#owner.later(1, () => this.emit('exit', 1));
  }
}

/** As much of piscina as a pool of one thread needs. */
export const poolsOf = (owner: Process): object => ({
  Piscina: class extends EventEmitter {
    readonly options = { minThreads: 1 };
    threads: Thread[] = [];
    #isDestroyed = false;

    constructor() {
      super();
      this.#start();
    }

    async run(mailbox: Mailbox): Promise<void> {
      const [thread] = this.threads;
      if (thread === undefined) throw new Error('Terminating worker thread');
      await thread.run(mailbox);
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
        if (!this.#isDestroyed && this.options.minThreads > 0) this.#start();
      });
    }
  },
});
