/**
 * The application's handle on the node's thread, which runs thread.ts. `NodeThread` starts and stops that thread, and
 * dispatches the messages that come from it.
 */
import {
  MessageChannel,
  type MessagePort,
  receiveMessageOnPort,
  type TransferListItem,
  Worker,
} from 'node:worker_threads';
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { CallOptions } from '../node/client/log-service.ts';
import { Caller } from './channel/caller.ts';
import { decodeError } from './channel/errors.ts';
import { type Frame, isFrame } from './channel/frames.ts';
import type { FromThread, ToThread } from './channel/messages.ts';
import { writeOutput } from './channel/output.ts';
import type { View } from './channel/view.ts';
import type { MachineSource } from './machine-source.ts';
import type { Requests } from './requests.ts';
import type { NodeSettings } from './servers.ts';

/** The `workerData` of the node's thread. */
export interface ThreadData {
  readonly port: MessagePort;
  /** A shared counter of the bytes of log output that the application's thread has yet to write (channel/output.ts). */
  readonly unread: Int32Array;
  readonly settings: Omit<NodeSettings, 'machine'>;
  /** The state machine, or null if there is none. `module` is a string, because a URL cannot be cloned. */
  readonly source: (Omit<MachineSource, 'module'> & { readonly module: string }) | null;
}

/** The requests that change the cluster. Once such a request is sent, a missed deadline leaves its outcome unknown. */
const WRITING_REQUESTS: readonly (keyof Requests)[] = ['proposeOutOfLine', 'removeMember', 'leave'];

interface Observer {
  /** Called when the leader, the members or the alarms have changed. */
  viewed(view: View): void;
  /** Called at most once, when the node has failed. The thread then exits by itself. */
  failed(error: Error): void;
}

/**
 * The Node.js flags that the node's thread inherits from the application. Other flags could break the thread: with
 * `--input-type` no file loads, `--inspect-brk` would pause the thread, and the modules of `--import` and `--require`
 * would run again, even in the state machine's thread.
 */
const INHERITED_FLAGS =
  /^--(preserve-symlinks|enable-source-maps|no-warnings|dns-result-order=|experimental-sqlite|(cpu|heap)-prof($|.*=))/;
/** The thread is terminated if it takes longer than this to stop. Leaves time for a final snapshot of up to 25 s. */
const STOP_MILLIS = 40_000;

export class NodeThread {
  readonly caller: Caller;
  /**
   * Resolves when the node has started. If the start fails, rejects only after the thread has exited, so that the
   * caller can retry immediately.
   */
  readonly started: Promise<void>;
  /** The node's `host:port`. Empty until the node has started. */
  address = '';
  observer: Observer | null = null;
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #log: Logger;
  readonly #unread = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  readonly #exited: Promise<void>;
  #onStarted = (): void => {};
  #isStopping = false;
  #failure: Error | null = null;

  constructor(settings: ThreadData['settings'], source: MachineSource | null, log: Logger) {
    const { port1, port2: port } = new MessageChannel();
    this.#port = port1;
    this.#log = log;
    this.caller = new Caller(port1);
    this.#worker = spawn({
      port,
      unread: this.#unread,
      settings,
      source: source && { ...source, module: source.module.href },
    });
    port1.on('message', this.#receive);
    let thrown: unknown;
    this.#worker.on('error', (error) => {
      thrown = error;
    });
    this.#exited = new Promise((resolve) => this.#worker.once('exit', resolve)).then(() => this.#ended(thrown));
    this.started = new Promise((resolve, reject) => {
      this.#onStarted = resolve;
      void this.#exited.then(() => reject(this.#failure));
    });
  }

  /** Runs the function `name` of `REQUESTS` (see requests.ts) in the node's thread, and resolves with its result. */
  request<Name extends keyof Requests>(
    name: Name,
    input: Parameters<Requests[Name]>[1],
    options: CallOptions = {},
    transfer: readonly TransferListItem[] = [],
  ): Promise<Awaited<ReturnType<Requests[Name]>>> {
    return this.caller.request(
      { name, input, transfer, writes: WRITING_REQUESTS.includes(name) },
      options,
    ) as Promise<never>;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#port.postMessage({ kind: 'stop' } satisfies ToThread);
    const cancel = setStallAwareTimeout(systemClock, STOP_MILLIS, () => void this.#worker.terminate());
    await this.#exited;
    cancel();
  }

  readonly #receive = (message: Frame | FromThread): void => {
    if (isFrame(message)) this.caller.receiveFrame(message);
    else if (message.kind === 'result' || message.kind === 'error') this.caller.receive(message);
    else if (message.kind === 'spare') this.caller.reuse(message.memory);
    else if (message.kind === 'view') this.observer?.viewed(message.view);
    else if (message.kind === 'failed') this.#fail(decodeError(message.error));
    else if (message.kind === 'started') {
      this.address = message.address;
      this.#onStarted();
    } else writeOutput(message, this.#unread, this.#log);
  };

  #ended(cause: unknown): void {
    // Deliver the messages that the thread sent before it ended.
    for (let last = receiveMessageOnPort(this.#port); last !== undefined; last = receiveMessageOnPort(this.#port))
      this.#receive(last.message);
    this.#port.close();
    if (!this.#isStopping || cause !== undefined) {
      const message = `the node's thread died${cause === undefined ? '' : ` (${String(cause)})`}; start the node again`;
      this.#fail(new ScriptoriumError('CLOSED', message, { cause }));
    }
    this.caller.abandon();
  }

  #fail(error: Error): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.caller.close(`the node has failed: ${error.message}`);
    if (this.address !== '') this.observer?.failed(error);
  }
}

function spawn(workerData: ThreadData): Worker {
  const execArgv = process.execArgv.filter((flag) => INHERITED_FLAGS.test(flag));
  try {
    return new Worker(new URL('./thread.js', import.meta.url), {
      name: 'scriptorium',
      execArgv,
      workerData,
      transferList: [workerData.port],
    });
  } catch (cause) {
    if ((cause as Error).name !== 'DataCloneError') throw cause;
    throw new ScriptoriumError('BAD_OPTION', `the options must be plain data: ${(cause as Error).message}`, { cause });
  }
}
