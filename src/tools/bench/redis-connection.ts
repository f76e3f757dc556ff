/** A client of the Redis protocol that never retries and never connects again: one request out, its replies in. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type Reply, replyParser } from '../../apps/resp/reply-parser.ts';
import { ScriptoriumError } from '../../base/errors.ts';

const CONNECT_MILLIS = 4000;

interface Waiting {
  readonly count: number;
  readonly replies: Reply[];
  resolve(replies: Reply[]): void;
  reject(error: Error): void;
}

export class RedisConnection {
  readonly #socket: Socket;
  readonly #waiting: Waiting[] = [];
  #isCorked = false;
  #ended: ScriptoriumError | null = null;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    const parse = replyParser(
      (reply) => this.#take(reply),
      (error) => this.#end(error.message),
    );
    socket.on('data', parse);
    socket.on('error', (error) => this.#end(error.message));
    socket.on('close', () => this.#end('the server closed the connection'));
  }

  /** Rejects with UNREACHABLE if nobody listens there. */
  static async open(host: string, port: number): Promise<RedisConnection> {
    const socket = connect({ host, port });
    try {
      await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MILLIS) });
    } catch (cause) {
      socket.destroy();
      throw new ScriptoriumError('UNREACHABLE', `no Redis answers at ${host}:${port}`, { cause });
    }
    return new RedisConnection(socket);
  }

  /**
   * Sends `count` encoded commands and resolves with their replies. Rejects with COMMAND_FAILED if one of them is an error,
   * and with CONNECTION_LOST if the connection ends before.
   */
  send(requests: Uint8Array, count = 1): Promise<Reply[]> {
    if (this.#ended !== null) return Promise.reject(this.#ended);
    // All requests of one turn of the event loop leave together.
    if (!this.#isCorked) {
      this.#isCorked = true;
      this.#socket.cork();
      process.nextTick(() => {
        this.#isCorked = false;
        this.#socket.uncork();
      });
    }
    this.#socket.write(requests);
    return new Promise((resolve, reject) => this.#waiting.push({ count, replies: [], resolve, reject }));
  }

  close(): void {
    this.#socket.destroy();
  }

  #take(reply: Reply): void {
    const [call] = this.#waiting;
    if (call === undefined) {
      this.#end('a reply came that nobody had asked for');
      return;
    }
    if (call.replies.push(reply) < call.count) return;
    this.#waiting.shift();
    const failure = call.replies.find((it) => it instanceof Error);
    if (failure === undefined) call.resolve(call.replies);
    else call.reject(new ScriptoriumError('COMMAND_FAILED', `Redis answered: ${failure.message}`));
  }

  #end(why: string): void {
    this.#ended ??= new ScriptoriumError('CONNECTION_LOST', `Redis: ${why}`);
    this.#socket.destroy();
    for (const { reject } of this.#waiting.splice(0)) reject(this.#ended);
  }
}
