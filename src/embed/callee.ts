/**
 * Executes the application's calls in the node's thread, and sends exactly one answer to each. The other end is
 * channel/caller.ts. Calls that arrive before the worker has started wait here, in order, until their deadline.
 */
import type { MessagePort } from 'node:worker_threads';
import { systemClock } from '../base/clock.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { type Call, Calls } from '../node/client/calls.ts';
import { EncodedCommands } from '../node/client/encoded-commands.ts';
import type { CallOptions, ProposeOptions } from '../node/client/log-service.ts';
import type { WorkerNode } from '../node/worker/node.ts';
import { encodeError } from './channel/errors.ts';
import {
  EVEN_IF_FULL,
  type Frame,
  FrameWriter,
  type Item,
  MAY_ABORT,
  MIN_REUSED_BYTES,
  READS,
  type Received,
  readFrame,
} from './channel/frames.ts';
import type { Answer, FromThread, Request } from './channel/messages.ts';
import { queriesIn } from './channel/shared-reads.ts';
import { REQUESTS, type RequestContext, type Requests } from './requests.ts';
import type { Servers } from './servers.ts';

export class Callee {
  readonly #port: MessagePort;
  readonly #servers: Servers;
  readonly #log: Logger;
  readonly #hasWorker: boolean;
  readonly #frames: FrameWriter;
  readonly #aborts = new Map<number, AbortController>();
  /** Enforces the deadlines of calls that wait for the node to become ready. */
  readonly #calls = new Calls();
  /** The calls that wait for the worker to start. Each resolves with the milliseconds left until its deadline. */
  readonly #early = new Set<Call<number>>();

  constructor(port: MessagePort, servers: Servers, log: Logger, hasWorker: boolean) {
    this.#port = port;
    this.#servers = servers;
    this.#log = log;
    this.#hasWorker = hasWorker;
    this.#frames = new FrameWriter(port);
    const begin = (): void => {
      for (const call of this.#early) call.resolve(call.remainingMillis);
    };
    servers.started.then(begin, () => {}); // a failure to start is reported through `servers.failed`
  }

  /**
   * Starts the calls in a frame from the application's thread. A frame is one message that holds many calls
   * (channel/frames.ts). If the frame is large, its buffer is sent back for reuse once all its write calls have ended.
   */
  receiveFrame(frame: Frame): void {
    const writes: Promise<void>[] = [];
    readFrame(frame, (item) => (item.flags & READS ? this.#read(item) : writes.push(this.#write(item))));
    if (typeof frame === 'string' || frame.length < MIN_REUSED_BYTES) return;
    void Promise.all(writes).then(() => {
      this.#frames.flush();
      this.#port.postMessage({ kind: 'spare', memory: frame.buffer } satisfies FromThread, [frame.buffer]);
    });
  }

  async request({ id, name, input, deadlineMillis }: Request): Promise<void> {
    const options = { deadlineMillis, signal: this.#signalOf(id) };
    const context: RequestContext = {
      servers: this.#servers,
      log: this.#log,
      signal: options.signal,
      withWorker: (use) => this.#withWorker(options, use),
      ready: () => this.#ready(options),
    };
    try {
      this.#post({ kind: 'result', id, result: await REQUESTS[name as keyof Requests](context, input as never) });
    } catch (error) {
      this.#fail(id, error);
    }
  }

  abort(id: number): void {
    this.#aborts.get(id)?.abort();
  }

  close(why: string): void {
    this.#calls.rejectAll(why);
  }

  /**
   * Proposes the commands of one call. The frame's buffer must not be reused until this resolves, because retries read
   * the commands from that buffer.
   */
  #write(item: Received): Promise<void> {
    const { id, flags, count } = item;
    const commands = new EncodedCommands(item.bytes, count);
    return this.#withWorker(this.#optionsOf(item), (worker, left) => worker.proposeFor(commands, left)).then(
      ({ firstIndex, results }) => {
        this.#aborts.delete(id);
        this.#answer({ id, flags, count, value: firstIndex, bytes: results });
      },
      (error: unknown) => this.#fail(id, error),
    );
  }

  #read(item: Received): void {
    const { id, flags, count } = item;
    // Copy the queries out of the frame, whose buffer is reused. The worker may keep a query for minutes, even after
    // the call has ended.
    const queries = queriesIn(Buffer.from(item.bytes));
    const answer = (value: number, bytes: Uint8Array): void => this.#answer({ id, flags, count, value, bytes });
    const refuse = (position: number, error: unknown): void =>
      this.#post({ kind: 'error', id, position, error: encodeError(error) });
    this.#withWorker(this.#optionsOf(item), (worker, left) => worker.readFor(queries, left, answer, refuse)).then(
      () => this.#aborts.delete(id),
      (error: unknown) => this.#fail(id, error),
    );
  }

  #optionsOf({ id, flags, value }: Item): ProposeOptions {
    const signal = flags & MAY_ABORT ? this.#signalOf(id) : undefined;
    return { deadlineMillis: value, signal, evenIfFull: (flags & EVEN_IF_FULL) !== 0 } as ProposeOptions;
  }

  #withWorker<Result>(
    options: ProposeOptions,
    use: (worker: WorkerNode, options: ProposeOptions) => Promise<Result>,
  ): Promise<Result> {
    const { worker } = this.#servers;
    if (worker !== null && this.#early.size === 0) return use(worker, options);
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
        if (await servers.until(() => call.settled || servers.whyNotReady() === null))
          call.resolve(call.remainingMillis);
      });
    const deadlineMillis = await caughtUp(options);
    const end = systemClock.now() + deadlineMillis;
    await servers.worker?.ready({ ...options, deadlineMillis });
    // `worker.ready` can take long, and the node may have fallen behind meanwhile. So wait again until it is caught up.
    await caughtUp({ ...options, deadlineMillis: Math.max(1, Math.ceil(end - systemClock.now())) });
  }

  #wait<Result>({ evenIfFull: _, ...options }: ProposeOptions, begin: (call: Call<Result>) => void): Promise<Result> {
    return this.#calls.start(options, begin).catch((error: ScriptoriumError) => {
      const why = error.code === 'DEADLINE_BEFORE_SEND' ? this.#servers.whyNotReady() : null;
      throw why === null ? error : new ScriptoriumError(error.code, `the node was not ready in time: ${why}`);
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
    this.#post({ kind: 'error', id, error: encodeError(error) });
  }

  #post(answer: Answer): void {
    if (!('position' in answer)) this.#aborts.delete(answer.id);
    this.#frames.flush();
    this.#port.postMessage(answer);
  }
}
