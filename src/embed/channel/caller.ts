/**
 * Sends the application's calls to the node's thread, and resolves their promises when the answers arrive. This code
 * runs in the application's thread; the other end is ../callee.ts.
 *
 * The node's thread does everything else: it numbers each call in the client session, retries it after a failover, and
 * enforces its deadline. A busy application therefore cannot delay any of these tasks.
 *
 * Waking the node's thread is expensive, so the calls of one tick share a frame. But the first write of a tick leaves at
 * once. Most ticks have only one write, which has been gathered already, and then waits for nothing. So does a
 * command with an out-of-line value, which carries the gathered appends of named logs.
 *
 * Each shard of a named machine has a caller of its own, whose other end is the shard's thread. That thread starts later
 * than the application's first calls, and may be replaced. So a caller can be disconnected, and its calls then wait here.
 */
import type { MessagePort } from 'node:worker_threads';
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { Batcher } from '../../net/rpc/batcher.ts';
import { type Call, Calls } from '../../node/client/calls.ts';
import { checkQuery } from '../../node/client/commands.ts';
import type { EncodedCommands } from '../../node/client/encoded-commands.ts';
import { type CallOptions, checkCallOptions, checkProposeOptions } from '../../node/client/log-service.ts';
import { Proposer } from '../../node/client/proposer.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';
import { CommandMemory } from './command-memory.ts';
import { decodeError } from './errors.ts';
import {
  type ChannelMemory,
  EVEN_IF_FULL,
  type Frame,
  FrameReader,
  FrameWriter,
  HAS_VALUE,
  type Item,
  MAY_ABORT,
  READS,
} from './frames.ts';
import type { Answer, ToThread } from './messages.ts';
import { SharedReads } from './shared-reads.ts';

/** The commands of one tick are combined into calls of up to this many bytes. Queries are combined in the same way. */
const MAX_CALL_BYTES = 128 * 1024;
/**
 * A `Queue` stops sending once its unanswered calls take this many bytes in the node's thread. Further calls wait in
 * the queue, at most until their deadline.
 */
const MAX_SENT_BYTES = 32 * 1024 * 1024;
/** The estimated memory that a call takes in the node's thread, in addition to its payload. */
const CALL_BYTES = 512;
/**
 * How long after a call's deadline the application's thread rejects the call itself. This is a fallback for the case
 * that the node's thread hangs, and so cannot enforce the deadline.
 */
const GRACE_MILLIS = 1000;
const MAX_ID = 2 ** 30 - 1;
/** The requests that change the cluster. Once such a request is sent, a missed deadline leaves its outcome unknown. */
const WRITING_REQUESTS: readonly string[] = ['removeMember', 'leave'];
const NO_BYTES = new Uint8Array(0);

/** A call of one of the functions in ../requests.ts. */
export interface OutgoingRequest {
  readonly name: string;
  readonly input: unknown;
  /** True if the request may change the state. Its outcome is then unknown if no answer arrives. */
  readonly writes: boolean;
}

/**
 * Flow control for one kind of call. Writes, queries and other requests have separate queues, so that slow calls of one
 * kind cannot block the other kinds. A single queue could fill up with queries that wait for a write, and so block that
 * very write. Or it could fill up with writes that wait for a quorum, and so block health probes.
 */
class Queue {
  readonly unsent = new Set<Outgoing>();
  sentBytes = 0;
  /** True while calls wait because MAX_SENT_BYTES is reached, or because the caller is disconnected. */
  isFull = false;

  /** True if a new call may be sent, and would overtake no other call of its kind. */
  get hasRoom(): boolean {
    return this.unsent.size === 0 && this.sentBytes < MAX_SENT_BYTES;
  }
}

/** A call with all that is needed to send it. If both `request` and `reads` (queries) are null, it carries commands. */
interface Outgoing extends Item {
  readonly queue: Queue;
  value: number;
  readonly call: Call<unknown>;
  readonly size: number;
  readonly request: OutgoingRequest | null;
  readonly reads: SharedReads | null;
  /** The commands or queries; null for a request. */
  readonly encoded: EncodedCommands | null;
  /** The block of `CommandMemory` that the node's thread may read until it has answered, even if the call has ended. */
  block: Buffer | null;
}

export class Caller {
  /** These three are set by `connect`, and are used only while `#whyDisconnected` is null. */
  #port!: MessagePort;
  #frames!: FrameWriter;
  #answers!: FrameReader;
  #whyDisconnected: ScriptoriumError | null = new ScriptoriumError('NO_LEADER', 'the worker has not started yet');
  #refusal: ScriptoriumError | null = null;
  readonly #memory: CommandMemory;
  readonly #calls = new Calls();
  readonly proposer: Proposer;
  readonly #reads = new Batcher<SharedReads>({
    maxBytes: () => MAX_CALL_BYTES,
    create: (expectedBytes) => new SharedReads(expectedBytes),
    send: (reads, options) => this.#startReads(reads, options),
  });
  readonly #writes = new Queue();
  readonly #queries = new Queue();
  readonly #others = new Queue();
  readonly #queues = [this.#writes, this.#queries, this.#others];
  readonly #sent = new Map<number, Outgoing>();
  #lastId = 0;
  #isScheduled = false;
  #whyClosed: string | null = null;

  /** `commands` is the memory in which commands are gathered. Calls wait until `connect` is called. */
  constructor(commands: SharedArrayBuffer) {
    this.#memory = new CommandMemory(commands);
    this.proposer = new Proposer(
      this.#calls,
      () => MAX_CALL_BYTES,
      (call, commands) => this.#enqueue(call as Call<unknown>, commands, null),
      'unnumbered',
      this.#memory,
    );
  }

  /** Sends the waiting and all further calls to `port`. `memory.commands` must be the constructor's memory. */
  connect(port: MessagePort, memory: ChannelMemory): this {
    this.#port = port;
    this.#frames = new FrameWriter(port, memory, 'calls');
    this.#answers = new FrameReader(memory, 'answers');
    this.#whyDisconnected = null;
    if (this.#queues.some(({ unsent }) => unsent.size > 0)) this.#schedule();
    return this;
  }

  /**
   * Call this when the other thread has ended. Rejects the calls that it has not answered. Further calls wait for
   * `connect`, and name `why` if they miss their deadline.
   */
  disconnect(why: ScriptoriumError): void {
    this.#whyDisconnected = why;
    for (const id of [...this.#sent.keys()]) {
      const call = this.#take(id)!;
      const effect = call.sent ? 'the command may have taken effect' : 'repeat the call';
      const outcome = call.sent ? 'unknown' : 'not-executed';
      call.reject(
        new ScriptoriumError('STATE_MACHINE_FAILED', `the worker's thread has ended; ${effect}`, { outcome }),
      );
    }
    for (const queue of this.#queues) {
      queue.isFull = queue.unsent.size > 0;
      for (const { call } of queue.unsent) call.waitBecause(why);
    }
  }

  /** Rejects the calls that were not sent, and all further calls, with `error`. */
  refuse(error: ScriptoriumError): void {
    this.#refusal = error;
    for (const { unsent } of this.#queues) for (const { call } of unsent) call.reject(error);
  }

  read(query: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    try {
      checkCallOptions(options);
      checkQuery(query);
    } catch (refusal) {
      return Promise.reject(refusal); // `read` is not async, because that would allocate a second promise per query
    }
    return this.#reads.batchFor(ENTRY_HEADER_BYTES + query.length, options).add(query);
  }

  request(request: OutgoingRequest, options: CallOptions): Promise<unknown> {
    this.proposer.flush();
    return this.#calls.start(options, (call) => this.#enqueue(call, null, request));
  }

  /** Runs the function `name` of ../requests.ts in the other thread, and resolves with its result. */
  ask(name: string, input: unknown, options: CallOptions = {}): Promise<unknown> {
    return this.request({ name, input, writes: WRITING_REQUESTS.includes(name) }, options);
  }

  receiveFrame(frame: Frame): void {
    this.#answers.read(frame, this.#resolve);
  }

  receive(answer: Answer): void {
    if (answer.kind === 'result') this.#take(answer.id)?.resolve(answer.result);
    else if (answer.position === undefined) this.#take(answer.id)?.reject(decodeError(answer.error));
    else this.#answerQuery(answer.id, answer.position, decodeError(answer.error));
  }

  /** Resolves when all currently pending calls have settled. */
  async settled(): Promise<void> {
    const unsent = this.#queues.flatMap((queue) => [...queue.unsent]);
    const open = [...unsent, ...this.#sent.values()].filter(({ call }) => !call.settled);
    await Promise.all(open.map(({ call }) => new Promise<void>((resolve) => call.onEnd(resolve))));
  }

  /** Makes all further calls reject with CLOSED. Pending calls can still be answered. */
  close(why: string): void {
    this.#whyClosed ??= why;
  }

  /** Rejects all pending calls. Call this when the node's thread has exited and no more answers can arrive. */
  abandon(): void {
    this.#whyClosed ??= 'the node was stopped';
    this.#sent.clear();
    this.#calls.rejectAll(this.#whyClosed);
  }

  #startReads(reads: SharedReads, options: CallOptions): void {
    const { queries } = reads;
    const begin = (call: Call<unknown>): void => {
      call.onEnd(() => queries.release());
      this.#enqueue(call, queries, null, reads);
    };
    this.#calls.start(options, begin, undefined, checkProposeOptions).catch(reads.rejectRest);
  }

  #enqueue(
    call: Call<unknown>,
    encoded: EncodedCommands | null,
    request: OutgoingRequest | null,
    reads: SharedReads | null = null,
  ): void {
    if (this.#whyClosed !== null) throw new ScriptoriumError('CLOSED', this.#whyClosed);
    if (this.#refusal !== null) throw this.#refusal;
    const count = encoded?.count ?? 0;
    const bytes = encoded?.withValue ?? NO_BYTES;
    const hasValue = encoded?.outOfLineValue !== undefined;
    const id = (this.#lastId + 1) & MAX_ID;
    this.#lastId = id;
    const kind = reads !== null ? READS : hasValue ? HAS_VALUE : 0;
    const flags = (call.evenIfFull ? EVEN_IF_FULL : 0) | (call.mayAbort ? MAY_ABORT : 0) | kind;
    const size = (reads === null ? 1 : count) * CALL_BYTES + bytes.length;
    const isWrite = request?.writes ?? reads === null;
    const queue = isWrite ? this.#writes : reads === null ? this.#others : this.#queries;
    const outgoing = { queue, id, flags, count, value: 0, bytes, call, size, request, reads, encoded, block: null };
    call.onEnd(() => {
      if (this.#sent.has(id)) this.#post({ kind: 'abort', id });
      else queue.unsent.delete(outgoing);
    });
    // A call with a signal waits for the end of the tick, because an abort until then leaves it certainly not executed.
    const isDue = hasValue || !this.#isScheduled;
    const leavesNow = isDue && isWrite && request === null && !call.mayAbort && queue.hasRoom;
    this.#schedule();
    if (this.#whyDisconnected !== null) {
      call.waitBecause(this.#whyDisconnected);
      queue.unsent.add(outgoing);
      queue.isFull = true;
    } else if (leavesNow) {
      this.#send(outgoing, call.beganAt);
      this.#frames.flush();
    } else queue.unsent.add(outgoing);
  }

  #schedule(): void {
    if (!this.#isScheduled) systemClock.afterThis(this.#flush);
    this.#isScheduled = true;
  }

  readonly #flush = (): void => {
    this.proposer.flush();
    this.#reads.flush();
    this.#isScheduled = false;
    if (this.#whyDisconnected !== null) return;
    const now = systemClock.now();
    for (const queue of this.#queues) {
      for (const outgoing of queue.unsent) {
        if (queue.sentBytes >= MAX_SENT_BYTES) break;
        queue.unsent.delete(outgoing);
        this.#send(outgoing, now);
      }
      queue.isFull = queue.unsent.size > 0;
    }
    this.#frames.flush();
  };

  #send(outgoing: Outgoing, now: number): void {
    const { id, call, request, queue } = outgoing;
    // A call may wait until the application's current tick ends. That delay does not count against the deadline,
    // because the cluster did not cause it. Time spent waiting in a full queue does count.
    const deadlineMillis = Math.max(1, Math.round(call.deadlineAt - (queue.isFull ? now : call.beganAt)));
    outgoing.value = deadlineMillis;
    if (request === null) {
      if (this.#memory.holds(outgoing.bytes)) outgoing.block = outgoing.encoded!.takeOverBuffer();
      this.#frames.add(outgoing);
    } else {
      this.#frames.flush();
      try {
        this.#post({ kind: 'request', id, name: request.name, input: request.input, deadlineMillis });
      } catch (cause) {
        call.reject(
          new ScriptoriumError('BAD_OPTION', `the input must be plain data: ${(cause as Error).message}`, { cause }),
        );
        return;
      }
    }
    call.deadlineAt = now + deadlineMillis + GRACE_MILLIS;
    call.sent = queue === this.#writes;
    this.#sent.set(id, outgoing);
    queue.sentBytes += outgoing.size;
  }

  #post(message: ToThread): void {
    this.#port.postMessage(message);
  }

  readonly #resolve = ({ id, flags, value, bytes }: Item): void => {
    if (flags & READS) this.#answerQuery(id, value, bytes);
    else this.#take(id)?.resolve({ firstIndex: value, results: bytes });
  };

  #answerQuery(id: number, position: number, answer: Uint8Array | Error): void {
    if (this.#sent.get(id)?.reads?.answer(position, answer) === true) this.#take(id)?.resolve(null);
  }

  #take(id: number): Call<unknown> | undefined {
    const outgoing = this.#sent.get(id);
    if (outgoing === undefined) return undefined;
    this.#sent.delete(id);
    if (outgoing.block !== null) this.#memory.give(outgoing.block);
    outgoing.queue.sentBytes -= outgoing.size;
    if (outgoing.queue.isFull) this.#schedule();
    return outgoing.call;
  }
}
