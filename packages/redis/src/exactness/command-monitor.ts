/**
 * Reports selected commands that the leader's Redis server executes, by means of `MONITOR`. Some commands for Redis
 * Streams change data without appearing in the replication stream (see consumer-watch.ts). If a script calls such a
 * command, only `MONITOR` reveals the call. `MONITOR` slows the server down, so repair.ts starts it only when needed.
 */
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { resp } from 'scriptorium/service';
import { dial, type Login } from '../process/login.ts';

/**
 * Matches a `MONITOR` line such as `+1700000000.123456 [0 lua] "xclaim" "jobs"`, and captures the database and the
 * command name. Redis escapes line breaks and quotes in the arguments, so each command takes exactly one line.
 */
const REPORT = /^\+[\d.]+ \[(\d+) .*?\] "(\w*)/;
/**
 * The command name lies within this many bytes of the start of a `MONITOR` line. The only long field before the name is
 * the client's address, and even the path of a Unix socket has a small maximum length.
 */
const HEAD_BYTES = 256;
/** The monitor fails if it reports more than this many bytes of commands between two calls of `catchUp`. */
const MAX_REPORTED_BYTES = 64 * 1024 * 1024;
const BUSY_PAUSE_MILLIS = 5;
const LINE_FEED = 0x0a;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', a: '\x07', b: '\b' };
const MONITOR = resp.command('MONITOR');
const PING = resp.command('PING');

/** Receives one executed command. `words` are its arguments, as Latin-1 strings. */
type CommandListener = (database: string, name: string, words: readonly string[]) => void;

export class CommandMonitor {
  /** Resolves once all further commands will be reported. Rejects if the server refuses the connection or `MONITOR`. */
  readonly started: Promise<void>;
  readonly #socket: Socket;
  readonly #names: readonly string[];
  readonly #onCommand: CommandListener;
  readonly #awaited: { resolve(reply: string): void; reject(error: Error): void }[] = [];
  #failure: Error | null = null;
  /**
   * The part of the current line that has arrived. Null while skipping a line whose command is not in `#names`.
   */
  #line: string | null = '';
  #reportedBytes = 0;

  /** `names` lists the commands to report, in lower case. */
  constructor(login: Login, names: readonly string[], onCommand: CommandListener) {
    this.#names = names;
    this.#onCommand = onCommand;
    this.#socket = dial(login);
    this.#socket.on('data', (bytes: Buffer) => this.#receive(bytes));
    this.#socket.on('error', () => {}); // the 'close' event follows
    this.#socket.on('close', () => this.#fail('the MONITOR connection to Redis was closed'));
    this.started = this.#start();
  }

  /**
   * Resolves when all commands that the server has executed so far have been reported. Rejects if the monitor has
   * failed, because commands may then have been missed.
   */
  async catchUp(): Promise<void> {
    await this.#reply(PING); // any reply, even an error, arrives after the earlier `MONITOR` lines
    this.#reportedBytes = 0;
  }

  close(): void {
    this.#socket.destroy();
  }

  async #start(): Promise<void> {
    // The first reply answers the `AUTH` that `dial` has sent.
    let reply = await this.#reply();
    if (reply === '+OK') reply = await this.#reply(MONITOR);
    for (; reply.startsWith('-BUSY '); reply = await this.#reply(MONITOR)) await pause(BUSY_PAUSE_MILLIS);
    if (reply !== '+OK') throw this.#fail(reply);
  }

  /** Sends `request`, if given, and resolves with the next line that is a reply rather than a `MONITOR` line. */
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

  /**
   * Appends newly received text to the current line. Returns null if the line is long and its command is not in
   * `#names`, so that the large arguments of such commands are not buffered.
   */
  #extended(before: string, more: string): string | null {
    const line = before + more;
    if (this.#reportedBytes + line.length > MAX_REPORTED_BYTES) this.#fail('too many commands arrived at once');
    const name = before.length < HEAD_BYTES && line.length >= HEAD_BYTES ? REPORT.exec(line)?.[2] : undefined;
    return name === undefined || this.#names.includes(name.toLowerCase()) ? line : null;
  }

  #take(line: string): void {
    const [head, database = '', name = ''] = REPORT.exec(line) ?? [];
    if (head === undefined) this.#awaited.shift()?.resolve(line);
    else if (this.#names.includes(name.toLowerCase())) {
      this.#reportedBytes += line.length;
      this.#onCommand(database, name, wordsIn(line.slice(head.length + 1)));
    }
  }

  #fail(why: string): Error {
    this.#failure ??= new Error(`the worker cannot monitor the commands that scripts call: ${why}`);
    for (const { reject } of this.#awaited.splice(0)) reject(this.#failure);
    this.close();
    return this.#failure;
  }
}

/**
 * `wordsIn` replaces each quote that begins or ends a word with this character, and then splits the line there. No word
 * can contain the character, because words are Latin-1.
 */
const QUOTE = '\u0100';

/** Splits the quoted arguments of a `MONITOR` line into words, and undoes their escapes. */
function wordsIn(quoted: string): readonly string[] {
  const text = quoted.replaceAll(/\\x(..)|\\(.)|"/g, (_, hex?: string, escaped?: string) => {
    if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16));
    return escaped === undefined ? QUOTE : (ESCAPES[escaped] ?? escaped);
  });
  return text.split(QUOTE).filter((_, position) => position % 2 === 1);
}
