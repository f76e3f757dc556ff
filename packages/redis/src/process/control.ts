/**
 * The worker's own connection to its Redis server, for administrative commands. A client can close this connection with
 * `CLIENT KILL`. It is then reopened, and the unanswered commands are sent again.
 */
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { resp } from 'scriptorium/service';
import { type Reply, replyParser } from '../replies.ts';
import { dial, type Login } from './login.ts';

/** The server has refused a command. The message is the error reply, such as `BUSY Redis is busy running a script`. */
export class Refusal extends Error {}

const BUSY_PAUSE_MILLIS = 5;

interface Call {
  readonly bytes: Buffer;
  resolve(reply: unknown): void;
  reject(error: Error): void;
}

export class Control {
  readonly login: Login;
  #socket: Socket | null = null;
  /** The commands that still wait for their replies, oldest first. */
  #calls: Call[] = [];
  #closed: Error | null = null;

  constructor(login: Login) {
    this.login = login;
  }

  /**
   * Sends a command, and resolves with its reply. The command must be safe to execute twice, because it is resent after
   * a reconnect. Rejects with a Refusal for an error reply, and with another error if the server cannot be reached.
   */
  call(...words: readonly string[]): Promise<unknown> {
    return this.#send(resp.command(...words));
  }

  /** Sends an encoded command, and repeats it for as long as the server is busy with a script. */
  async retry(bytes: Buffer): Promise<unknown> {
    for (;;) {
      try {
        return await this.#send(bytes);
      } catch (error) {
        if (!(error instanceof Refusal && error.message.startsWith('BUSY '))) throw error;
        await pause(BUSY_PAUSE_MILLIS);
      }
    }
  }

  /** Returns the fields of these sections of `INFO`, in order. A name may occur more than once. */
  async info(...sections: readonly string[]): Promise<readonly (readonly [name: string, value: string])[]> {
    const text = String(await this.retry(resp.command('INFO', ...sections)));
    return [...text.matchAll(/^(\w+):(.*)\r$/gm)].map(([, name = '', value = '']) => [name, value]);
  }

  async setting(name: string): Promise<string> {
    return ((await this.call('CONFIG', 'GET', name)) as readonly string[])[1] ?? '';
  }

  close(): void {
    this.#closed = new Error('the connection to the Redis server was closed');
    this.#socket?.destroy();
    this.#fail(this.#closed);
  }

  #send(bytes: Buffer): Promise<unknown> {
    if (this.#closed !== null) return Promise.reject(this.#closed);
    return new Promise((resolve, reject) => {
      this.#calls.push({ bytes, resolve, reject });
      if (this.#socket === null) this.#connect();
      else this.#socket.write(bytes);
    });
  }

  #connect(): void {
    const socket = dial(this.login);
    this.#socket = socket;
    let isLoggedIn = false;
    let failure = new Error('the Redis server closed the connection');
    // `dial` has sent `AUTH`, so the first reply answers the login. Each later reply answers the oldest waiting call.
    const take = (reply: Reply): void => {
      if (!(reply instanceof Error)) {
        if (isLoggedIn) this.#calls.shift()?.resolve(reply);
        // A refused login destroys the socket, but more replies may follow in the same chunk. Ignore those replies.
        isLoggedIn = !socket.destroyed;
      } else if (isLoggedIn) this.#calls.shift()?.reject(new Refusal(reply.message));
      else socket.destroy(new Refusal(reply.message));
    };
    const parse = replyParser(take, (error) => socket.destroy(error));
    socket.on('data', parse);
    socket.on('error', (error) => {
      failure = error;
    });
    socket.on('close', () => {
      this.#socket = null;
      if (!isLoggedIn) this.#fail(failure);
      else if (this.#calls.length > 0) this.#connect();
    });
    for (const { bytes } of this.#calls) socket.write(bytes);
  }

  #fail(error: Error): void {
    for (const { reject } of this.#calls.splice(0)) reject(error);
  }
}
