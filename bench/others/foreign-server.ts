/**
 * Runs the server of another store, such as etcd or Redis, for a benchmark to compare against. The server is a child
 * process, which is killed when the benchmark's process exits.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { until } from '../../src/tools/cluster/until.ts';
import { Unavailable } from './store.ts';

const START_MILLIS = 30_000;

export interface ForeignServer {
  readonly pid: number;
  stop(): Promise<void>;
}

/** Starts the server process. Throws Unavailable if `program` is not installed. */
export async function startServer(program: string, args: readonly string[]): Promise<ForeignServer> {
  // The server gets its own process group, so that Ctrl-C stops the benchmark's load but does not reach the server.
  const server = spawn(program, args, { stdio: 'ignore', detached: true });
  await once(server, 'spawn').catch(() => {
    throw new Unavailable(`${program} is not installed`);
  });
  const kill = (): boolean => server.kill('SIGKILL'); // no graceful stop is needed, because the data will be deleted
  process.once('exit', kill); // covers exits without cleanup, such as after a second Ctrl-C
  const ended = once(server, 'close').then(() => process.off('exit', kill));
  return {
    pid: server.pid!,
    async stop() {
      kill();
      await ended;
    },
  };
}

/** Retries `connect` until a starting server answers. Throws Unavailable if it has not answered after 30 seconds. */
export async function whenStarted<T>(connect: () => Promise<T>): Promise<T> {
  const failures: Error[] = [];
  const attempt = () => connect().catch((error) => void failures.push(error));
  return await until('an answer', attempt, START_MILLIS).catch(() => {
    throw new Unavailable(`its server did not start: ${failures.at(-1)?.message}`);
  });
}
