/**
 * A client connection to a Redis server. It pipelines requests, and matches each reply to its request. It never
 * reconnects, so no command is executed twice.
 *
 * This folder implements RESP, the Redis protocol: encode.ts writes commands and replies, request-parser.ts reads what
 * clients send, and reply-parser.ts reads what servers send.
 */
import type { Socket } from 'node:net';

/** Returns a function to call with each chunk that a server sends. That function calls `take` for each complete reply. */
export type RespParser<Reply> = (
  take: (reply: Reply) => void,
  failed: (error: Error) => void,
) => (bytes: Buffer) => void;
/**
 * Creates the error with which `RespConnection.send` rejects if the server answers any of its commands with an error.
 * `reply` is the first error reply, and `position` is its position among the replies of that call.
 */
export type RespRefusal = (reply: Error, position: number) => Error;

interface Call<Reply> {
  readonly count: number;
  readonly replies: Reply[];
  readonly refusal: RespRefusal;
  resolve(replies: Reply[]): void;
  reject(error: Error): void;
}

/** A connection to a server that speaks RESP. It pipelines requests, and never reconnects. */
export class RespConnection<Reply> {
  readonly #socket: Socket;
  readonly #calls: Call<Reply>[] = [];
  readonly #lost: (why: string) => Error;
  #failure: Error | null = null;

  /** `lost` creates the error for calls that are unanswered when the connection ends. */
  constructor(socket: Socket, parser: RespParser<Reply>, lost: (why: string) => Error) {
    this.#socket = socket;
    this.#lost = lost;
    const failed = ({ message }: Error): void => this.close(lost(message));
    const parse = parser((reply) => this.#take(reply), failed);
    socket.on('data', parse).on('error', failed);
    socket.on('close', () => this.close(lost('it closed the connection')));
  }

  /** Sends `count` encoded commands, and resolves with their replies. All requests of one tick go out in one write. */
  send(requests: Uint8Array, count: number, refusal: RespRefusal): Promise<Reply[]> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    if (this.#socket.writableCorked === 0) {
      this.#socket.cork();
      process.nextTick(() => this.#socket.uncork());
    }
    this.#socket.write(requests);
    return new Promise((resolve, reject) => this.#calls.push({ count, replies: [], refusal, resolve, reject }));
  }

  /** Closes the connection. Pending and later calls reject with `reason`. */
  close(reason = this.#lost('the connection was closed')): void {
    this.#failure ??= reason;
    this.#socket.destroy();
    for (const { reject } of this.#calls.splice(0)) reject(this.#failure);
  }

  #take(reply: Reply): void {
    const [call] = this.#calls;
    if (call === undefined) this.close(this.#lost(`the server sent ${reply} without a request`));
    if (call === undefined || call.replies.push(reply) < call.count) return;
    this.#calls.shift();
    const failed = call.replies.findIndex((each) => each instanceof Error);
    if (failed < 0) call.resolve(call.replies);
    else call.reject(call.refusal(call.replies[failed] as Error, failed));
  }
}
