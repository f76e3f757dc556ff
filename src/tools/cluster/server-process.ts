/**
 * Runs one scribe or worker as a child process, through the `scriptorium` command line. The child exits when its IPC
 * channel closes, so it never outlives this process, even after kill -9. The child's output goes to a file, so a slow
 * parent never blocks the child.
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
  /** The name of the server in error messages. Default: its first argument. */
  readonly name?: string;
  /** The Node.js executable. Default: the executable of this process. */
  readonly node?: string | undefined;
  /** Flags for Node itself. */
  readonly nodeFlags?: readonly string[];
  /** The most file descriptors that the server may have (`ulimit -n`). */
  readonly descriptors?: number | undefined;
  /** The server's output is appended to this file. Default: a temporary file. */
  readonly logFile?: string | undefined;
  /** The directory in which a worker counts its crashes. Default: the system's temporary directory. */
  readonly runtimeDirectory?: string | undefined;
  /** The `scriptorium` script. Default: PROGRAM. */
  readonly program?: string | undefined;
  /** A command prefix that execs the server in another environment, such as a network namespace. */
  readonly within?: readonly string[];
  /**
   * If true, the server shares the terminal of this process. The caller must then stop the server itself, also after
   * SIGINT or SIGTERM. If false, this process sends SIGKILL when it exits, so that even a server that hangs ends.
   */
  readonly foreground?: boolean | undefined;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** `output` returns at most this many bytes, from the end of what the process has printed. */
const MAX_OUTPUT_BYTES = 64 * 1024;

const inBackground = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of inBackground) child.kill('SIGKILL');
});

/**
 * Makes SIGINT and SIGTERM call `process.exit`, unless they have handlers already. The process's `exit` listeners then
 * kill the servers and unmount their lazy disks. A second signal does not interrupt that cleanup.
 */
export function endOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    if (process.listenerCount(signal) === 0) process.on(signal, () => process.exit(1));
}

/** Returns this process's environment without the variables that configure Scriptorium or Node's test runner. */
export const environment = (): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(SCRIPTORIUM_|NODE_TEST_)/.test(name)));

export class ServerProcess {
  /** Resolves when the server is ready, or rejects with its error if it exits first. The caller must await it. */
  readonly ready: Promise<void>;
  readonly exited: Promise<Exit>;
  readonly #child: ChildProcess;
  readonly #log: number;
  /** The size of the log file before this server started. `output` skips those bytes. */
  readonly #logStart: number;
  /** The output at the time when the process exited. Null while the process runs. */
  #lastOutput: string | null = null;

  /** Starts `scriptorium ARGS`. */
  constructor(args: readonly string[], options: ProcessOptions) {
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
      env: { ...environment(), RUNTIME_DIRECTORY: options.runtimeDirectory },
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
    const announced = new Promise<null>((resolve) => child.once('message', () => resolve(null)));
    this.ready = Promise.race([announced, this.exited]).then((exit) => {
      if (exit !== null) throw startFailure(options.name ?? args[0], exit, this.output);
    });
  }

  /** Starts `scriptorium ARGS`. Resolves when the server is ready, or rejects with its error if it exits. */
  static async start(args: readonly string[], options: ProcessOptions = {}): Promise<ServerProcess> {
    const server = new ServerProcess(args, options);
    await server.ready;
    return server;
  }

  get running(): boolean {
    return this.#lastOutput === null;
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** What the process has printed so far, limited to the last MAX_OUTPUT_BYTES. */
  get output(): string {
    if (this.#lastOutput !== null) return this.#lastOutput;
    const { size } = fstatSync(this.#log);
    const bytes = Buffer.alloc(Math.min(MAX_OUTPUT_BYTES, Math.max(0, size - this.#logStart)));
    return bytes.toString('utf8', 0, readSync(this.#log, bytes, 0, bytes.length, size - bytes.length));
  }

  /** Sends a signal. Does nothing if the process has exited. */
  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Sends SIGKILL, and waits until the process has exited and its ports and locks are free. */
  async killHard(): Promise<void> {
    this.kill('SIGKILL');
    await this.exited;
  }

  /** Sends SIGTERM and waits for the exit. Also sends SIGCONT, in case SIGSTOP has frozen the process. */
  async stop(): Promise<Exit> {
    // A child that has closed its IPC channel is exiting already. Send it no SIGTERM, which it may no longer handle.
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

/**
 * Returns the error for a child that exited before it was ready. If Ctrl+C has ended the child, the error is ABORTED.
 * If the child's last line of output has the form `scriptorium: CODE: message`, the error has that code. Otherwise it
 * is IO_ERROR, and quotes the output, because the log file of a temporary cluster is removed before anybody can read it.
 */
export function startFailure(name: string | undefined, exit: Exit, output: string): ScriptoriumError {
  // Ctrl+C reaches the children too. A child ignores it, but only once its modules are loaded.
  if (exit.signal === 'SIGINT') return new ScriptoriumError('ABORTED', `${name}: interrupted before it was ready`);
  const lastLine = output.trimEnd().split('\n').at(-1)!;
  // The new error names its entry in the manual by itself, so the message must not name it again.
  const [, code = '', reason] = /^scriptorium: ([A-Z_]+): (.*?)(?: \(see \S+errors\.md#\w+\))?$/.exec(lastLine) ?? [];
  if (Object.hasOwn(ERRORS, code)) return new ScriptoriumError(code as ErrorCode, `${name}: ${reason}`);
  const end = exit.code ?? exit.signal ?? 'an error';
  return new ScriptoriumError('IO_ERROR', `${name}: exited with ${end} before it was ready; it printed:\n${output}`);
}
