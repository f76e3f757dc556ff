/**
 * The agent: a short-lived program that the `fleet` commands run on a host over ssh. It takes the name of a request and
 * its JSON argument from the command line, and prints the word "answer" and the result as JSON. agent.ts defines the
 * requests. The agent runs in the fleet's folder on that host, and only `restore` writes to the disk.
 */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { Questions, Target } from './agent.ts';

const TIMEOUT_MILLIS = 4000;

/**
 * Connects to a port that the agent on another host has opened for the request `listen`. Resolves to null if that port
 * sends `greeting`, and otherwise to the reason for the failure. The greeting proves that the right host answered: an
 * unrelated computer on another private network may have the same address.
 */
function whyNotReached({ host, port, greeting }: Target): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const end = (why: string | null): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(why);
    };
    const timer = setTimeout(end, TIMEOUT_MILLIS, 'no answer');
    socket.once('data', (data) => end(data.toString() === greeting ? null : 'another machine answers'));
    socket.once('end', () => end('another program answers'));
    socket.on('error', (error: NodeJS.ErrnoException) => end(error.code ?? error.message));
  });
}

const answers: Questions = {
  async listen({ ports, greeting }) {
    const stopped = once(process, 'SIGTERM');
    const listeners = ports.map((port) =>
      createServer((socket) => socket.on('error', () => {}).end(greeting)).listen(port),
    );
    await Promise.all(listeners.map((listener) => once(listener, 'listening')));
    process.stdout.write('listening\n');
    await stopped;
    return null;
  },
  reach: ({ targets }) => Promise.all(targets.map(whyNotReached)),
  cluster: async ({ peers, waitMillis }) => (await import('./cluster-checks.ts')).clusterOf(peers, waitMillis),
  health: async ({ workers, waitMillis }) => (await import('./cluster-checks.ts')).whyNotHealthy(workers, waitMillis),
  contents: async ({ workers }) => (await import('./cluster-checks.ts')).contentsOf(workers),
  emptyStart: async (question) => (await import('./archive-steps.ts')).emptyStart(question),
  restore: async (question) => (await import('./archive-steps.ts')).restore(question),
};

const [name, question] = process.argv.slice(2) as [keyof Questions, string];
try {
  const answer = await answers[name](JSON.parse(question));
  process.stdout.write(`answer ${JSON.stringify(answer)}\n`, () => process.exit(0));
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`, () => process.exit(1));
}
