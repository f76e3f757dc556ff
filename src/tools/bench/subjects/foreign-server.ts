/** A server of another store, as a process that must never outlive this one. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { Unavailable } from './store.ts';

const START_ATTEMPTS = 150;
const ATTEMPT_MILLIS = 100;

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
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await connect();
    } catch (error) {
      if (attempt === START_ATTEMPTS) throw new Unavailable(`it did not start: ${(error as Error).message}`);
      await delay(ATTEMPT_MILLIS);
    }
  }
}
