/** A client of the Redis protocol that never retries and never connects again: one request out, its replies in. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { ScriptoriumError } from '../../errors.ts';

/** The text of a reply; null for a nil reply. The items of an array are replies of their own. */
export type Reply = string | null;

/** No reply that a benchmark asks for is longer. */
const MAX_REPLY_BYTES = 4 * 1024 * 1024;
const CONNECT_MILLIS = 4000;
const CR_LF = 2;

interface Waiting {
  missing: number;
  readonly replies: Reply[];
  failure: string | null;
  resolve(replies: Reply[]): void;
  reject(error: Error): void;
}

/** Encodes a command as the Redis protocol sends it. */
export function encodeRequest(words: readonly Buffer[]): Buffer {
  const parts = words.flatMap((word) => [Buffer.from(`$${word.length}\r\n`), word, Buffer.from('\r\n')]);
  return Buffer.concat([Buffer.from(`*${words.length}\r\n`), ...parts]);
}

export class RedisConnection {
  readonly #socket: Socket;
  readonly #waiting: Waiting[] = [];
  #unread: Buffer = Buffer.alloc(0);
  #isCorked = false;
  #ended: ScriptoriumError | null = null;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (bytes) => this.#read(bytes));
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
    return new Promise((resolve, reject) =>
      this.#waiting.push({ missing: count, replies: [], failure: null, resolve, reject }),
    );
  }

  close(): void {
    this.#socket.destroy();
  }

  #read(bytes: Buffer): void {
    this.#unread = this.#unread.length === 0 ? bytes : Buffer.concat([this.#unread, bytes]);
    let at = 0;
    for (let end = this.#readReply(at); end !== null; end = this.#readReply(at)) at = end;
    this.#unread = this.#unread.subarray(at);
    if (this.#unread.length > MAX_REPLY_BYTES) this.#end('a reply is longer than anything that was asked for');
  }

  /** Takes the reply that begins at `start`. Returns where it ends; null if it is not all there yet. */
  #readReply(start: number): number | null {
    const lineEnd = this.#unread.indexOf('\r\n', start);
    if (lineEnd < 0) return null;
    const kind = String.fromCharCode(this.#unread[start]!);
    const line = this.#unread.toString('latin1', start + 1, lineEnd);
    const next = lineEnd + CR_LF;
    const length = Number(line);
    if (kind === '$' && length >= 0) {
      if (this.#unread.length < next + length + CR_LF) return null;
      this.#take(this.#unread.toString('latin1', next, next + length));
      return next + length + CR_LF;
    }
    const [call] = this.#waiting;
    if (kind === '*' && call !== undefined) call.missing += Math.max(0, length);
    if (kind === '-' && call !== undefined) call.failure ??= line;
    this.#take(kind === '$' || kind === '*' ? null : line);
    return next;
  }

  #take(reply: Reply): void {
    const [call] = this.#waiting;
    if (call === undefined) {
      this.#end('a reply came that nobody had asked for');
      return;
    }
    call.replies.push(reply);
    call.missing -= 1;
    if (call.missing > 0) return;
    this.#waiting.shift();
    if (call.failure === null) call.resolve(call.replies);
    else call.reject(new ScriptoriumError('COMMAND_FAILED', `Redis answered: ${call.failure}`));
  }

  #end(why: string): void {
    this.#ended ??= new ScriptoriumError('CONNECTION_LOST', `Redis: ${why}`);
    this.#socket.destroy();
    for (const { reject } of this.#waiting.splice(0)) reject(this.#ended);
  }
}
