/**
 * Runs a Redis server as a child process. The server listens on a Unix socket in a private directory, and never
 * outlives the worker.
 */

import { spawn } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rmdir, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type Logger, ScriptoriumError, setStallAwareTimeout, systemClock, throwIfShortage } from 'scriptorium/service';
import { Control, Refusal } from './control.ts';
import { type Login, WORKER_USER } from './login.ts';

export interface Server {
  /** The server's private working directory. It is removed when the server exits. */
  readonly directory: string;
  readonly login: Login;
  /** Resolves when the server's process has exited, with a description of how it exited. */
  readonly ended: Promise<string>;
  stop(): Promise<void>;
}

const START_MILLIS = 10_000;
const POLL_MILLIS = 2;
/** How many characters from the end of the server's output are kept for error messages. */
const OUTPUT_TAIL = 400;

/**
 * A watchdog shell script that cleans up even if the worker is killed. The worker writes two lines to its input:
 * 1. the server's process group id, when the server starts;
 * 2. an empty line, when the server has exited.
 *
 * If the input ends before the second line, the worker has died, and the script kills the process group. Whether the
 * worker has died or not, the script finally removes the server's directory (`$0`).
 */
const KEEPER = 'trap "" TERM INT HUP; read group; read ended || kill -KILL "-$group"; rm -rf "$0"';

/**
 * Starts the server. `config` is the path of the operator's configuration file; the worker overrides some of its
 * settings. Rejects with BAD_OPTION if the program cannot be started.
 */
export async function startServer(program: string, config: string | undefined, log: Logger): Promise<Server> {
  const directory = await mkdtemp(join(tmpdir(), 'scriptorium-redis-'));
  const keeper = spawn('/bin/sh', ['-c', KEEPER, directory], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
  await once(keeper, 'spawn').catch(async (cause: NodeJS.ErrnoException) => {
    await rmdir(directory);
    throw cannotStart('/bin/sh', cause);
  });
  keeper.on('error', () => {});
  keeper.stdin.on('error', () => {});
  const cleaned = new Promise((resolve) => keeper.once('close', resolve));
  const login = { socket: join(directory, 'redis.sock'), secret: randomBytes(32).toString('hex') };
  try {
    const file = join(directory, 'redis.conf');
    await writeFile(file, configuration(directory, login, config));
    // The server gets its own process group, so that Ctrl-C reaches only the worker. The worker can then hand over
    // leadership before it stops the server.
    const child = spawn(program, [file], { detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
    if (child.pid !== undefined) keeper.stdin.write(`${child.pid}\n`);
    await once(child, 'spawn').catch((cause: NodeJS.ErrnoException) => {
      throw cannotStart(program, cause);
    });
    let printed = '';
    for (const output of [child.stdout, child.stderr]) {
      output.setEncoding('utf8').on('data', (text: string) => {
        printed = (printed + text).slice(-OUTPUT_TAIL);
        log.debug({ text }, 'output of the Redis server');
      });
    }
    child.once('exit', () => {
      killGroup(child.pid as number); // Redis forks to dump its data, and the forked process may still be running
      keeper.stdin.end('\n');
    });
    const ended = once(child, 'close').then(([code, signal]) => {
      const words = signal === 'SIGKILL' ? '' : `: ${printed.trim().replaceAll(/\s+/g, ' ')}`;
      const reason = `${basename(program)} exited with ${signal ?? code}${words}`;
      if (!child.killed || signal !== 'SIGKILL') log.warn({ reason }, 'the Redis server has exited');
      return reason;
    });
    const stop = async (): Promise<void> => {
      child.kill('SIGKILL');
      await Promise.all([ended, cleaned]);
    };
    return { directory, login, ended, stop };
  } catch (error) {
    keeper.stdin.end('\n\n'); // an empty group id and the final line, so that the watchdog kills nothing
    throw error;
  }
}

/**
 * Waits until the server answers, and returns a connection to it. Rejects with a Refusal (an error reply from Redis) if
 * the login is refused, with BAD_OPTION if the server exits, and with UNREACHABLE after START_MILLIS.
 */
export async function connectWhenUp({ login, ended }: Server): Promise<Control> {
  const control = new Control(login);
  let reason = 'it does not answer';
  let isLate = false;
  const cancel = setStallAwareTimeout(systemClock, START_MILLIS, () => {
    isLate = true;
    control.close();
  });
  for (;;) {
    try {
      await control.call('PING');
      cancel();
      return control;
    } catch (cause) {
      const { message } = cause as Error;
      const isRefused = cause instanceof Refusal && !/^(?:BUSY|LOADING) /.test(message);
      const end = await Promise.race([ended, pause(POLL_MILLIS)]);
      if (end === undefined && !isRefused && !isLate) {
        reason = message;
        continue;
      }
      cancel();
      control.close();
      if (isRefused) throw cause;
      if (end !== undefined) throw new ScriptoriumError('BAD_OPTION', end, { cause });
      throw new ScriptoriumError('UNREACHABLE', `the Redis server is not ready (${reason}); restart the worker`, {
        cause,
      });
    }
  }
}

function killGroup(leader: number): void {
  try {
    process.kill(-leader, 'SIGKILL');
  } catch {
    // the group is empty
  }
}

function configuration(directory: string, login: Login, config: string | undefined): string {
  const hash = createHash('sha256').update(login.secret).digest('hex');
  return `loglevel warning
${config === undefined ? '' : `include ${JSON.stringify(resolve(config))}`}
port 0
unixsocket ${JSON.stringify(login.socket)}
unixsocketperm 700
dir ${JSON.stringify(directory)}
logfile ""
pidfile ""
daemonize no
supervised no
cluster-enabled no
save ""
appendonly no
user ${WORKER_USER} on "#${hash}" ~* &* +@all
`;
}

function cannotStart(program: string, cause: NodeJS.ErrnoException): ScriptoriumError {
  throwIfShortage(`${program} cannot be started`, cause);
  const remedy =
    'install Redis 7 or later or Valkey (`apt install redis-server`, `dnf install valkey`, `apk add redis`), ' +
    'or specify the path of the program';
  const message =
    cause.code === 'ENOENT' ? `cannot find ${program}; ${remedy}` : `cannot start ${program}: ${cause.message}`;
  return new ScriptoriumError('BAD_OPTION', message, { cause });
}
