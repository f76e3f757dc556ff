/**
 * A Redis client for tests that must know exactly what was sent. It never retries, reconnects or delays a command.
 * Each command gets one reply, or is rejected when the connection ends.
 */
import { connect, type Socket } from 'node:net';
import { command } from '../../src/apps/resp/encode.ts';
import { type Reply, replyParser } from '../../src/apps/resp/reply-parser.ts';

export class RedisClient {
  readonly #socket: Socket;
  readonly #waiting: { resolve(reply: Reply): void; reject(cause: Error): void }[] = [];
  #ended: Error | undefined;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    const parse = replyParser(
      (reply) => this.#waiting.shift()?.resolve(reply),
      (error) => socket.destroy(error),
    );
    socket.on('data', parse);
    socket.on('error', (error) => this.#end(error));
    socket.on('close', () => this.#end(new Error('the connection closed')));
  }

  /** `address` is `host:port`; rejects when nobody listens there. */
  static connect(address: string): Promise<RedisClient> {
    const [host = '', port = ''] = address.split(':');
    return new Promise((resolve, reject) => {
      const socket = connect({ host, port: Number(port) });
      socket.once('error', reject);
      socket.once('connect', () => resolve(new RedisClient(socket)));
    });
  }

  /** Returns a client on a socket that the caller has opened, such as a TLS socket. */
  static over(socket: Socket): RedisClient {
    return new RedisClient(socket);
  }

  /** Resolves to the reply, also when it is an error reply; rejects when the connection ended first. */
  call(...words: readonly string[]): Promise<Reply> {
    if (this.#ended !== undefined) return Promise.reject(this.#ended);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
      this.#socket.write(command(...words));
    });
  }

  /** Resolves to the next message that the server pushes, as to a subscriber. Messages before this call are lost. */
  pushed(): Promise<Reply> {
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  get open(): boolean {
    return this.#ended === undefined;
  }

  close(): void {
    this.#socket.destroy();
  }

  #end(cause: Error): void {
    this.#ended ??= cause;
    for (const { reject } of this.#waiting.splice(0)) reject(this.#ended);
  }
}
