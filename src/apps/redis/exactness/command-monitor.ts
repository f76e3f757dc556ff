/**
 * Hears from the leader's server, by `MONITOR`, which commands it executes. Nothing else tells what a script has called if that
 * leaves no effect. It slows the server down, so it is started only when it is needed.
 */
import type { Socket } from 'node:net';
import { pause } from '../../../base/clock.ts';
import { command } from '../../resp/encode.ts';
import { dial, type Login } from '../process/login.ts';

/** As in `+1700000000.123456 [0 lua] "xclaim" "jobs"`. Line breaks and quotes in the words are escaped. */
const REPORT = /^\+[\d.]+ \[(\d+) .*?\] "(\w*)/;
/** So much of a line has the name of its command: the path of a Unix socket is short. */
const HEAD_BYTES = 256;
/** Of the commands that are wanted, at most so much is heard between two calls of `catchUp`. */
const MAX_HEARD_BYTES = 64 * 1024 * 1024;
const BUSY_PAUSE_MILLIS = 5;
const LINE_FEED = 0x0a;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', a: '\x07', b: '\b' };
const MONITOR = command('MONITOR');
const PING = command('PING');

/** `words` follow the name, and are Latin-1. */
type Heard = (database: string, name: string, words: readonly string[]) => void;

export class CommandMonitor {
  /** Resolves when all further commands will be heard. Rejects if the server takes no such connection. */
  readonly started: Promise<void>;
  readonly #socket: Socket;
  readonly #names: readonly string[];
  readonly #heard: Heard;
  readonly #awaited: { resolve(reply: string): void; reject(error: Error): void }[] = [];
  #failure: Error | null = null;
  /** What has come of the current line; null if it is not wanted. */
  #line: string | null = '';
  #heardBytes = 0;

  /** `names`: of the commands that are wanted, in lower case. */
  constructor(login: Login, names: readonly string[], heard: Heard) {
    this.#names = names;
    this.#heard = heard;
    this.#socket = dial(login);
    this.#socket.on('data', (bytes: Buffer) => this.#receive(bytes));
    this.#socket.on('error', () => {}); // the 'close' event follows
    this.#socket.on('close', () => this.#fail('its connection has ended'));
    this.started = this.#start();
  }

  /** Resolves when all that the server has executed was heard. Rejects if something may have been missed. */
  async catchUp(): Promise<void> {
    await this.#reply(PING); // also a refusal comes after the reports
    this.#heardBytes = 0;
  }

  close(): void {
    this.#socket.destroy();
  }

  async #start(): Promise<void> {
    let reply = await this.#reply();
    if (reply === '+OK') reply = await this.#reply(MONITOR);
    for (; reply.startsWith('-BUSY '); reply = await this.#reply(MONITOR)) await pause(BUSY_PAUSE_MILLIS);
    if (reply !== '+OK') throw this.#fail(reply);
  }

  #reply(request?: Buffer): Promise<string> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    if (request !== undefined) this.#socket.write(request);
    return new Promise((resolve, reject) => this.#awaited.push({ resolve, reject }));
  }

  #receive(bytes: Buffer): void {
    for (let start = 0; start < bytes.length && this.#failure === null; ) {
      const found = bytes.indexOf(LINE_FEED, start);
      const end = found < 0 ? bytes.length : found;
      if (this.#line !== null) this.#line = this.#extended(this.#line, bytes.toString('latin1', start, end));
      if (found < 0) return;
      if (this.#line !== null) this.#take(this.#line.trimEnd());
      this.#line = '';
      start = end + 1;
    }
  }

  /** Returns null for a long report that is not wanted, so that no large value is collected. */
  #extended(before: string, more: string): string | null {
    const line = before + more;
    if (this.#heardBytes + line.length > MAX_HEARD_BYTES) this.#fail('too many commands came at once');
    const name = before.length < HEAD_BYTES && line.length >= HEAD_BYTES ? REPORT.exec(line)?.[2] : undefined;
    return name === undefined || this.#names.includes(name.toLowerCase()) ? line : null;
  }

  #take(line: string): void {
    const [head, database = '', name = ''] = REPORT.exec(line) ?? [];
    if (head === undefined) this.#awaited.shift()?.resolve(line);
    else if (this.#names.includes(name.toLowerCase())) {
      this.#heardBytes += line.length;
      this.#heard(database, name, wordsIn(line.slice(head.length + 1)));
    }
  }

  #fail(why: string): Error {
    this.#failure ??= new Error(`the worker cannot follow the commands of scripts: ${why}`);
    for (const { reject } of this.#awaited.splice(0)) reject(this.#failure);
    this.close();
    return this.#failure;
  }
}

/** No word has this character, since they are Latin-1. */
const QUOTE = '\u0100';

function wordsIn(quoted: string): readonly string[] {
  const text = quoted.replaceAll(/\\x(..)|\\(.)|"/g, (_, hex?: string, escaped?: string) => {
    if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16));
    return escaped === undefined ? QUOTE : (ESCAPES[escaped] ?? escaped);
  });
  return text.split(QUOTE).filter((_, position) => position % 2 === 1);
}
