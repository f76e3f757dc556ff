/**
 * Receives the replication stream of the leader's Redis server, by connecting to it as a replica. The commands in the
 * stream are called effects, and an offset is a position in the stream, in bytes. primary.ts passes the stream to the
 * commit barrier, which appends it to the log.
 */
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { resp } from 'scriptorium/service';
import type { Login } from '../process/login.ts';
import { expectLine, openSyncLink } from './sync-link.ts';

/** A position in a server's replication stream: Redis' replication id, and the byte offset. */
export interface Position {
  readonly id: string;
  readonly offset: number;
}

export interface ReplicationHandlers {
  received(bytes: Buffer): void;
  /** Called when the stream has ended and cannot be continued. */
  failed(error: unknown): void;
}

/** The server sends this word to request an acknowledgement when a client waits in `WAIT`. */
const ACK_REQUEST = Buffer.from('GETACK');

const RETRY_MILLIS = 10;

export class ReplicationStream {
  readonly #login: Login;
  readonly #handlers: ReplicationHandlers;
  #id: string;
  #received: number;
  #committed: number;
  /**
   * The offset at which the server last requested an acknowledgement (`GETACK`). Until the committed offset reaches
   * this one, each advance of the committed offset is acknowledged immediately.
   */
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
   * Promotes the server from a replica to a primary, and starts receiving its effects from the position given to the
   * constructor. `PSYNC … FAILOVER` does both in one command, so no effect can be missed in between.
   */
  async takeOver(): Promise<void> {
    await this.#connect('FAILOVER');
  }

  /**
   * Records that the effects up to `offset` are durable on a quorum. Only committed offsets are acknowledged to the
   * server, so `WAIT` and `WAITAOF` never count an uncommitted write.
   */
  committed(offset: number): void {
    const isAsked = this.#asked > this.#committed;
    this.#committed = offset;
    if (isAsked) this.acknowledge();
  }

  /** Sends the committed offset to the server. Must be called regularly, or the server drops the connection. */
  acknowledge(): void {
    this.#socket?.write(resp.command('REPLCONF', 'ACK', `${this.#committed}`, 'FACK', `${this.#committed}`));
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.destroy();
  }

  /**
   * Reconnects, retrying until this stream is closed. No timeout is needed, because ../process/health-check.ts detects
   * a dead server.
   */
  async #reconnect(): Promise<void> {
    while (!this.#isClosed) {
      try {
        return await this.#connect();
      } catch (error) {
        // FULLRESYNC means that the server no longer has the effects from our offset on, so a retry cannot help.
        if (String(error).includes('FULLRESYNC')) return this.#handlers.failed(error);
        await pause(RETRY_MILLIS);
      }
    }
  }

  async #connect(...how: readonly string[]): Promise<void> {
    const socket = await openSyncLink(this.#login);
    socket.write(resp.command('PSYNC', this.#id, `${this.#received + 1}`, ...how));
    this.#id = (await expectLine(socket, /^\+CONTINUE (\w+)$/))[1] as string;
    if (this.#isClosed || socket.destroyed) {
      socket.destroy();
      throw new Error('the replication stream from Redis was closed');
    }
    this.#socket = socket;
    socket.on('data', (bytes: Buffer) => {
      this.#received += bytes.length;
      if (bytes.includes(ACK_REQUEST)) this.#asked = this.#received;
      this.#handlers.received(bytes);
    });
    // The connection can close while the server is healthy, for example if a Redis client runs `CLIENT KILL`. After a
    // reconnect, the server sends the missed effects from its replication backlog.
    socket.once('close', () => {
      this.#socket = null;
      void this.#reconnect();
    });
    socket.resume();
    this.acknowledge();
  }
}
