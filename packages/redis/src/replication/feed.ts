/**
 * Feeds a worker's Redis server: loads a snapshot into the server, and then sends it the commands of the leader's
 * replication stream (the "effects") from the log. The worker poses as the server's master. As a replica, the server
 * makes no changes of its own: it neither expires nor evicts keys.
 */

import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import {
  ProtocolError,
  type Request,
  RequestParser,
  resp,
  setStallAwareTimeout,
  systemClock,
  TooLarge,
} from 'scriptorium/service';
import type { Control } from '../process/control.ts';
import type { Position } from './replication-stream.ts';

/** Asks the server to report the offset up to which it has executed the stream. */
const ACK_REQUEST = resp.command('REPLCONF', 'GETACK', '*');

/** An empty snapshot in Redis' RDB format: the header for version 9, the end marker, and 0 for "no checksum". */
export const EMPTY_STATE = Buffer.from('REDIS0009\xff\0\0\0\0\0\0\0\0', 'latin1');

interface Waiting {
  readonly offset: number;
  resolve(): void;
  reject(error: Error): void;
}

const ended = (): Error => new Error('the Redis server closed its replication connection to the worker');

export class Feed {
  readonly #socket: Socket;
  readonly #id: string;
  #offset: number;
  readonly #waiting: Waiting[] = [];

  private constructor(server: ReplicaLink, { id, offset }: Position) {
    this.#socket = server.socket;
    this.#id = id;
    this.#offset = offset;
    server.executed = (executed) => {
      while (this.#waiting[0] !== undefined && this.#waiting[0].offset <= executed) this.#waiting.shift()?.resolve();
    };
    this.#socket.once('close', () => {
      for (const { reject } of this.#waiting.splice(0)) reject(ended());
    });
  }

  /**
   * Replaces the server's data with `state`, which is in the RDB format, and returns a feed for the effects that
   * follow. Rejects if `state` cannot be read, or if the server fails.
   */
  static async load(control: Control, state: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<Feed> {
    const server = await connectReplica(control);
    const { socket } = server;
    const feed = new Feed(server, { id: randomBytes(20).toString('hex'), offset: 0 });
    const end = randomBytes(20).toString('hex');
    try {
      socket.write(`+FULLRESYNC ${feed.#id} 0\r\n$EOF:${end}\r\n`);
      for await (const block of state) {
        await new Promise<void>((resolve, reject) =>
          socket.write(block, (error) => (error ? reject(error) : resolve())),
        );
      }
      socket.write(end);
      // `end` is the marker that tells Redis where the state ends. Redis looks for it only in the last bytes that it
      // has received. So send nothing more until Redis confirms that it has loaded the state.
      await feed.#executed();
      return feed;
    } catch (error) {
      feed.close();
      throw error;
    }
  }

  /**
   * Starts feeding a Redis server that was the primary, without replacing its data. Resolves with null if the server's
   * own replication stream does not end exactly at `offset`.
   */
  static async resume(control: Control, offset: number): Promise<Feed | null> {
    const server = await connectReplica(control);
    if (server.position.offset !== offset) {
      server.socket.destroy();
      return null;
    }
    server.socket.write('+CONTINUE\r\n');
    return new Feed(server, server.position);
  }

  /** The position in the replication stream up to which the server was fed. */
  get position(): Position {
    return { id: this.#id, offset: this.#offset };
  }

  /**
   * Sends effects, and resolves when the server has executed them. The bytes must not end in the middle of a command or
   * of a transaction.
   */
  give(effects: readonly Uint8Array[]): Promise<void> {
    this.#socket.cork();
    for (const bytes of effects) this.#write(bytes);
    const executed = this.#executed();
    this.#write(ACK_REQUEST);
    this.#socket.uncork();
    return executed;
  }

  close(): void {
    this.#socket.destroy();
  }

  #write(bytes: Uint8Array): void {
    this.#socket.write(bytes);
    this.#offset += bytes.length;
  }

  #executed(): Promise<void> {
    if (this.#socket.destroyed) return Promise.reject(ended());
    return new Promise((resolve, reject) => this.#waiting.push({ offset: this.#offset, resolve, reject }));
  }
}

/**
 * `connectReplica` listens on a temporary port for the Redis server, but any local process could connect there too. So
 * the port allows only this many connections. When a new connection exceeds the limit, the oldest one is closed.
 */
const MAX_CALLERS = 16;
const TIMEOUT_MILLIS = 10_000;

/** The connection of a Redis server that has logged in as a replica, and waits for the answer to its `PSYNC`. */
interface ReplicaLink {
  readonly socket: Socket;
  /** The position at which the server's own replication stream ends. */
  readonly position: Position;
  /** Called whenever the server reports the offset up to which it has executed the stream. */
  executed: (offset: number) => void;
}

/**
 * Makes a Redis server connect to the worker as a replica. Redis can reach a master only over TCP, so the worker opens
 * a temporary loopback port and protects it with a random password.
 */
async function connectReplica(control: Control): Promise<ReplicaLink> {
  const secret = randomBytes(32).toString('hex');
  const callers = new Set<Socket>();
  const port = createServer({ noDelay: true });
  let cancel = (): void => {};
  const invited = new Promise<ReplicaLink>((resolve, reject) => {
    cancel = setStallAwareTimeout(systemClock, TIMEOUT_MILLIS, () =>
      reject(new Error('the Redis server did not connect to the worker as a replica in time')),
    );
    port.on('connection', (socket) => {
      callers.add(socket);
      socket.once('close', () => callers.delete(socket));
      const [oldest] = callers;
      if (callers.size > MAX_CALLERS) oldest?.destroy();
      greet(socket, secret, (server) => {
        callers.delete(socket);
        resolve(server);
      });
    });
  });
  invited.catch(() => {}); // avoids an unhandled rejection; `await invited` below throws the error
  try {
    port.on('error', () => {}); // an unhandled 'error' event would crash the process
    await once(port.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening');
    const { port: number } = port.address() as AddressInfo;
    await control.call('CONFIG', 'SET', 'masteruser', '', 'masterauth', secret);
    await control.call('REPLICAOF', '127.0.0.1', `${number}`);
    return await invited;
  } finally {
    cancel();
    port.close();
    for (const socket of callers) socket.destroy();
  }
}

/**
 * Plays the master's part in the replication handshake on `socket`. Calls `greeted` when the peer has authenticated
 * with `secret` and sent `PSYNC`.
 */
function greet(socket: Socket, secret: string, greeted: (server: ReplicaLink) => void): void {
  let isKnown = false;
  let server: ReplicaLink | null = null;
  const parser = new RequestParser(() => !isKnown);
  const answer = (request: Request): void => {
    const [name = '', first = '', second = ''] = request instanceof TooLarge ? [] : request.map(String);
    if (server !== null) {
      if (name === 'REPLCONF' && first === 'ACK') server.executed(Number(second));
    } else if (name === 'PSYNC' && isKnown) {
      server = { socket, position: { id: first, offset: Number(second) - 1 }, executed: () => {} };
      greeted(server);
    } else {
      if (name === 'AUTH') isKnown = isSame(first, secret);
      if (!(isKnown || name === 'PING') || !socket.write(resp.OK)) socket.destroy();
    }
  };
  socket.on('error', () => {}); // the 'close' event follows
  socket.on('data', (chunk: Buffer) => {
    try {
      parser.push(chunk, answer);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      socket.destroy();
    }
  });
}

function isSame(given: string, secret: string): boolean {
  const bytes = Buffer.from(given);
  return bytes.length === secret.length && timingSafeEqual(bytes, Buffer.from(secret));
}
