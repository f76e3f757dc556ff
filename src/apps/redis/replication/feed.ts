/**
 * Replays the logged replication stream into a Redis server. The server takes the worker for its master, so it decides
 * nothing itself: it lets no key expire, and evicts none.
 */

import { timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { setStallAwareTimeout, systemClock } from '../../../base/clock.ts';
import { randomHex } from '../../../base/random.ts';
import * as resp from '../../resp/encode.ts';
import { command } from '../../resp/encode.ts';
import { ProtocolError, type Request, RequestParser, TooLarge } from '../../resp/request-parser.ts';
import type { Control } from '../process/control.ts';
import type { Position } from './replication-stream.ts';

const QUESTION = command('REPLCONF', 'GETACK', '*');

/** A state without keys in Redis' format RDB: version 9, the end, and a checksum of 0, which means that there is none. */
export const EMPTY_STATE = Buffer.from('REDIS0009\xff\0\0\0\0\0\0\0\0', 'latin1');

interface Waiting {
  readonly offset: number;
  resolve(): void;
  reject(error: Error): void;
}

const ended = (): Error => new Error('the Redis server has closed the connection over which it is fed');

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

  /** Replaces the state of the server by one in the format RDB. Rejects with the error of `state`, or if the server fails. */
  static async load(control: Control, state: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<Feed> {
    const server = await connectReplica(control);
    const { socket } = server;
    const feed = new Feed(server, { id: randomHex(20), offset: 0 });
    const end = randomHex(20);
    try {
      socket.write(`+FULLRESYNC ${feed.#id} 0\r\n$EOF:${end}\r\n`);
      for await (const block of state) {
        await new Promise<void>((resolve, reject) =>
          socket.write(block, (error) => (error ? reject(error) : resolve())),
        );
      }
      socket.write(end);
      await feed.#executed(); // the server looks for the end only in the last bytes that it has got, so nothing may follow yet
      return feed;
    } catch (error) {
      feed.close();
      throw error;
    }
  }

  /** Feeds a server that has executed commands. Resolves with null if it has had any effects after `offset`. */
  static async resume(control: Control, offset: number): Promise<Feed | null> {
    const server = await connectReplica(control);
    if (server.position.offset !== offset) {
      server.socket.destroy();
      return null;
    }
    server.socket.write('+CONTINUE\r\n');
    return new Feed(server, server.position);
  }

  /** The end of what the server was fed. */
  get position(): Position {
    return { id: this.#id, offset: this.#offset };
  }

  /** `effects` must end with a whole command, outside a transaction. Resolves when the server has executed them. */
  give(effects: readonly Uint8Array[]): Promise<void> {
    this.#socket.cork();
    for (const bytes of effects) this.#write(bytes);
    const executed = this.#executed();
    this.#write(QUESTION);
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

/** Connections at a time; the oldest makes room. Only the server should come, but every process of this machine could. */
const MAX_CALLERS = 16;
const TIMEOUT_MILLIS = 10_000;

/** A server that waits for the answer to its `PSYNC`. */
interface ReplicaLink {
  readonly socket: Socket;
  /** Where its own stream ends. */
  readonly position: Position;
  /** Called whenever the server says up to which offset it has executed what it was fed. */
  executed: (offset: number) => void;
}

/** Makes a Redis server connect to the worker as to its master. It can do so only over TCP, so it gets a password for that. */
async function connectReplica(control: Control): Promise<ReplicaLink> {
  const secret = randomHex(32);
  const callers = new Set<Socket>();
  const port = createServer({ noDelay: true });
  let cancel = (): void => {};
  const invited = new Promise<ReplicaLink>((resolve, reject) => {
    cancel = setStallAwareTimeout(systemClock, TIMEOUT_MILLIS, () =>
      reject(new Error('the Redis server does not come to be fed')),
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
  invited.catch(() => {}); // reported below
  try {
    port.on('error', () => {}); // an unhandled one would end the process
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
