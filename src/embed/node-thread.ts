/** The node's thread, as the application's thread sees it: starts it, hears it, and ends it. */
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

export interface ThreadData {
  readonly port: MessagePort;
  /** See `redirectOutput`. */
  readonly unread: Int32Array;
  readonly settings: Omit<NodeSettings, 'machine'>;
  /** A URL cannot be cloned. */
  readonly source: (Omit<MachineSource, 'module'> & { readonly module: string }) | null;
}

interface Observer {
  viewed(view: View): void;
  /** Called at most once. The thread then ends by itself. */
  failed(error: Error): void;
}

/**
 * The application's other flags are not for the node: with `--input-type` no file loads, `--inspect-brk` would hold the thread,
 * and what `--import` and `--require` load would run again, also around the state machine.
 */
const INHERITED_FLAGS =
  /^--(preserve-symlinks|enable-source-maps|no-warnings|dns-result-order=|experimental-sqlite|(cpu|heap)-prof($|.*=))/;
/** A worker's last snapshot may take 25 s. */
const STOP_MILLIS = 40_000;

export class NodeThread {
  readonly caller: Caller;
  /** Rejects only after the thread has ended, so that the start can be tried again at once. */
  readonly started: Promise<void>;
  /** Empty until it has started. */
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

  /** Runs one of `REQUESTS` in the thread. */
  request<Name extends keyof Requests>(
    name: Name,
    input: Parameters<Requests[Name]>[1],
    options: CallOptions = {},
    transfer: readonly TransferListItem[] = [],
  ): Promise<Awaited<ReturnType<Requests[Name]>>> {
    return this.caller.request(
      { name, input, transfer, writes: name === 'proposeOutOfLine' },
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
    // What the thread has answered before its end still counts.
    for (let last = receiveMessageOnPort(this.#port); last !== undefined; last = receiveMessageOnPort(this.#port))
      this.#receive(last.message);
    this.#port.close();
    if (!this.#isStopping || cause !== undefined) {
      const message = `its thread died${cause === undefined ? '' : ` (${String(cause)})`}; start the node again`;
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
