/**
 * Runs the relays of a cluster (relay.ts) in a thread of their own.
 *
 * All traffic between the servers passes through the relays. On the thread that also makes and checks the load, they
 * would limit the rate. Worse, each pause of that thread would partition the cluster, and the report would blame the
 * resulting election on some fault.
 *
 * Each call blocks until the thread has carried it out. So a cut is in force when `cutOff` returns.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import type { Relay } from './relay.ts';
import type { LinkSpeed } from './wire.ts';

/** The methods with which a fault controls one relay. */
export type RelayControl = Pick<Relay, 'cutOff' | 'slowDown' | 'heal'>;

/** A relay is known by `from`, the address at which it listens. */
export interface RelayCall {
  readonly from: string;
  readonly method: 'start' | keyof RelayControl;
  readonly args: readonly unknown[];
}

/** The thread answers each call on `port`, with an error or null. It then sets the only element of `answered` to 1. */
export interface RelayChannel {
  readonly port: MessagePort;
  readonly answered: Int32Array;
}

const ANSWER_MILLIS = 60_000;

export class RelayThread {
  readonly #thread: Worker;
  readonly #port: MessagePort;
  readonly #answered = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  #isClosed = false;
  #failure: Error | null = null;

  constructor() {
    const { port1, port2 } = new MessageChannel();
    const workerData: RelayChannel = { port: port2, answered: this.#answered };
    this.#port = port1;
    this.#thread = new Worker(new URL('relay-main.js', import.meta.url), {
      workerData,
      transferList: [port2],
      execArgv: [],
    });
    // An unhandled error would end the process, and the run would lose its report.
    this.#thread.on('error', (cause) => {
      this.#failure = new Error(`the relays between the servers have failed: ${cause.message}`, { cause });
      process.emitWarning(this.#failure);
    });
  }

  /** Starts a relay from one loopback address to another. Throws if it cannot listen at `from`. */
  start(from: string, to: string, speed?: LinkSpeed): RelayControl {
    this.#call({ from, method: 'start', args: [from, to, speed] });
    return {
      cutOff: (...args) => this.#call({ from, method: 'cutOff', args }),
      slowDown: (...args) => this.#call({ from, method: 'slowDown', args }),
      heal: () => this.#call({ from, method: 'heal', args: [] }),
    };
  }

  /** Ends all relays and their connections. Later calls do nothing. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#thread.terminate();
  }

  #call(call: RelayCall): void {
    if (this.#isClosed) return;
    if (this.#failure !== null) throw this.#failure;
    Atomics.store(this.#answered, 0, 0);
    this.#port.postMessage(call);
    // The notification of the previous call can come late, and wake this call before its answer.
    while (Atomics.load(this.#answered, 0) === 0)
      if (Atomics.wait(this.#answered, 0, 0, ANSWER_MILLIS) === 'timed-out')
        throw new Error(`the relay at ${call.from} did not answer within ${ANSWER_MILLIS / 1000} s`);
    const error: Error | null = receiveMessageOnPort(this.#port)!.message;
    if (error !== null) throw error;
  }
}
