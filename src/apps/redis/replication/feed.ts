/**
 * Replays the logged replication stream into a Redis server. The server takes the worker for its master, so it decides
 * nothing itself: it lets no key expire, and evicts none.
 */
import type { Socket } from 'node:net';
import { randomHex } from '../../../base/random.ts';
import { command } from '../../resp/encode-command.ts';
import type { Control } from '../process/control.ts';
import { connectReplica, type ReplicaLink } from './replica-handshake.ts';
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
