/** Clusters whose workers have Redis servers, and plain Redis servers to compare them with. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { splitAddress } from '../../../../src/net/address.ts';
import type { Cluster, ClusterOptions } from '../../../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../../../src/tools/cluster/command.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { missing } from '../../../../test/harness/missing.ts';
import { ROOT } from '../../../../test/harness/root.ts';
import { temporaryDirectory } from '../../../../test/harness/temporary.ts';

/** The program under test. Another one, such as valkey-server, can be named in this variable. */
export const REDIS_SERVER = process.env.REDIS_SERVER ?? 'redis-server';
export const NEEDS_REDIS = { skip: missing(REDIS_SERVER) };

/** The compiler copies only TypeScript, so the other files of these tests are read where they are. */
export const SOURCES = join(ROOT, 'packages', 'redis', 'test', 'e2e');

/** An election closes the connections of all Redis clients, so a stall of the test machine must not cause one. */
const LONG_TIMEOUT = ['--election-timeout-millis', '3000'];

export const option = (name: string, value: string): string[] => ['--engine-option', `${name}=${value}`];

/** The flags that give a worker the Redis engine. `config` is the name of a file in this folder. */
export const engineFlags = (config: string): string[] => [
  ...['--engine', 'scriptorium-redis'],
  ...option('server', REDIS_SERVER),
  ...option('config', join(SOURCES, config)),
];

/** Three scribes and two workers. With the default `config`, their servers allow `DEBUG`. */
export const withEngine = (
  { workerFlags = LONG_TIMEOUT, flagsOf, ...options }: ClusterOptions = {},
  config = 'debug.conf',
): ClusterOptions => ({
  workers: 2,
  ...options,
  workerFlags: [...engineFlags(config), ...workerFlags],
  flagsOf: (id, worker) => [...option('listen', worker.redis), ...(flagsOf?.(id, worker) ?? [])],
});

/** The script of the command `scriptorium-redis`. */
export const REDIS_PROGRAM = join(ROOT, 'packages', 'redis', 'dist', 'main.js');

export const portOf = (address: string): string => `${splitAddress(address).port}`;

export { roles } from '../../../../test/e2e/roles.ts';

/** Process id of a worker's Redis server; undefined while it has none. */
export function serverOf(cluster: Cluster, id: string): number | undefined {
  const { pid } = cluster.process(id);
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ').map(Number);
  return children.find((child) => /^\d+ \((redis|valkey)-server\) [^Z]/.test(statOf(child)));
}

export function statOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/stat`, 'utf8');
  } catch {
    return '';
  }
}

/** Sends a command directly to a worker's own Redis server, even if the worker does not lead. Returns the reply. */
export async function askOwnServer(cluster: Cluster, id: string, ...words: readonly string[]): Promise<string> {
  const socket = [...cluster.process(id).output.matchAll(/"socket":"([^"]+)"/g)].at(-1)?.[1] ?? '';
  return (await runCommand('redis-cli', '-s', socket, ...words)).stdout.trim();
}

/** Waits until the servers of all running workers have the same keys and values. Returns their digest. */
export function sameState(cluster: Cluster): Promise<string> {
  const running = cluster.workers.filter(({ id }) => cluster.isRunning(id));
  return until('the same state on all servers', async () => {
    const [first = '', ...others] = await Promise.all(
      running.map(({ id }) => askOwnServer(cluster, id, 'debug', 'digest')),
    );
    return /^[\da-f]{40}$/.test(first) && others.every((digest) => digest === first) ? first : undefined;
  });
}

export interface PlainServer {
  readonly socket: string;
  stop(): Promise<void>;
}

/** Starts a server by itself, with these settings as flags, on a Unix socket in a new directory. */
export async function startPlainServer(...flags: readonly string[]): Promise<PlainServer> {
  const directory = temporaryDirectory();
  const socket = join(directory, 'redis.sock');
  const where = ['--dir', directory, '--unixsocket', socket, '--port', '0', '--save', ''];
  const child = spawn(REDIS_SERVER, [join(SOURCES, 'debug.conf'), ...where, ...flags], { stdio: 'ignore' });
  const ended = once(child, 'exit');
  await until(
    'a plain server',
    async () => (await runCommand('redis-cli', '-s', socket, 'ping')).stdout === 'PONG\n' || undefined,
  );
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await ended;
  };
  return { socket, stop };
}
