/**
 * Receives the effects of a Redis server: the stream of commands that it sends to its replicas. A place in the stream is an
 * offset, which counts its bytes.
 */
import type { Socket } from 'node:net';
import { pause } from '../../../base/clock.ts';
import { command } from '../../resp/encode.ts';
import type { Login } from '../process/login.ts';
import { expectLine, openSyncLink } from './sync-link.ts';

/** The end of what a server has executed: the name of its stream, and the offset. */
export interface Position {
  readonly id: string;
  readonly offset: number;
}

export interface ReplicationHandlers {
  received(bytes: Buffer): void;
  /** Called when the stream has ended and cannot be continued. */
  failed(error: unknown): void;
}

/** The server asks with this word for an acknowledgement, when a client waits in `WAIT`. */
const QUESTION = Buffer.from('GETACK');

const RETRY_MILLIS = 10;

export class ReplicationStream {
  readonly #login: Login;
  readonly #handlers: ReplicationHandlers;
  #id: string;
  #received: number;
  #committed: number;
  /** The offset up to which the server may be waiting for an acknowledgement. */
  #asked = 0;
  #socket: Socket | null = null;
  #isClosed = false;

  constructor(login: Login, { id, offset }: Position, handlers: ReplicationHandlers) {
    this.#login = login;
    this.#handlers = handlers;
    this.#id = id;
    this.#received = offset;
    this.#committed = offset;
  }

  /**
   * Turns a server that was fed up to the position into one that executes commands, and follows its effects from there. It is
   * one command, so the server does nothing in between.
   */
  async takeOver(): Promise<void> {
    await this.#connect('FAILOVER');
  }

  /** Notes that the effects up to `offset` are durable on a quorum. `WAIT` and `WAITAOF` learn nothing earlier. */
  committed(offset: number): void {
    const isAsked = this.#asked > this.#committed;
    this.#committed = offset;
    if (isAsked) this.acknowledge();
  }

  /** Must be called regularly, or the server takes the worker for dead. */
  acknowledge(): void {
    this.#socket?.write(command('REPLCONF', 'ACK', `${this.#committed}`, 'FACK', `${this.#committed}`));
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.destroy();
  }

  /** Tries until this stream is closed. It is `HealthCheck` that notices a dead server. */
  async #reconnect(): Promise<void> {
    while (!this.#isClosed) {
      try {
        return await this.#connect();
      } catch (error) {
        if (String(error).includes('FULLRESYNC')) return this.#handlers.failed(error); // the server has dropped effects
        await pause(RETRY_MILLIS);
      }
    }
  }

  async #connect(...how: readonly string[]): Promise<void> {
    const socket = await openSyncLink(this.#login);
    socket.write(command('PSYNC', this.#id, `${this.#received + 1}`, ...how));
    this.#id = (await expectLine(socket, /^\+CONTINUE (\w+)$/))[1] as string;
    if (this.#isClosed || socket.destroyed) {
      socket.destroy();
      throw new Error('the stream of effects has ended');
    }
    this.#socket = socket;
    socket.on('data', (bytes: Buffer) => {
      this.#received += bytes.length;
      if (bytes.includes(QUESTION)) this.#asked = this.#received;
      this.#handlers.received(bytes);
    });
    // A client can close this connection with `CLIENT KILL`. The server keeps its newest effects for that case.
    socket.once('close', () => {
      this.#socket = null;
      void this.#reconnect();
    });
    socket.resume();
    this.acknowledge();
  }
}
