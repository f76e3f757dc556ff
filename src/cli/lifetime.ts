/** Keeps a server process running until it gets a signal, its parent process ends, or the server fails. */
import { print, printJson } from './output.ts';

/**
 * Resolves on SIGTERM or SIGINT (Ctrl+C). If the shutdown hangs, a second signal ends the process. A child process
 * ignores SIGINT, because its parent gets this signal too and stops its children in the right order.
 */
export function waitForStopSignal(): Promise<void> {
  const child = process.send !== undefined;
  return new Promise((resolve) => {
    let told = false;
    const stop = (): void => {
      if (told && !child) process.exit(1);
      told = true;
      resolve();
    };
    process.on('SIGTERM', stop);
    process.on('SIGINT', child ? () => {} : stop);
    process.once('disconnect', resolve);
  });
}

export function abortOnStopSignal(reason?: Error): AbortSignal {
  const controller = new AbortController();
  void waitForStopSignal().then(() => controller.abort(reason));
  return controller.signal;
}

export function announce(fields: Readonly<Record<string, unknown>>, json: boolean, words: string): void {
  if (process.send !== undefined) process.send('ready');
  else if (json) printJson({ ready: true, ...fields });
  else print(words);
}

/** Stops the server on a signal or failure. Then closes the IPC channel, which would keep this process alive. */
export async function serve(failed: Promise<unknown>, stop: () => Promise<void>): Promise<void> {
  const failure = await Promise.race([waitForStopSignal(), failed]);
  try {
    await stop();
  } catch (error) {
    throw failure ?? error;
  } finally {
    if (process.connected) process.disconnect();
  }
  if (failure !== undefined) throw failure;
}

/** Waits for a part of a server, such as the admin port. If the part cannot start, stops the whole server. */
export async function orStop<T>(needed: Promise<T>, stop: () => Promise<void>): Promise<T> {
  try {
    return await needed;
  } catch (error) {
    await stop().catch(() => {});
    throw error;
  }
}
