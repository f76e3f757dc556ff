/**
 * The application's handle on the node's thread, which runs thread.ts. `NodeThread` starts and stops that thread, and
 * dispatches the messages that come from it.
 */
import cluster from 'node:cluster';
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { threadOptions } from '../base/thread-options.ts';
import type { CallOptions } from '../node/client/log-service.ts';
import { Caller } from './channel/caller.ts';
import { decodeError } from './channel/errors.ts';
import { type ChannelMemory, createChannelMemory, type Frame, isFrame } from './channel/frames.ts';
import type { FromThread, ToThread } from './channel/messages.ts';
import { writeOutput } from './channel/output.ts';
import type { View } from './channel/view.ts';
import {
  type ExpectedMachine,
  type MachineSource,
  type PortableSource,
  portable,
  typedCodeOf,
} from './machine-source.ts';
import type { ServedMachine, ShardNews } from './machines/messages.ts';
import type { Requests } from './requests.ts';
import type { NodeSettings } from './servers.ts';

/** The `workerData` of the node's thread. */
export interface ThreadData {
  readonly port: MessagePort;
  readonly memory: ChannelMemory;
  /** A shared counter of the bytes of log output that the application's thread has yet to write (channel/output.ts). */
  readonly unread: Int32Array;
  readonly settings: Omit<NodeSettings, 'machine'>;
  /** Whether this process is a worker of `node:cluster`. Only the main thread can tell. */
  readonly isClusterWorker: boolean;
  /** What is known of the state machine before it is bundled. Null if the node has none. */
  readonly expected: ExpectedMachine | null;
}

/** The first message to the node's thread, unless the state machine cannot be bundled. */
export interface Beginning {
  readonly kind: 'begin';
  /** The state machine of shard 0, or null if there is none. */
  readonly source: PortableSource | null;
  readonly machines: readonly ServedMachine[];
}

interface Observer {
  /** Called when the leader, the members, the alarms or the code have changed. */
  viewed(view: View): void;
  /** Called with news of a shard of a named machine. */
  heard(news: ShardNews): void;
  /** Called at most once, when the node has failed. The thread then exits by itself. */
  failed(error: Error): void;
}

/** The thread is terminated if it takes longer than this to stop. Leaves time for a final snapshot of up to 25 s. */
const STOP_MILLIS = 40_000;
/**
 * The size of V8's young generation in the node's thread. The thread handles whole batches, and so creates few objects.
 * With Node's default of 48 MiB, a snapshot would still make V8 grow the young generation, by over 20 MiB.
 */
const YOUNG_GENERATION_MEBIBYTES = 12;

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
  /** The hash of the node's own code, if that is a typed state machine. It is known after `begin`. */
  typedCode: string | undefined;
  readonly hasWorker: boolean;
  /** Whether the node's worker of shard 0 has a state machine. */
  readonly hasMachine: boolean;
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #log: Logger;
  readonly #unread = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  readonly #exited: Promise<void>;
  #onStarted = (): void => {};
  #isStopping = false;
  #failure: Error | null = null;

  /** Starts the thread, which loads its modules and then waits for `begin` or `stop`. */
  constructor(settings: ThreadData['settings'], expected: ExpectedMachine | null, log: Logger) {
    const { port1, port2: port } = new MessageChannel();
    this.#port = port1;
    this.#log = log;
    this.hasWorker = !Array.isArray(settings.roles) || settings.roles.includes('worker');
    this.hasMachine = this.hasWorker && expected !== null;
    const memory = createChannelMemory();
    this.caller = new Caller(memory.commands).connect(port1, memory);
    this.#worker = spawn({
      port,
      memory,
      unread: this.#unread,
      settings,
      isClusterWorker: cluster.isWorker,
      expected: this.hasWorker ? expected : null,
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
    this.started.catch(() => {}); // the thread may die before its owner waits for the start
  }

  /** Lets the thread start the node. Throws BAD_OPTION if the options of the state machine are not plain data. */
  begin(source: MachineSource | null, machines: readonly ServedMachine[]): void {
    this.typedCode = this.hasWorker && source !== null ? typedCodeOf(source) : undefined;
    const message: Beginning = { kind: 'begin', source: source && portable(source), machines };
    cloning(() => this.#port.postMessage(message));
  }

  /** Runs the function `name` of `REQUESTS` (see requests.ts) in the node's thread, and resolves with its result. */
  request<Name extends keyof Requests>(
    name: Name,
    input: Parameters<Requests[Name]>[1],
    options: CallOptions = {},
  ): Promise<Awaited<ReturnType<Requests[Name]>>> {
    return this.caller.ask(name, input, options) as Promise<never>;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#port.postMessage({ kind: 'stop' } satisfies ToThread);
    const cancel = setStallAwareTimeout(systemClock, STOP_MILLIS, () => void this.#worker.terminate());
    await this.#exited;
    cancel();
  }

  readonly #receive = (message: Frame | FromThread | ShardNews): void => {
    if (isFrame(message)) this.caller.receiveFrame(message);
    else if (message.kind === 'result' || message.kind === 'error') this.caller.receive(message);
    else if (message.kind === 'view') this.observer?.viewed(message.view);
    else if (message.kind === 'shard') this.observer?.heard(message);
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
  return cloning(
    () =>
      new Worker(new URL('./thread-entry.js', import.meta.url), {
        name: 'scriptorium',
        ...threadOptions(),
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MEBIBYTES },
        workerData,
        transferList: [workerData.port],
      }),
  );
}

/** Calls `send`, which copies options to the node's thread, and explains a failure to copy them. */
function cloning<Result>(send: () => Result): Result {
  try {
    return send();
  } catch (cause) {
    if ((cause as Error).name !== 'DataCloneError') throw cause;
    throw new ScriptoriumError('BAD_OPTION', `the options must be plain data: ${(cause as Error).message}`, { cause });
  }
}
