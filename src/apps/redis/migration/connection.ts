/** A connection to any Redis server, for keys and values of any bytes. It is never opened again, so nothing is executed twice. */
import type { Socket } from 'node:net';
import { type ErrorCode, ScriptoriumError } from '../../../service.ts';
import { command } from '../../resp/encode.ts';
import { binaryReplyParser } from '../../resp/reply-parser.ts';
import type { Endpoint } from './endpoint.ts';

export type Words = readonly (string | Uint8Array)[];

/** As long as Redis itself waits for the other end of a replication link. */
export const SILENCE_MILLIS = 60_000;

interface Batch {
  readonly commands: readonly Words[];
  readonly replies: unknown[];
  resolve(replies: unknown[]): void;
  reject(error: Error): void;
}

export class Connection {
  readonly name: string;
  readonly #socket: Socket;
  readonly #batches: Batch[] = [];
  #failure: Error | null = null;

  /** Failures show in the first call. */
  constructor({ name, credentials, dial }: Endpoint) {
    this.name = name;
    const socket = dial();
    this.#socket = socket;
    const lost = ({ message }: Error): void => this.close(unreachable(name, message));
    socket.on(
      'data',
      binaryReplyParser((reply) => this.#take(reply), lost),
    );
    socket.on('error', lost).on('close', () => lost(new Error('it closed the connection')));
    socket.on('timeout', () => lost(new Error('it does not answer')));
    if (credentials.length > 0) this.call('AUTH', ...credentials).catch(() => {});
  }

  /** Text comes as a Buffer, a number as a string. Rejects with UNREACHABLE, MEMORY_FULL, UNSUPPORTED_FORMAT or BAD_OPTION. */
  async call(...words: Words): Promise<unknown> {
    return (await this.pipeline([words]))[0];
  }

  /** Sends all commands at once. Rejects with UNREACHABLE, or if any is refused; the others are executed nevertheless. */
  pipeline(commands: readonly Words[]): Promise<unknown[]> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    if (commands.length === 0) return Promise.resolve([]);
    this.#socket.setTimeout(SILENCE_MILLIS).cork();
    for (const words of commands) this.#socket.write(command(...words));
    this.#socket.uncork();
    return new Promise((resolve, reject) => this.#batches.push({ commands, replies: [], resolve, reject }));
  }

  /** Names are in lower case, also those of the commands of modules. */
  async info(...sections: readonly string[]): Promise<ReadonlyMap<string, string>> {
    const lines = String(await this.call('INFO', ...sections)).matchAll(/^([^:\s]+):(.*)\r$/gm);
    return new Map([...lines].map(([, name = '', value = '']) => [name.toLowerCase(), value]));
  }

  /** For each database that has keys, how many. */
  async keyCounts(): Promise<ReadonlyMap<number, number>> {
    const lines = [...(await this.info('keyspace'))];
    return new Map(lines.map(([name, value]) => [Number(name.slice(2)), Number(/keys=(\d+)/.exec(value)?.[1])]));
  }

  /** Calls reject with `reason` from now on, also those that wait. */
  close(reason: Error = unreachable(this.name, 'the connection was closed')): void {
    this.#failure ??= reason;
    this.#socket.destroy();
    for (const { reject } of this.#batches.splice(0)) reject(this.#failure);
  }

  #take(reply: unknown): void {
    const [batch] = this.#batches;
    if (batch === undefined) throw new Error(`it sent ${reply} unasked`);
    const { commands, replies } = batch;
    if (replies.push(reply) < commands.length) return;
    this.#batches.shift();
    if (this.#batches.length === 0) this.#socket.setTimeout(0);
    const failed = replies.findIndex((each) => each instanceof Error);
    if (failed < 0) batch.resolve(replies);
    else {
      const error = refusal(this.name, commands[failed] as Words, replies[failed] as Error);
      batch.reject(error);
      if (commands[failed]?.[0] === 'AUTH') this.close(error);
    }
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
  [UNREADABLE, '; the data is from a server that is newer than the engine, of another kind, or has a module'],
  [/^ERR unknown command 'COMMAND'/, '; if that is a Sentinel port, name the Redis port'],
];

function refusal(name: string, [verb, subject]: Words, { message }: Error): ScriptoriumError {
  const code = CODES.find(([pattern]) => pattern.test(message))?.[1] ?? 'BAD_OPTION';
  const argument = subject === undefined ? '' : ` ${JSON.stringify(String(subject).slice(0, 100))}`;
  const what = verb === 'AUTH' ? 'the login' : `${verb}${argument}`;
  const why = HINTS.find(([pattern]) => pattern.test(message))?.[1] ?? '';
  // The reply to a command that the server does not have quotes its arguments.
  const reply = message.replace(/, with args beginning.*/s, '');
  return new ScriptoriumError(code, `${name} refuses ${what} (${reply})${why}`);
}
