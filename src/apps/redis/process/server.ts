/** Runs a Redis server as a child process. It listens on a Unix socket in a private directory, and never outlives the worker. */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { pause, setStallAwareTimeout, systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { randomHex } from '../../../base/random.ts';
import { Control, Refusal } from './control.ts';
import { type Login, WORKER_USER } from './login.ts';

export interface Server {
  /** Private, and removed with the server. */
  readonly directory: string;
  readonly login: Login;
  /** Resolves with the reason when its process has ended. */
  readonly ended: Promise<string>;
  stop(): Promise<void>;
}

const START_MILLIS = 10_000;
const POLL_MILLIS = 2;
/** Of what the server prints, so much is kept for error messages. */
const OUTPUT_TAIL = 400;

/**
 * A shell that reads two lines: the number of the server's process group, and an empty one when the server has ended. If its input
 * ends before the second, the worker has died, and it kills the group. Then it removes the directory.
 */
const KEEPER = 'trap "" TERM INT HUP; read group; read ended || kill -KILL "-$group"; rm -rf "$0"';

/** Rejects with BAD_OPTION if there is no such program. `config`: a file with settings, of which some are overruled. */
export async function startServer(program: string, config: string | undefined, log: Logger): Promise<Server> {
  const directory = await mkdtemp(join(tmpdir(), 'scriptorium-redis-'));
  const keeper = spawn('/bin/sh', ['-c', KEEPER, directory], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
  keeper.on('error', () => {});
  keeper.stdin.on('error', () => {});
  const cleaned = new Promise((resolve) => keeper.once('close', resolve));
  const login = { socket: join(directory, 'redis.sock'), secret: randomHex(32) };
  try {
    const file = join(directory, 'redis.conf');
    await writeFile(file, configuration(directory, login, config));
    // In a process group of its own, so that Ctrl-C ends it only after the worker has handed over.
    const child = spawn(program, [file], { detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
    if (child.pid !== undefined) keeper.stdin.write(`${child.pid}\n`);
    await once(child, 'spawn').catch((cause: NodeJS.ErrnoException) => {
      throw cannotStart(program, cause);
    });
    let printed = '';
    for (const output of [child.stdout, child.stderr]) {
      output.setEncoding('utf8').on('data', (text: string) => {
        printed = (printed + text).slice(-OUTPUT_TAIL);
        log.debug({ text }, 'the Redis server printed');
      });
    }
    child.once('exit', () => {
      killGroup(child.pid as number); // a fork that writes a copy of the state may be left
      keeper.stdin.end('\n');
    });
    const ended = once(child, 'close').then(([code, signal]) => {
      const words = signal === 'SIGKILL' ? '' : `: ${printed.trim().replaceAll(/\s+/g, ' ')}`;
      const reason = `${basename(program)} ended with ${signal ?? code}${words}`;
      if (!child.killed || signal !== 'SIGKILL') log.warn({ reason }, 'the Redis server has ended');
      return reason;
    });
    const stop = async (): Promise<void> => {
      child.kill('SIGKILL');
      await Promise.all([ended, cleaned]);
    };
    return { directory, login, ended, stop };
  } catch (error) {
    keeper.stdin.end('\n\n'); // no group, and nothing to kill
    throw error;
  }
}

/** Waits until the server listens. Rejects with a Refusal if it refuses the login, with BAD_OPTION if it ends, or with UNREACHABLE. */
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
      throw new ScriptoriumError('UNREACHABLE', `the Redis server is not ready; start the worker again (${reason})`, {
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
  const remedy =
    'install Redis 7 or later, or Valkey: `apt install redis-server`, `dnf install valkey`, `apk add redis`; or give the path of the program';
  const message =
    cause.code === 'ENOENT' ? `there is no ${program}; ${remedy}` : `cannot start ${program}: ${cause.message}`;
  return new ScriptoriumError('BAD_OPTION', message, { cause });
}
