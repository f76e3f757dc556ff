/**
 * A binary-safe Redis connection for importing data from a running Redis server. The import uses it to talk both to
 * that source server and to the cluster. Error replies become ScriptoriumErrors that name the server and the command.
 */
import type { Socket } from 'node:net';
import { type ErrorCode, RespConnection, resp, ScriptoriumError } from 'scriptorium/service';
import { binaryReplyParser } from '../replies.ts';
import type { Endpoint } from './endpoint.ts';

export type Words = readonly (string | Uint8Array)[];

/** A connection fails if its server is silent for this long. Redis uses the same timeout for its replication links. */
export const SILENCE_MILLIS = 60_000;

export class Connection extends RespConnection<unknown> {
  readonly name: string;
  readonly #socket: Socket;
  #unanswered = 0;

  /** Connects and logs in. If either fails, the first call rejects. */
  constructor({ name, credentials, dial }: Endpoint) {
    const socket = dial();
    super(socket, binaryReplyParser, (why) => unreachable(name, why));
    this.name = name;
    this.#socket = socket.on('timeout', () => this.close(unreachable(name, 'it does not answer')));
    if (credentials.length > 0) this.call('AUTH', ...credentials).catch(() => {});
  }

  /**
   * Sends one command. In the reply, strings are Buffers and numbers are strings. Rejects with UNREACHABLE,
   * MEMORY_FULL, UNSUPPORTED_FORMAT or BAD_OPTION.
   */
  async call(...words: Words): Promise<unknown> {
    return (await this.pipeline([words]))[0];
  }

  /**
   * Sends all commands in one write, and resolves with their replies. Rejects if the connection fails or the server
   * refuses a command. The server executes the other commands even if it refuses one.
   */
  async pipeline(commands: readonly Words[]): Promise<unknown[]> {
    if (commands.length === 0) return [];
    this.#unanswered++;
    this.#socket.setTimeout(SILENCE_MILLIS);
    const requests = Buffer.concat(commands.map((words) => resp.command(...words)));
    return await this.send(requests, commands.length, (reply, position) => {
      const error = refusal(this.name, commands[position]!, reply);
      if (commands[position]![0] === 'AUTH') this.close(error);
      return error;
    }).finally(() => --this.#unanswered === 0 && this.#socket.setTimeout(0));
  }

  /**
   * Returns the fields of these sections of `INFO`. Field names are converted to lower case, because a name such as
   * `cmdstat_vadd` may have upper-case letters if its command comes from a Redis module.
   */
  async info(...sections: readonly string[]): Promise<ReadonlyMap<string, string>> {
    const lines = String(await this.call('INFO', ...sections)).matchAll(/^([^:\s]+):(.*)\r$/gm);
    return new Map([...lines].map(([, name = '', value = '']) => [name.toLowerCase(), value]));
  }

  /** Returns the number of keys in each database that is not empty. */
  async keyCounts(): Promise<ReadonlyMap<number, number>> {
    const lines = [...(await this.info('keyspace'))];
    return new Map(lines.map(([name, value]) => [Number(name.slice(2)), Number(/keys=(\d+)/.exec(value)?.[1])]));
  }
}

export const unreachable = (name: string, why: string): ScriptoriumError =>
  new ScriptoriumError('UNREACHABLE', `no connection to ${name}: ${why}`);

const UNREADABLE = /payload version|Bad data format/;

const CODES: readonly (readonly [RegExp, ErrorCode])[] = [
  [/^OOM /, 'MEMORY_FULL'],
  [/^(?:CLUSTERDOWN|LOADING|BUSY) /, 'UNREACHABLE'],
  [UNREADABLE, 'UNSUPPORTED_FORMAT'],
];

const HINTS: readonly (readonly [RegExp, string])[] = [
  [UNREADABLE, '; the data is from a newer or different kind of server than the engine, or needs a Redis module'],
  [/^ERR unknown command 'COMMAND'/, '; if this is a Sentinel port, give the Redis port instead'],
];

function refusal(name: string, [verb, subject]: Words, { message }: Error): ScriptoriumError {
  const code = CODES.find(([pattern]) => pattern.test(message))?.[1] ?? 'BAD_OPTION';
  const argument = subject === undefined ? '' : ` ${JSON.stringify(String(subject).slice(0, 100))}`;
  const what = verb === 'AUTH' ? 'the login' : `${verb}${argument}`;
  const why = HINTS.find(([pattern]) => pattern.test(message))?.[1] ?? '';
  // The reply to an unknown command quotes the arguments. Remove them, because they may hold a password or user data.
  const reply = message.replace(/, with args beginning.*/s, '');
  return new ScriptoriumError(code, `${name} refuses ${what} (${reply})${why}`);
}
