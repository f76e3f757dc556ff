/**
 * Sends the application's calls to the node's thread, and resolves their promises when the answers arrive. This code
 * runs in the application's thread; the other end is ../callee.ts.
 *
 * The node's thread does everything else: it numbers each call in the client session, retries it after a failover, and
 * enforces its deadline. A busy application therefore cannot delay any of these tasks (decision 0114).
 */
import type { MessagePort, TransferListItem } from 'node:worker_threads';
import { BufferPool } from '../../base/buffer-pool.ts';
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { Batcher } from '../../net/rpc/batcher.ts';
import { type Call, Calls } from '../../node/client/calls.ts';
import { checkQuery } from '../../node/client/commands.ts';
import { type CallOptions, checkCallOptions, checkProposeOptions } from '../../node/client/log-service.ts';
import { Proposer } from '../../node/client/proposer.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';
import { decodeError } from './errors.ts';
import { EVEN_IF_FULL, type Frame, FrameWriter, type Item, MAY_ABORT, READS, readFrame } from './frames.ts';
import type { Answer, ToThread } from './messages.ts';
import { SharedReads } from './shared-reads.ts';

/** The commands of one tick are combined into calls of up to this many bytes. Queries are combined in the same way. */
const MAX_CALL_BYTES = 128 * 1024;
/**
 * A `Queue` stops sending once its unanswered calls take this many bytes in the node's thread. Further calls wait in
 * the queue, at most until their deadline.
 */
const MAX_SENT_BYTES = 32 * 1024 * 1024;
/** The node's thread hands buffers back to this thread for reuse. This thread keeps at most this many bytes of them. */
const MAX_SPARE_BYTES = 8 * 1024 * 1024;
/** The estimated memory that a call takes in the node's thread, in addition to its payload. */
const CALL_BYTES = 512;
/**
 * How long after a call's deadline the application's thread rejects the call itself. This is a fallback for the case
 * that the node's thread hangs, and so cannot enforce the deadline.
 */
const GRACE_MILLIS = 1000;
const MAX_ID = 2 ** 30 - 1;
const NO_BYTES = new Uint8Array(0);

/** A call of one of the functions in ../requests.ts. */
export interface OutgoingRequest {
  readonly name: string;
  readonly input: unknown;
  readonly transfer: readonly TransferListItem[];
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
  /** True while calls wait because MAX_SENT_BYTES is reached. */
  isFull = false;
}

/** A call with all that is needed to send it. If both `request` and `reads` (queries) are null, it carries commands. */
interface Outgoing extends Item {
  readonly queue: Queue;
  value: number;
  readonly call: Call<unknown>;
  readonly size: number;
  readonly request: OutgoingRequest | null;
  readonly reads: SharedReads | null;
}

export class Caller {
  readonly #port: MessagePort;
  readonly #frames: FrameWriter;
  readonly #spares = new BufferPool(MAX_SPARE_BYTES);
  readonly #calls = new Calls();
  readonly proposer = new Proposer(
    this.#calls,
    () => MAX_CALL_BYTES,
    (call, { count, section }) => this.#enqueue(call as Call<unknown>, count, section, null),
    'unnumbered',
  );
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

  constructor(port: MessagePort) {
    this.#port = port;
    this.#frames = new FrameWriter(port, this.#spares);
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
    return this.#calls.start(options, (call) => this.#enqueue(call, 0, NO_BYTES, request));
  }

  receiveFrame(frame: Frame): void {
    readFrame(frame, this.#resolve);
  }

  receive(answer: Answer): void {
    if (answer.kind === 'result') this.#take(answer.id)?.resolve(answer.result);
    else if (answer.position === undefined) this.#take(answer.id)?.reject(decodeError(answer.error));
    else this.#answerQuery(answer.id, answer.position, decodeError(answer.error));
  }

  reuse(memory: ArrayBuffer): void {
    this.#spares.give(Buffer.from(memory));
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
      this.#enqueue(call, queries.count, queries.section, null, reads);
    };
    this.#calls.start(options, begin, undefined, checkProposeOptions).catch(reads.rejectRest);
  }

  #enqueue(
    call: Call<unknown>,
    count: number,
    bytes: Uint8Array,
    request: OutgoingRequest | null,
    reads: SharedReads | null = null,
  ): void {
    if (this.#whyClosed !== null) throw new ScriptoriumError('CLOSED', this.#whyClosed);
    const id = (this.#lastId + 1) & MAX_ID;
    this.#lastId = id;
    const flags = (call.evenIfFull ? EVEN_IF_FULL : 0) | (call.mayAbort ? MAY_ABORT : 0) | (reads === null ? 0 : READS);
    const size = (reads === null ? 1 : count) * CALL_BYTES + (request === null ? bytes.length : movedBytes(request));
    const isWrite = request?.writes ?? reads === null;
    const queue = isWrite ? this.#writes : reads === null ? this.#others : this.#queries;
    const outgoing = { queue, id, flags, count, value: 0, bytes, call, size, request, reads };
    call.onEnd(() => {
      if (this.#sent.has(id)) this.#post({ kind: 'abort', id });
      else queue.unsent.delete(outgoing);
    });
    queue.unsent.add(outgoing);
    this.#schedule();
  }

  #schedule(): void {
    if (!this.#isScheduled) systemClock.afterThis(this.#flush);
    this.#isScheduled = true;
  }

  readonly #flush = (): void => {
    this.proposer.flush();
    this.#reads.flush();
    this.#isScheduled = false;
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
    // A call is sent only when the application's current tick ends. That delay does not count against the deadline,
    // because the cluster did not cause it. Time spent waiting in a full queue does count.
    const deadlineMillis = Math.max(1, Math.round(call.deadlineAt - (queue.isFull ? now : call.beganAt)));
    outgoing.value = deadlineMillis;
    if (request === null) this.#frames.add(outgoing);
    else {
      this.#frames.flush();
      try {
        this.#post({ kind: 'request', id, name: request.name, input: request.input, deadlineMillis }, request.transfer);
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

  #post(message: ToThread, transfer?: readonly TransferListItem[]): void {
    this.#port.postMessage(message, transfer);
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
    outgoing.queue.sentBytes -= outgoing.size;
    if (outgoing.queue.isFull) this.#schedule();
    return outgoing.call;
  }
}

const movedBytes = ({ transfer }: OutgoingRequest): number =>
  transfer.reduce((sum, moved) => sum + ('byteLength' in moved ? moved.byteLength : 0), 0);
