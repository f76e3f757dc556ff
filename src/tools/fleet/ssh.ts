/**
 * Runs scripts on one host of a fleet with the system's `ssh`. Options such as timeouts and connection sharing are
 * added only if the user's ssh configuration does not set them.
 */

import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';

/** The exit code of `ssh` when `ssh` itself failed. It is then unknown whether the script ran. */
export const SSH_FAILED = 255;

/**
 * The remote command, which reads the script from the first line of standard input and runs it. The script is not an
 * argument, because it would then need quoting for an unknown login shell, and `ps` would show any private key in it.
 */
const READ_SCRIPT = `sh -c 'IFS= read -r script && eval "$(printf %b "$script")"'`;
const asLine = (script: string): string => `${script.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')}\n`;

const MAX_OUTPUT_CHARACTERS = 64 * 1024 * 1024;
/**
 * The longest path of a temporary directory in which sockets can be created. A Unix socket's path has at most 103
 * bytes. Of these, `newSocket` adds 25 to the directory's path, and `ssh` temporarily appends 17 more. If the system's
 * temporary directory has a longer path, `/tmp` is used.
 */
const MAX_PARENT_BYTES = 61;
/** How long a script may take to end after its `signal` was aborted. */
const STOP_MILLIS = 15_000;

export interface Finished {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface SessionOptions {
  readonly input?: string | Uint8Array | undefined;
  /** Keeps the script's input open until `signal` is aborted, or until this process ends. */
  readonly holdsInput?: boolean;
  /** Port forwardings, as values for `ssh -L`. A session with this option does not keep this process alive. */
  readonly forwards?: readonly string[];
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMillis?: number | undefined;
  readonly onLine?: ((line: string, stream: 'stdout' | 'stderr') => void) | undefined;
}

const sockets: string[] = [];
/**
 * Maps the control socket of an ssh connection to its latest port forwardings. This process cancels those forwardings
 * when it exits, because a connection that the user has configured as shared (`ControlPath`) stays open.
 */
const sharedForwards = new Map<string, string[]>();
const control = (socket: string, ...command: string[]) =>
  spawnSync('ssh', ['-F', '/dev/null', '-S', socket, '-O', ...command, 'host'], { timeout: 2000 });

/**
 * Returns a path for a socket, in a new directory that only this user can access. When this process exits, any shared
 * ssh connection at that path is closed, and the directory is removed.
 */
export function newSocket(): string {
  const fits = /^[\w./-]+$/.test(tmpdir()) && tmpdir().length <= MAX_PARENT_BYTES;
  if (sockets.length === 0)
    process.once('exit', () => {
      for (const [path, forwards] of sharedForwards) control(path, 'cancel', ...forwards);
      for (const path of sockets) {
        if (existsSync(path)) control(path, 'exit');
        rmSync(dirname(path), { recursive: true, force: true });
      }
    });
  sockets.push(join(mkdtempSync(join(fits ? tmpdir() : '/tmp', 'scriptorium-ssh-')), 's'));
  return sockets.at(-1)!;
}

function runSsh(
  args: readonly string[],
  firstLine: string,
  options: SessionOptions,
  detached = false,
): Promise<Finished> {
  const { input, holdsInput = false, signal, timeoutMillis, onLine } = options;
  const child = spawn('ssh', args, { detached });
  if (options.forwards !== undefined) for (const handle of [child, ...child.stdio]) (handle as Socket).unref();
  const printed = { stdout: '', stderr: '' };
  for (const stream of ['stdout', 'stderr'] as const) {
    child[stream].setEncoding('utf8').on('data', (text: string) => {
      if (printed[stream].length < MAX_OUTPUT_CHARACTERS) printed[stream] += text;
    });
    if (onLine !== undefined) createInterface({ input: child[stream] }).on('line', (line) => onLine(line, stream));
  }
  child.stdin.on('error', () => {}); // if `ssh` stops reading, its exit code reports the failure
  child.stdin.write(firstLine);
  if (!holdsInput) child.stdin.end(input);
  return new Promise((resolve) => {
    const timers: NodeJS.Timeout[] = [];
    const finish = (code: number, reason = ''): void => {
      for (const timer of timers) clearTimeout(timer);
      signal?.removeEventListener('abort', stop);
      // The master process of a shared connection keeps these pipes open, even after the child has exited.
      for (const pipe of [child.stdin, child.stdout, child.stderr]) pipe.destroy();
      resolve({ code, stdout: printed.stdout, stderr: printed.stderr + reason });
    };
    const giveUpAfter = (millis: number): void => {
      const giveUp = (): void => {
        child.kill();
        finish(SSH_FAILED, `no answer within ${millis / 1000} s\n`);
      };
      timers.push(setTimeout(giveUp, millis));
    };
    const stop = (): void => {
      child.stdin.end();
      giveUpAfter(STOP_MILLIS);
    };
    if (timeoutMillis !== undefined) giveUpAfter(timeoutMillis);
    if (signal?.aborted === true) stop();
    else signal?.addEventListener('abort', stop);
    child.on('error', (error) => finish(SSH_FAILED, `cannot start \`ssh\`: ${error.message}\n`));
    child.on('close', (code) => finish(code ?? SSH_FAILED));
  });
}

export class Ssh {
  readonly #name: string;
  readonly #configuration: readonly string[];
  #defaults: Promise<readonly string[]> | null = null;
  #usersSocket: string | undefined;
  #hasLoggedIn = false;

  /** If `configurationFile` is not null, `ssh` reads it instead of the user's configuration. */
  constructor(name: string, configurationFile: string | null) {
    this.#name = name;
    this.#configuration = configurationFile === null ? [] : ['-F', configurationFile];
  }

  async run(script: string, options: SessionOptions): Promise<Finished> {
    this.#defaults ??= this.#findDefaults();
    const forwards = (options.forwards ?? []).flatMap((forward) => ['-L', forward]);
    const args = [...this.#configuration, ...(await this.#defaults), ...forwards, '-T', '--', this.#name, READ_SCRIPT];
    if (this.#usersSocket && forwards.length > 0) sharedForwards.set(this.#usersSocket, forwards);
    // A terminal signals its whole process group. If this process outlives its terminal, its scripts must too. A login may
    // need the terminal for a prompt, so a session is detached only if the previous session has reached the host.
    const detached = this.#hasLoggedIn && process.listenerCount('SIGHUP') > 0;
    const finished = await runSsh(args, asLine(script), options, detached);
    this.#hasLoggedIn = finished.code !== SSH_FAILED;
    return finished;
  }

  /** Returns options for connection sharing and timeouts, each only if the user's configuration leaves it unset. */
  async #findDefaults(): Promise<readonly string[]> {
    const { stdout } = await runSsh([...this.#configuration, '-G', '--', this.#name], '', {});
    this.#usersSocket = /^controlpath (.+)/m.exec(stdout)?.[1];
    const socket = this.#usersSocket ? null : newSocket();
    return [
      ...(socket === null ? [] : ['ControlMaster=auto', `ControlPath=${socket}`, 'ControlPersist=30']),
      ...(/^connecttimeout none$/m.test(stdout) ? ['ConnectTimeout=15'] : []),
      ...(/^serveraliveinterval 0$/m.test(stdout) ? ['ServerAliveInterval=5'] : []),
    ].flatMap((option) => ['-o', option]);
  }
}
