/**
 * Executes the application's calls in the node's thread or a shard's, and sends exactly one answer to each. The other
 * end is channel/caller.ts. Calls that arrive before the worker has started wait here, in order, until their deadline.
 */
import type { MessagePort } from 'node:worker_threads';
import { systemClock } from '../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { type Call, Calls, type Recipient } from '../node/client/calls.ts';
import { EncodedCommands } from '../node/client/encoded-commands.ts';
import type { CallOptions, ProposeOptions } from '../node/client/log-service.ts';
import type { Proposed } from '../node/client/results.ts';
import type { WorkerNode } from '../node/worker/node.ts';
import { type EncodedError, encodeError } from './channel/errors.ts';
import {
  type ChannelMemory,
  EVEN_IF_FULL,
  type Frame,
  FrameReader,
  FrameWriter,
  HAS_VALUE,
  type Item,
  isFrame,
  MAY_ABORT,
  READS,
  type Received,
} from './channel/frames.ts';
import type { Answer, Request, ToThread } from './channel/messages.ts';
import { queriesIn } from './channel/shared-reads.ts';
import { explainDelay } from './until-ready.ts';
import type { CallTarget, WorkerContext } from './worker-requests.ts';

type RequestTable<Target extends CallTarget> = Readonly<
  Record<string, (context: WorkerContext<Target>, input: never) => unknown>
>;

export class Callee<Target extends CallTarget = CallTarget> {
  readonly #port: MessagePort;
  readonly #servers: Target;
  readonly #requests: RequestTable<Target>;
  readonly #hasWorker: boolean;
  readonly #frames: FrameWriter;
  readonly #arriving: FrameReader;
  readonly #aborts = new Map<number, AbortController>();
  /** Enforces the deadlines of calls that wait for the node to become ready. */
  readonly #calls = new Calls();
  /** The calls that wait for the worker to start. Each resolves with the milliseconds left until its deadline. */
  readonly #early = new Set<Call<number>>();
  #whyClosed: string | null = null;

  constructor(
    port: MessagePort,
    memory: ChannelMemory,
    servers: Target,
    requests: RequestTable<Target>,
    hasWorker: boolean,
  ) {
    this.#port = port;
    this.#servers = servers;
    this.#requests = requests;
    this.#hasWorker = hasWorker;
    this.#frames = new FrameWriter(port, memory, 'answers');
    this.#arriving = new FrameReader(memory, 'calls');
    const begin = (): void => {
      for (const call of this.#early) call.resolve(call.remainingMillis);
    };
    servers.started.then(begin, () => {}); // a failure to start is reported through `servers.failed`
  }

  /** Handles a message from the application's thread. The owner of this object must handle `stop` itself. */
  readonly receive = (message: Frame | ToThread): void => {
    if (isFrame(message)) this.receiveFrame(message);
    else if (message.kind === 'request') void this.request(message);
    else if (message.kind === 'abort') this.abort(message.id);
  };

  /** Starts the calls in a frame, which is one message from the application's thread (channel/frames.ts). */
  receiveFrame(frame: Frame): void {
    this.#arriving.read(frame, this.#start);
  }

  readonly #start = (item: Received): void => (item.flags & READS ? this.#read(item) : this.#write(item));

  async request({ id, name, input, deadlineMillis }: Request): Promise<void> {
    const options = { deadlineMillis, signal: this.#signalOf(id) };
    const context: WorkerContext<Target> = {
      servers: this.#servers,
      signal: options.signal,
      withWorker: (use) => this.#withWorker(options, use),
      ready: () => this.#ready(options),
    };
    try {
      this.#post({ kind: 'result', id, result: await this.#requests[name]!(context, input as never) });
    } catch (error) {
      this.#fail(id, error);
    }
  }

  abort(id: number): void {
    this.#aborts.get(id)?.abort();
  }

  close(why: string): void {
    this.#whyClosed = why;
    this.#calls.rejectAll(why);
  }

  /**
   * Proposes the commands of one call. They stay in the shared memory, where a retry reads them again. The answer tells the
   * application's thread that it may reuse that memory, so it is sent only when the call has ended.
   */
  #write(item: Received): void {
    const { id, flags, count } = item;
    const commands = flags & HAS_VALUE ? EncodedCommands.ofValued(item.bytes) : new EncodedCommands(item.bytes, count);
    const options = this.#optionsOf(item);
    const recipient: Recipient<Proposed> = {
      resolve: ({ firstIndex, results }) => {
        this.#aborts.delete(id);
        this.#answer({ id, flags, count, value: firstIndex, bytes: results });
      },
      reject: (error) => this.#fail(id, error),
    };
    const worker = this.#availableWorker;
    if (worker !== null) worker.proposeFor(commands, options, recipient);
    else
      this.#withWorker(options, async (started, left) => started.proposeFor(commands, left, recipient)).catch(
        recipient.reject,
      );
  }

  #read(item: Received): void {
    const { id, flags, count } = item;
    // Copy the queries out of the frame. The worker may keep a query for minutes, and would keep the whole frame with it.
    const queries = queriesIn(Buffer.from(item.bytes));
    const answer = (value: number, bytes: Uint8Array): void => this.#answer({ id, flags, count, value, bytes });
    const refuse = (position: number, error: unknown): void =>
      this.#post({ kind: 'error', id, position, error: this.#encode(error) });
    this.#withWorker(this.#optionsOf(item), (worker, left) => worker.readFor(queries, left, answer, refuse)).then(
      () => this.#aborts.delete(id),
      (error: unknown) => this.#fail(id, error),
    );
  }

  #optionsOf({ id, flags, value }: Item): ProposeOptions {
    const signal = flags & MAY_ABORT ? this.#signalOf(id) : undefined;
    return { deadlineMillis: value, signal, evenIfFull: (flags & EVEN_IF_FULL) !== 0 } as ProposeOptions;
  }

  /** The worker, if it has started and no earlier call still waits for it. */
  get #availableWorker(): WorkerNode | null {
    return this.#early.size === 0 ? this.#servers.worker : null;
  }

  #withWorker<Result>(
    options: ProposeOptions,
    use: (worker: WorkerNode, options: ProposeOptions) => Promise<Result>,
  ): Promise<Result> {
    const worker = this.#availableWorker;
    if (worker !== null) return use(worker, options);
    if (!this.#hasWorker) {
      const message = 'this node is only a scribe; give it the role `worker`, or call the cluster through a `Client`';
      return Promise.reject(new ScriptoriumError('BAD_OPTION', message));
    }
    return this.#wait<number>(options, (call) => {
      this.#early.add(call);
      call.onEnd(() => this.#early.delete(call));
    }).then((deadlineMillis) => use(this.#servers.worker!, { ...options, deadlineMillis }));
  }

  async #ready(options: CallOptions): Promise<void> {
    const servers = this.#servers;
    const caughtUp = (within: CallOptions): Promise<number> =>
      this.#wait<number>(within, async (call) => {
        if (!(await servers.until(() => call.settled || servers.refusal != null || servers.whyNotReady() === null)))
          return;
        if (servers.refusal == null) call.resolve(call.remainingMillis);
        else call.reject(servers.refusal);
      });
    const deadlineMillis = await caughtUp(options);
    const end = systemClock.now() + deadlineMillis;
    await servers.worker?.ready({ ...options, deadlineMillis }).catch((error: ScriptoriumError) => {
      const cause = isScriptoriumError(error.cause) ? error.cause.message : null;
      throw explainDelay(error, cause ?? servers.whyNotReady() ?? 'it waits for an answer from the leader');
    });
    // `worker.ready` can take long, and the node may have fallen behind meanwhile. So wait again until it is caught up.
    await caughtUp({ ...options, deadlineMillis: Math.max(1, Math.ceil(end - systemClock.now())) });
  }

  #wait<Result>({ evenIfFull: _, ...options }: ProposeOptions, begin: (call: Call<Result>) => void): Promise<Result> {
    return this.#calls.start(options, begin).catch((error: ScriptoriumError) => {
      throw explainDelay(error, this.#servers.whyNotReady() ?? 'it was still catching up a moment ago');
    });
  }

  #signalOf(id: number): AbortSignal {
    const controller = new AbortController();
    this.#aborts.set(id, controller);
    return controller.signal;
  }

  #answer(item: Item): void {
    if (this.#frames.isEmpty) systemClock.afterThis(this.#frames.flush);
    this.#frames.add(item);
  }

  #fail(id: number, error: unknown): void {
    this.#post({ kind: 'error', id, error: this.#encode(error) });
  }

  /** A worker does not know why it was stopped, so its CLOSED gets the reason that `close` was given. */
  #encode(error: unknown): EncodedError {
    if (this.#whyClosed === null || !isScriptoriumError(error) || error.code !== 'CLOSED') return encodeError(error);
    return encodeError(new ScriptoriumError('CLOSED', this.#whyClosed, { outcome: error.outcome }));
  }

  #post(answer: Answer): void {
    if (!('position' in answer)) this.#aborts.delete(answer.id);
    this.#frames.flush();
    this.#port.postMessage(answer);
  }
}
