/**
 * One scribe or worker as a child process, started through its command line. The child exits when its IPC channel
 * closes, so it never outlives this process, even after kill -9. It prints to a file, so a slow parent never blocks it.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ERRORS, type ErrorCode, ScriptoriumError } from '../../base/errors.ts';

/** The `scriptorium` script of this package. */
export const PROGRAM = join(import.meta.dirname, '..', '..', 'cli', 'main.js');

export interface ProcessOptions {
  /** What errors call it. Default: its first argument. */
  readonly name?: string;
  /** The program of Node.js. Default: that of this process. */
  readonly node?: string | undefined;
  /** Flags for Node itself. */
  readonly nodeFlags?: readonly string[];
  /** The most file descriptors it may have (`ulimit -n`). */
  readonly descriptors?: number | undefined;
  /** Everything it prints is added to this file. Default: a temporary one. */
  readonly logFile?: string | undefined;
  /** The `scriptorium` script. Default: PROGRAM. */
  readonly program?: string | undefined;
  /** A command that runs the server in other surroundings, such as a network namespace, and becomes it. */
  readonly within?: readonly string[];
  /**
   * True if the caller stops it, also after a signal; it then shares the caller's terminal. Otherwise it is killed when
   * this process ends, even if it hangs.
   */
  readonly foreground?: boolean | undefined;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** Of what a process prints, the end is read. */
const MAX_OUTPUT_BYTES = 64 * 1024;

const inBackground = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of inBackground) child.kill('SIGKILL');
});

/**
 * A signal that nobody else handles must end this process through `exit`, which kills the servers and unmounts their
 * disks. A second signal does not interrupt that.
 */
export function endOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    if (process.listenerCount(signal) === 0) process.on(signal, () => process.exit(1));
}

/** The environment without the settings of whoever starts the server. */
export const environment = (): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(SCRIPTORIUM_|NODE_TEST_)/.test(name)));

export class ServerProcess {
  readonly exited: Promise<Exit>;
  readonly #child: ChildProcess;
  readonly #log: number;
  /** Bytes that earlier processes wrote to the log. */
  readonly #logStart: number;
  /** Null while it runs. */
  #lastOutput: string | null = null;

  private constructor(args: readonly string[], options: ProcessOptions) {
    const { nodeFlags = [], program = PROGRAM, descriptors, logFile, within = [], foreground = false } = options;
    this.#log = logFile === undefined ? openUnnamedFile() : openSync(logFile, 'a+');
    this.#logStart = fstatSync(this.#log).size;
    const limited = descriptors === undefined ? [] : ['prlimit', `--nofile=${descriptors}:${descriptors}`];
    const [command = '', ...rest] = [
      ...within,
      ...limited,
      options.node ?? process.execPath,
      ...nodeFlags,
      program,
      ...args,
    ];
    const child = spawn(command, rest, {
      detached: !foreground,
      env: environment(),
      stdio: ['ignore', this.#log, this.#log, 'ipc'],
    });
    this.#child = child;
    if (!foreground) {
      endOnSignals();
      inBackground.add(child);
    }
    this.exited = new Promise<Exit>((resolve) => {
      child.once('exit', (code, signal) => resolve({ code, signal }));
      child.once('error', () => resolve({ code: null, signal: null }));
    }).finally(() => {
      inBackground.delete(child);
      this.#lastOutput = this.output;
      closeSync(this.#log);
    });
  }

  /** Starts `scriptorium ARGS`. Resolves when the server says that it is ready; if it ends first, rejects with its error. */
  static async start(args: readonly string[], options: ProcessOptions = {}): Promise<ServerProcess> {
    const server = new ServerProcess(args, options);
    const ready = new Promise<null>((resolve) => server.#child.once('message', () => resolve(null)));
    const exit = await Promise.race([ready, server.exited]);
    if (exit !== null) throw startFailure(options.name ?? args[0], exit, server.output, options.logFile);
    return server;
  }

  get running(): boolean {
    return this.#lastOutput === null;
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** The end of what it printed so far. */
  get output(): string {
    if (this.#lastOutput !== null) return this.#lastOutput;
    const { size } = fstatSync(this.#log);
    const bytes = Buffer.alloc(Math.min(MAX_OUTPUT_BYTES, Math.max(0, size - this.#logStart)));
    return bytes.toString('utf8', 0, readSync(this.#log, bytes, 0, bytes.length, size - bytes.length));
  }

  /** Nothing happens when it is gone. */
  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** kill -9, and wait until it is gone and its ports and locks are free. */
  async killHard(): Promise<void> {
    this.kill('SIGKILL');
    await this.exited;
  }

  /** Asks it to stop; a process that SIGSTOP froze is let go on, so that it can hear. */
  async stop(): Promise<Exit> {
    // A child that has closed its IPC channel is exiting already, and may no longer handle the signal.
    if (this.#child.connected) this.kill('SIGTERM');
    this.kill('SIGCONT');
    return await this.exited;
  }
}

function openUnnamedFile(): number {
  const path = join(tmpdir(), `scriptorium-${randomUUID()}.log`);
  const file = openSync(path, 'ax+', 0o600);
  rmSync(path);
  return file;
}

/** Converts the last line of a failed child, `scriptorium: CODE: message`, to an error with the same code. */
export function startFailure(name: string | undefined, exit: Exit, output: string, logFile?: string): ScriptoriumError {
  const [, code = '', reason] = /^scriptorium: ([A-Z_]+): (.*)$/.exec(output.trimEnd().split('\n').at(-1)!) ?? [];
  if (Object.hasOwn(ERRORS, code)) return new ScriptoriumError(code as ErrorCode, `${name}: ${reason}`);
  const end = exit.code ?? exit.signal ?? 'an error';
  const more = logFile === undefined ? `it printed:\n${output}` : `see ${logFile}`;
  return new ScriptoriumError('IO_ERROR', `${name}: ended with ${end} before it was ready; ${more}`);
}
