/**
 * One scribe or worker as a child process. The child exits when its IPC channel closes, so it never outlives its
 * parent, even after kill -9. It writes its output to a file, so a stopped or slow parent never blocks it.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { ERRORS, type ErrorCode, ScriptoriumError } from '../../errors.ts';
import { environment } from './server-process.ts';

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface MemberOptions {
  readonly id: string;
  /** Arguments for `node`: the script, and the arguments of the script. */
  readonly args: readonly string[];
  readonly logFile: string;
}

export interface ReadyMessage {
  readonly ready: Readonly<Record<string, unknown>>;
}

const isReady = (message: unknown): message is ReadyMessage =>
  typeof message === 'object' && message !== null && 'ready' in message;

const OUTPUT_TAIL_BYTES = 8 * 1024;

export class MemberProcess {
  readonly id: string;
  readonly pid: number;
  /** What the child reported about itself when it was ready. */
  readonly told: Readonly<Record<string, unknown>>;
  readonly exited: Promise<Exit>;
  readonly #child: ChildProcess;
  #exit: Exit | undefined;

  private constructor(id: string, child: ChildProcess, told: ReadyMessage['ready'], exited: Promise<Exit>) {
    this.id = id;
    this.pid = child.pid!;
    this.told = told;
    this.exited = exited;
    this.#child = child;
    void exited.then((exit) => {
      this.#exit = exit;
    });
  }

  /** Starts a child process. Resolves when the child is ready. If the child exits first, rejects with its error. */
  static async start({ id, args, logFile }: MemberOptions): Promise<MemberProcess> {
    const log = openSync(logFile, 'a+');
    const before = fstatSync(log).size;
    const child = spawn(process.execPath, args, { stdio: ['ignore', log, log, 'ipc'], env: environment() });
    const exited = new Promise<Exit>((resolve) => {
      child.once('exit', (code, signal) => resolve({ code, signal }));
      child.once('error', () => resolve({ code: null, signal: null }));
    });
    const ready = new Promise<ReadyMessage['ready']>((resolve) => {
      child.on('message', (message) => {
        if (isReady(message)) resolve(message.ready);
      });
    });
    try {
      const told = await Promise.race([ready, exited.then(() => null)]);
      if (told === null) throw startFailure(id, await exited, logFile, outputTail(log, before));
      return new MemberProcess(id, child, told, exited);
    } finally {
      closeSync(log);
    }
  }

  get running(): boolean {
    return this.#exit === undefined;
  }

  kill(signal: NodeJS.Signals): void {
    if (this.running) this.#child.kill(signal);
  }

  async stop(timeoutMillis: number): Promise<Exit> {
    // A child process that has closed its IPC channel is already exiting, so it needs no SIGTERM.
    if (this.#child.connected) this.kill('SIGTERM');
    // A process that was paused by SIGSTOP cannot react to SIGTERM, so resume the process with SIGCONT.
    this.kill('SIGCONT');
    const retry = setTimeout(() => this.kill('SIGKILL'), timeoutMillis);
    try {
      return await this.exited;
    } finally {
      clearTimeout(retry);
    }
  }
}

const isErrorCode = (text: string): text is ErrorCode => Object.hasOwn(ERRORS, text);

/** Reads the last output of a child from its log file. Skips the first `before` bytes, which earlier runs wrote. */
function outputTail(log: number, before: number): string {
  const { size } = fstatSync(log);
  const bytes = Buffer.alloc(Math.min(OUTPUT_TAIL_BYTES, Math.max(0, size - before)));
  return bytes.toString('utf8', 0, readSync(log, bytes, 0, bytes.length, size - bytes.length));
}

/** Converts the last output line of a failed child, `scriptorium: CODE: message`, to an error with the same code. */
function startFailure(id: string, exit: Exit, logFile: string, printed: string): ScriptoriumError {
  const lines = printed.trimEnd().split('\n');
  const [, code = '', reason = ''] = /^scriptorium: ([A-Z_]+): (.*)$/.exec(lines.at(-1) ?? '') ?? [];
  if (isErrorCode(code)) return new ScriptoriumError(code, `${id}: ${reason}`);
  const end = exit.code ?? exit.signal ?? 'an error';
  return new ScriptoriumError('IO_ERROR', `${id}: ended with ${end} before it was ready; see ${logFile}`);
}
