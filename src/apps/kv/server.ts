/**
 * The TCP port on which a worker serves the key-value store (machine.ts) to Redis clients.
 *
 * Each request becomes a task (session.ts) in its connection's queue. A connection executes its tasks in rounds, one
 * round at a time. A round is a run of consecutive tasks that go to the store together: as one log entry, or as one
 * query if they only read. For backpressure, a connection stops reading while too many of its tasks wait, and stops
 * executing while its client does not read the replies.
 *
 * The port has no passwords. On any address but loopback it therefore admits only clients with a certificate, unless
 * the worker is `insecure`.
 */

import type { Socket } from 'node:net';
import type { Alarms } from '../../base/alarms/alarms.ts';
import { systemClock } from '../../base/clock.ts';
import type { ErrorCode } from '../../base/errors.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { addressOf } from '../../net/address.ts';
import { descriptorBudget } from '../../net/descriptor-budget.ts';
import { allClosed, endGently } from '../../net/lingering-close.ts';
import { checkHost } from '../../net/listen.ts';
import { openPort } from '../../net/port.ts';
import { readRequests, watchForStalls } from '../../net/request-reader.ts';
import type { Security } from '../../net/security.ts';
import type { WorkerStatus } from '../../net/status/status.ts';
import type { LogService, ProposeOptions } from '../../node/client/log-service.ts';
import * as resp from '../resp/encode.ts';
import { ProtocolError, type Request, RequestParser } from '../resp/request-parser.ts';
import { decodeAnswer, encodePipeline, encodeQuery, encodeStep, sizeOfStep } from './format.ts';
import { known, Session, type Task } from './session.ts';

/**
 * The port stops reading from a client when MAX_TASKS tasks or MAX_BYTES bytes are queued. One round has the same
 * limits.
 */
const MAX_TASKS = 1024;
const MAX_BYTES = 512 * 1024;
/**
 * After parsing this many bytes from one client, the port yields to the event loop. The queue limits alone are not
 * enough, because input such as blank lines takes time but creates no task.
 */
const TURN_BYTES = 128 * 1024;
/**
 * The words of a request (the command's name and its arguments) are views into a socket buffer, so a small queued task
 * can keep a large buffer alive. `#detach` therefore copies the words out of a buffer whose size exceeds
 * MAX_PINNED_RATIO times the total size of the tasks that were parsed from it.
 */
const MAX_PINNED_RATIO = 8;
/** How long a write command may stay unanswered once its client has closed its sending side. See `#limitWait`. */
const LEFT_MILLIS = 1000;

/** Errors that Redis clients receive as CLUSTERDOWN. Most others are sent as TRYAGAIN. */
const NO_CLUSTER: readonly ErrorCode[] = ['NO_LEADER', 'NO_QUORUM', 'HALTED', 'NOT_LEADER', 'UNREACHABLE', 'CLOSED'];
const OUT_OF_MEMORY = known(resp.error("OOM command not allowed when the leading worker's memory is full."));

export interface RespServerOptions {
  readonly host: string;
  /** 0 for any free port. */
  readonly port: number;
  readonly security: Security;
  /** Maximum number of clients. The default is 1000. The process's limit on open files may lower it. */
  readonly maxConnections?: number;
  /** The worker whose state is served. Its state machine must be the key-value store. */
  readonly worker: Pick<LogService, 'proposeBatch' | 'read'> & { readonly alarms?: Alarms; status(): WorkerStatus };
}

export interface RespServer {
  readonly address: string;
  /** Stops listening, finishes the current replies, and closes all connections. Slow readers get at most 10 s. */
  close(): Promise<void>;
}

/**
 * Opens the port. Rejects with PORT_IN_USE, or with BAD_OPTION if the port would be open to the network unprotected.
 */
export async function startRespServer(options: RespServerOptions): Promise<RespServer> {
  const { host, security, worker, maxConnections = 1000 } = options;
  checkHost(host, 'the Redis port', security);
  watchForStalls();
  const status = oncePerTurn(() => worker.status());
  const connections = new Map<Socket, Connection>();
  const port = await openPort({
    host,
    port: options.port,
    security,
    capacity: descriptorBudget('protocol', maxConnections),
    alarms: worker.alarms,
    hasLoginTimeout: security.credentials !== null,
    connected(socket, name) {
      const admit = (): void => port.admit(socket);
      if (name !== null) admit();
      connections.set(socket, new Connection(socket, worker, status, admit));
      socket.on('close', () => connections.delete(socket));
    },
    full(socket) {
      socket.on('error', () => {}).write(resp.error('ERR max number of clients reached'));
      socket.destroySoon();
    },
  });
  return {
    address: addressOf(host, port.port),
    async close() {
      const closed = port.close();
      for (const connection of connections.values()) connection.close();
      await allClosed(connections.keys());
      await closed;
    },
  };
}

/**
 * Caches the result of `build` for one turn of the event loop. Used for values that are too costly to build for each
 * request.
 */
function oncePerTurn<Value>(build: () => Value): () => Value {
  let value: Value | null = null;
  return () => {
    if (value === null) systemClock.soon(() => (value = null));
    value ??= build();
    return value;
  };
}

/** One client's connection. It parses requests into a queue of tasks, executes them in rounds, and replies in order. */
class Connection {
  readonly #socket: Socket;
  readonly #worker: RespServerOptions['worker'];
  readonly #status: () => WorkerStatus;
  readonly #session = new Session(() => this.#status());
  readonly #parser = new RequestParser();
  /**
   * Aborts the pending writes of a client that has left. A write that has not reached a leader is then never executed.
   */
  readonly #withdrawal = new AbortController();
  readonly #ifSpace: ProposeOptions = { signal: this.#withdrawal.signal };
  readonly #evenIfFull: ProposeOptions = { ...this.#ifSpace, evenIfFull: true };
  #admit: (() => void) | null;
  readonly #unparsed: Buffer[] = [];
  #turnBytes = 0;
  #awaitsTurn = false;
  readonly #waiting: Task[] = [];
  #waitingBytes = 0;
  /**
   * The maximum number of tasks in the next round. If the replies of a round grow large, the store answers only its
   * first tasks, and the others must be submitted again. When that happens, this limit drops to twice the number of
   * answered tasks, so that later rounds do not submit many tasks in vain.
   */
  #roundTasks = MAX_TASKS;
  #protocol = 2;
  #withdrawalTimer: NodeJS.Timeout | undefined;
  #isServing = false;
  /** Set by QUIT or a protocol error. No more requests are read, and the connection ends once the queue is answered. */
  #hasEnded = false;
  /** Set when the port closes. The connection ends once the current round is answered. */
  #isClosing = false;

  /**
   * @param socket Must allow half-open connections.
   * @param admit Called at the first request. Protects this connection from being evicted when the port is full.
   */
  constructor(socket: Socket, worker: RespServerOptions['worker'], status: () => WorkerStatus, admit: () => void) {
    this.#socket = socket;
    this.#worker = worker;
    this.#status = status;
    this.#admit = admit;
    socket.setNoDelay(true);
    socket.on('close', () => this.#withdrawal.abort());
    socket.on('drain', () => this.#wake());
    socket.on('error', () => {}); // the 'close' event that follows ends the connection
    readRequests(socket, [], {
      received: (chunk) => this.#receive(chunk),
      ended: () => {
        if (this.#isServing) this.#limitWait();
        this.#wake();
      },
    });
  }

  close(): void {
    this.#isClosing = true;
    // Read and discard further input. Otherwise a client that writes all its requests before it reads could block in a
    // write, and never read its replies.
    this.#socket.resume();
    this.#wake();
  }

  #receive(chunk: Buffer): void {
    if (this.#isClosing || this.#hasEnded) return;
    this.#unparsed.push(chunk);
    this.#parse();
  }

  #parse(): void {
    if (this.#isClosing || this.#socket.destroyed) return;
    while (this.#unparsed.length > 0 && !this.#isFull && this.#turnBytes < TURN_BYTES) {
      const chunk = this.#unparsed.shift()!;
      this.#turnBytes += chunk.length;
      const first = this.#waiting.length;
      const bytesBefore = this.#waitingBytes;
      this.#interpret(chunk);
      this.#detach(first, MAX_PINNED_RATIO * (this.#waitingBytes - bytesBefore));
    }
    if (this.#hasEnded) this.#unparsed.length = 0;
    this.#wake();
    this.#regulate();
  }

  #interpret(chunk: Buffer): void {
    const take = (request: Request): void => {
      this.#admit?.();
      this.#admit = null;
      this.#enqueue(this.#session.interpret(request));
      this.#hasEnded = this.#session.hasQuit;
    };
    try {
      const rest = this.#parser.push(chunk, take, () => this.#isFull);
      if (rest.length > 0) this.#unparsed.unshift(rest);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#enqueue(known(resp.error(`ERR Protocol error: ${error.message}`)));
      this.#hasEnded = true;
    }
  }

  /**
   * Copies the words of queued tasks, from position `first` on, out of any buffer larger than `maxBytes`. A word is a
   * view into the buffer that it arrived in, and would otherwise keep that whole buffer alive.
   */
  #detach(first: number, maxBytes: number): void {
    for (let at = first; at < this.#waiting.length; at++) {
      const task = this.#waiting[at]!;
      if (task.kind === 'command' && task.words.some(({ buffer }) => buffer.byteLength > maxBytes))
        this.#waiting[at] = { ...task, words: task.words.map((word) => new Uint8Array(word)) };
    }
  }

  /**
   * Pauses the socket while there is unparsed input, and resumes it otherwise. Leftover input is parsed only in a later
   * turn of the event loop, so that other clients get their turn. Without that, a flood of requests that never wait for
   * I/O, such as PING, would starve them.
   */
  #regulate(): void {
    if (this.#unparsed.length === 0) this.#socket.resume();
    else this.#socket.pause();
    if (this.#unparsed.length === 0 || this.#isFull || this.#awaitsTurn) return;
    this.#awaitsTurn = true;
    systemClock.soon(() => {
      this.#awaitsTurn = false;
      this.#turnBytes = 0;
      this.#parse();
    });
  }

  #enqueue(task: Task): void {
    this.#waiting.push(task);
    this.#waitingBytes += sizeOfStep(task);
  }

  #dequeue(): Task {
    const task = this.#waiting.shift()!;
    this.#waitingBytes -= sizeOfStep(task);
    return task;
  }

  /** Puts tasks that the store has not executed back at the front of the queue. */
  #requeue(tasks: readonly Task[]): void {
    this.#waiting.unshift(...tasks);
    for (const task of tasks) this.#waitingBytes += sizeOfStep(task);
  }

  get #isFull(): boolean {
    return this.#hasEnded || this.#waiting.length >= MAX_TASKS || this.#waitingBytes >= MAX_BYTES;
  }

  #wake(): void {
    if (!this.#isServing) void this.#serve();
  }

  async #serve(): Promise<void> {
    const socket = this.#socket;
    this.#isServing = true;
    while (this.#waiting.length > 0 && !this.#isClosing && !socket.destroyed && !socket.writableNeedDrain) {
      const ready = this.#takeKnownReplies();
      const tasks = this.#takeRound();
      if (this.#unparsed.length > 0) this.#regulate();
      const replies = tasks.length === 0 ? null : await this.#execute(tasks);
      socket.cork();
      if (ready !== '') socket.write(ready, 'latin1');
      if (replies !== null) socket.write(this.#protocol === 3 ? inVersion3(replies) : replies);
      socket.uncork();
    }
    this.#isServing = false;
    if (this.#waiting.length === 0) this.#roundTasks = MAX_TASKS;
    const hasNoMoreInput = this.#hasEnded || (socket.readableEnded && this.#unparsed.length === 0);
    if (this.#isClosing || (hasNoMoreInput && this.#waiting.length === 0)) endGently(socket);
  }

  /** Dequeues the tasks at the front whose replies are known without the store, and returns those replies. */
  #takeKnownReplies(): string {
    let replies = '';
    for (let task = this.#waiting[0]; task?.kind === 'reply'; task = this.#waiting[0]) {
      replies += task.reply;
      this.#protocol = task.protocol ?? this.#protocol;
      this.#dequeue();
    }
    return replies;
  }

  /**
   * Dequeues the tasks of the next round. A round that begins with a read takes only reads, and needs no log entry. A
   * round that begins with a write takes tasks of any kind. But it ends before a HELLO request that sets the protocol
   * version, because all replies of a round are sent in the same version.
   */
  #takeRound(): Task[] {
    const tasks: Task[] = [];
    const isQuery = this.#waiting[0]?.effect === 'reads';
    let bytes = 0;
    for (let task = this.#waiting[0]; task !== undefined && tasks.length < this.#roundTasks; task = this.#waiting[0]) {
      bytes += sizeOfStep(task);
      const belongs = isQuery ? task.effect === 'reads' : task.protocol === undefined;
      if (tasks.length > 0 && (!belongs || bytes > MAX_BYTES)) break;
      tasks.push(this.#dequeue());
    }
    return tasks;
  }

  /**
   * Executes one round, and resolves with the replies. Tasks that the store left unanswered go back to the queue.
   *
   * If the round is refused because the leader's memory is full, resolves with null. The round then goes back to the
   * queue, with an out-of-memory reply in place of each task that would grow the store. The other tasks are retried.
   */
  async #execute(tasks: readonly Task[]): Promise<Uint8Array | null> {
    const grows = tasks.some(({ effect }) => effect === 'grows');
    if (this.#socket.readableEnded) this.#limitWait();
    try {
      if (tasks[0]!.effect === 'reads') {
        const commands = tasks.filter((task) => task.kind === 'command').map(({ words }) => words);
        return this.#repliesIn(await this.#worker.read(encodeQuery(commands)), tasks);
      }
      const entry = tasks.length === 1 ? encodeStep(tasks[0]!) : encodePipeline(tasks);
      const [result] = (await this.#worker.proposeBatch([entry], grows ? this.#ifSpace : this.#evenIfFull)).results;
      if (!(result instanceof Uint8Array)) throw result;
      return tasks.length === 1 ? result : this.#repliesIn(result, tasks);
    } catch (error) {
      const isFull = isScriptoriumError(error) && error.code === 'MEMORY_FULL' && error.outcome === 'not-executed';
      if (!(isFull && grows))
        return Buffer.from(tasks.map((task, at) => failure(task, at === 0, error)).join(''), 'latin1');
      this.#requeue(tasks.map((task) => (task.effect === 'grows' ? OUT_OF_MEMORY : task)));
      return null;
    } finally {
      clearTimeout(this.#withdrawalTimer);
    }
  }

  #repliesIn(answer: Uint8Array, tasks: readonly Task[]): Uint8Array {
    const { answered, replies } = decodeAnswer(answer);
    const hasStopped = answered < tasks.length;
    if (hasStopped) this.#requeue(tasks.slice(answered));
    this.#roundTasks = Math.min(MAX_TASKS, Math.max(hasStopped ? 2 : this.#roundTasks, 2 * answered));
    return replies;
  }

  /**
   * Limits how long the writes of a client that has closed its sending side may wait. Such a client may still be
   * reading, as `nc` does, or may be gone. Its writes are aborted immediately if there is no leader, and otherwise
   * after LEFT_MILLIS.
   */
  #limitWait(): void {
    clearTimeout(this.#withdrawalTimer);
    const { role, leader } = this.#status();
    if (role !== 'leader' && leader === null) this.#withdrawal.abort();
    else this.#withdrawalTimer = setTimeout(() => this.#withdrawal.abort(), LEFT_MILLIS);
  }
}

/**
 * Returns the reply to a task whose log entry or query has failed. The reply says whether the task may have taken
 * effect.
 */
function failure(task: Task, isFirst: boolean, error: unknown): string {
  if (task.kind === 'reply') return task.reply;
  const { code, outcome } = isScriptoriumError(error) ? error : { code: null, outcome: 'unknown' };
  const message = error instanceof Error ? error.message : String(error);
  if (task.effect !== 'reads' && outcome !== 'not-executed') {
    // The store may stop a round early. So even if the entry was executed, only its first task is certain to have run.
    return resp.error(`${outcome === 'executed' && isFirst ? 'ERR' : 'UNKNOWN outcome:'} ${message}`);
  }
  if (code === 'TOO_LARGE' || code === 'COMMAND_FAILED') return resp.error(`ERR ${message}`);
  return resp.error(`${code !== null && NO_CLUSTER.includes(code) ? 'CLUSTERDOWN' : 'TRYAGAIN'} ${message}`);
}

const NULL = Buffer.from('_\r\n');
const BULK = 0x24;
const LINE_FEED = 0x0a;

/** Converts replies to version 3 of the Redis protocol. Of the types that the store uses, only nil differs. */
function inVersion3(replies: Uint8Array): Uint8Array {
  const bytes = Buffer.from(replies.buffer, replies.byteOffset, replies.byteLength);
  const parts: Buffer[] = [];
  let kept = 0;
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    end = bytes.indexOf(LINE_FEED, start) + 1 || bytes.length;
    if (bytes[start] !== BULK) continue;
    const length = Number(bytes.toString('latin1', start + 1, end - 2));
    if (length >= 0) end += length + 2;
    else {
      parts.push(bytes.subarray(kept, start), NULL);
      kept = end;
    }
  }
  return kept === 0 ? replies : Buffer.concat([...parts, bytes.subarray(kept)]);
}
