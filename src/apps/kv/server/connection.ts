/**
 * Serves one connection of a Redis client. Successive requests are sent to the log as one group. For backpressure, the
 * server stops reading while too many requests wait, and stops executing while the client does not read its replies.
 */
import type { Socket } from 'node:net';
import { systemClock } from '../../../base/clock.ts';
import { endGently } from '../../../net/lingering-close.ts';
import { readRequests } from '../../../net/request-reader.ts';
import type { Piece } from '../../resp/encode.ts';
import * as resp from '../../resp/encode.ts';
import { MAX_REQUEST_BYTES } from '../../resp/limits.ts';
import { ProtocolError, type Request, RequestParser, TooLarge } from '../../resp/request-parser.ts';
import type { LogAccess } from './log-access.ts';
import { Pipeline } from './pipeline.ts';
import type { Place } from './server-info.ts';
import type { Session, Step } from './session.ts';

/** What a word takes beside its bytes. */
const WORD_OVERHEAD_BYTES = 100;
const MAX_WAITING = 1024;
const MAX_WAITING_BYTES = 2 * MAX_REQUEST_BYTES;
/** After the end of its input, a client is taken for gone if a group of its requests is not answered in this time. */
const LEFT_MILLIS = 1000;

export interface ConnectionOptions {
  readonly session: Session;
  readonly log: LogAccess;
  knowsLeader(): boolean;
  /** Called after each request was understood. */
  onRequest(): void;
}

export class Connection {
  readonly #socket: Socket;
  readonly #session: Session;
  readonly #log: LogAccess;
  readonly #parser: RequestParser;
  readonly #onRequest: () => void;
  readonly #knowsLeader: () => boolean;
  readonly #waiting: Request[] = [];
  #waitingBytes = 0;
  /** A request that did not fit into the previous group of requests. The next group starts with this request. */
  #heldBack: Step | null = null;
  #ended = false;
  #failure: ProtocolError | null = null;
  #serving = false;
  #awaitsLog = false;
  #cancelWithdrawal: (() => void) | null = null;
  #closing = false;

  /** Serves the client on `socket`, which must allow half-open connections. */
  constructor(socket: Socket, { session, log, knowsLeader, onRequest }: ConnectionOptions) {
    this.#knowsLeader = knowsLeader;
    this.#socket = socket;
    this.#session = session;
    this.#log = log;
    this.#parser = new RequestParser(() => session.user === null);
    this.#onRequest = onRequest;
    socket.setNoDelay(true);
    readRequests(socket, [], {
      received: (chunk) => this.#receive(chunk),
      ended: () => {
        this.#ended = true;
        this.#expectAnswer(this.#awaitsLog);
        this.#wake();
      },
    });
    socket.on('close', () => log.withdraw());
    socket.on('drain', () => this.#wake());
    socket.on('error', () => {}); // ignored: the 'close' event that follows ends the connection
  }

  /** Finish the current replies, then close the connection. */
  close(): void {
    this.#closing = true;
    this.#socket.resume(); // a client may read only when it has written everything
    this.#wake();
  }

  #receive(chunk: Buffer): void {
    if (this.#closing || this.#ended) return;
    try {
      this.#parser.push(chunk, (request) => {
        this.#waiting.push(request);
        this.#waitingBytes += sizeOf(request);
      });
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#failure = error;
      this.#ended = true;
    }
    if (this.#isFull()) this.#socket.pause();
    this.#wake();
  }

  #isFull(): boolean {
    return this.#waiting.length >= MAX_WAITING || this.#waitingBytes >= MAX_WAITING_BYTES;
  }

  #wake(): void {
    if (!this.#serving) void this.#serve();
  }

  async #serve(): Promise<void> {
    this.#serving = true;
    while (!this.#closing && !this.#socket.destroyed && !this.#socket.writableNeedDrain) {
      const first = this.#next();
      if (first === null) break;
      if (first.kind === 'watch') this.#write([await this.#watch(first.keys, this.#session.place)]);
      else await this.#serveRun(first);
    }
    this.#serving = false;
    if (this.#closing || (this.#ended && this.#waiting.length === 0 && this.#heldBack === null)) this.#end();
  }

  async #serveRun(first: Step): Promise<void> {
    const { place } = this.#session;
    const run = new Pipeline(place);
    let quits = false;
    let step: Step | null = first;
    // Requests executed together must share a database and a protocol version, so SELECT and HELLO start a new group.
    while (step !== null && this.#session.place === place && run.take(step)) {
      quits = step.kind === 'reply' && step.closes === true;
      // A transaction may select a database. Interpret the next request only when the transaction was executed.
      const mayMove: boolean = step.kind === 'entry' && step.executed !== undefined;
      step = quits || mayMove ? null : this.#next();
    }
    this.#heldBack = step;
    this.#expectAnswer(true);
    for await (const pieces of run.carryOut(this.#log)) {
      this.#expectAnswer(false);
      this.#write(pieces);
      if (this.#socket.writableNeedDrain) await this.#drained();
      if (this.#socket.destroyed) return;
      this.#expectAnswer(true);
    }
    this.#expectAnswer(false);
    if (quits) this.#closing = true;
  }

  /** A client that has ended its side may still read, as `nc` does, or may have left. So its requests wait for no leader. */
  #expectAnswer(awaitsLog: boolean): void {
    this.#awaitsLog = awaitsLog;
    this.#cancelWithdrawal?.();
    this.#cancelWithdrawal = null;
    if (!(awaitsLog && this.#socket.readableEnded)) return;
    if (this.#knowsLeader()) this.#cancelWithdrawal = systemClock.setTimer(LEFT_MILLIS, () => this.#log.withdraw());
    else this.#log.withdraw();
  }

  #next(): Step | null {
    const held = this.#heldBack;
    this.#heldBack = null;
    if (held !== null) return held;
    const request = this.#waiting.shift();
    if (request === undefined) return null;
    this.#waitingBytes -= sizeOf(request);
    if (this.#socket.isPaused() && !this.#isFull()) this.#socket.resume();
    const step = request instanceof TooLarge ? this.#session.refuse(request.reason) : this.#session.interpret(request);
    this.#onRequest();
    return step;
  }

  async #watch(keys: readonly Buffer[], { database }: Place): Promise<string> {
    const index = await this.#log.watch(keys, database);
    if (typeof index === 'string') return index;
    this.#session.watched(keys, index);
    return resp.OK;
  }

  #drained(): Promise<void> {
    const socket = this.#socket;
    return new Promise((resolve) => {
      const over = (): void => {
        socket.off('drain', over);
        socket.off('close', over);
        resolve();
      };
      socket.on('drain', over);
      socket.on('close', over);
    });
  }

  #write(pieces: readonly Piece[]): void {
    if (this.#socket.destroyed) return;
    this.#socket.cork();
    for (const piece of pieces) this.#socket.write(piece, 'latin1');
    this.#socket.uncork();
  }

  #end(): void {
    this.#closing = true;
    if (this.#failure !== null) this.#write([resp.error(`ERR Protocol error: ${this.#failure.message}`)]);
    this.#failure = null;
    endGently(this.#socket);
  }
}

function sizeOf(request: Request): number {
  if (request instanceof TooLarge) return 0;
  let size = request.length * WORD_OVERHEAD_BYTES;
  for (const word of request) size += word.length;
  return size;
}
