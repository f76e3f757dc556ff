/** A server of another store, as a process that must never outlive this one. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { until } from '../../cluster/until.ts';
import { Unavailable } from './store.ts';

const START_MILLIS = 30_000;

export interface ForeignServer {
  readonly pid: number;
  stop(): Promise<void>;
}

/** Throws Unavailable if `program` is not installed. */
export async function startServer(program: string, args: readonly string[]): Promise<ForeignServer> {
  // In a process group of its own, it does not get the Ctrl-C that ends the load, and stays until it is told to go.
  const server = spawn(program, args, { stdio: 'ignore', detached: true });
  await once(server, 'spawn').catch(() => {
    throw new Unavailable(`${program} is not installed`);
  });
  const kill = (): boolean => server.kill('SIGKILL'); // its data is removed anyway
  process.once('exit', kill); // also when this process is told to stop a second time
  const ended = once(server, 'close').then(() => process.off('exit', kill));
  return {
    pid: server.pid!,
    async stop() {
      kill();
      await ended;
    },
  };
}

/** Tries `connect` until a server that is starting answers. Throws Unavailable if it never does. */
export async function whenStarted<T>(connect: () => Promise<T>): Promise<T> {
  const failures: Error[] = [];
  const attempt = () => connect().catch((error) => void failures.push(error));
  return await until('an answer', attempt, START_MILLIS).catch(() => {
    throw new Unavailable(`it did not start: ${failures.at(-1)?.message}`);
  });
}
