/** Keeps a server process running until it gets a signal, its parent process ends, or the server fails. */
import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { print, printJson } from './output.ts';

/**
 * Resolves on SIGTERM or SIGINT (Ctrl+C), or when the IPC channel to the parent process closes. A second signal makes
 * the process exit immediately, in case the shutdown hangs.
 *
 * A child process with an IPC channel, such as a server that `scriptorium dev` has started, behaves differently. It
 * never exits on a second signal. It also ignores SIGINT, because Ctrl+C reaches the parent too, and the parent stops
 * its children in the right order.
 */
export function waitForStopSignal(): Promise<void> {
  const child = process.send !== undefined;
  return new Promise((resolve) => {
    let wasSignalled = false;
    const stop = (): void => {
      if (wasSignalled && !child) process.exit(1);
      wasSignalled = true;
      resolve();
    };
    process.on('SIGTERM', stop);
    process.on('SIGINT', child ? () => {} : stop);
    process.once('disconnect', resolve);
    // The listener would keep the process alive, even after its start has failed.
    process.channel?.unref();
  });
}

/** Returns a signal that aborts with `reason` when `waitForStopSignal` resolves. */
export function abortOnStopSignal(reason?: Error): AbortSignal {
  const controller = new AbortController();
  void waitForStopSignal().then(() => controller.abort(reason));
  return controller.signal;
}

/**
 * Reports that a server is ready. A child process notifies its parent. Any other process prints `fields` as JSON if
 * `json` is set, and otherwise prints `words`.
 */
export function announce(fields: Readonly<Record<string, unknown>>, json: boolean, words: string): void {
  if (process.send !== undefined) process.send('ready');
  else if (json) printJson({ ready: true, ...fields });
  else print(words);
}

/**
 * Waits for a stop signal, or for `failed` to resolve, and then calls `stop`. If `failed` resolved with an error,
 * rejects with that error. Also closes the IPC channel, which tells a parent that this process is exiting.
 */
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

/** Waits for a part of a server to start, such as the admin port. If `needed` rejects, calls `stop` and rethrows. */
export async function orStop<T>(needed: Promise<T>, stop: () => Promise<void>): Promise<T> {
  try {
    return await needed;
  } catch (error) {
    await stop().catch(() => {});
    throw error;
  }
}

/**
 * Lets a long run go on when its terminal closes, as at the end of an ssh session. The process then gets SIGHUP, and each
 * write to the terminal fails. Use this only in a command that ends by itself, and that writes its results to files.
 */
export function outliveTerminal(): void {
  process.on('SIGHUP', () => {});
  process.stdout.removeAllListeners('error').on('error', () => {});
  // Node.js 20 has aborted at the end of such a run, which hid the exit code. So release what is no longer needed.
  const terminals = [0, 1, 2].filter((descriptor) => isatty(descriptor));
  process.once('exit', () => {
    for (const descriptor of terminals) if (!isatty(descriptor)) closeSync(descriptor);
  });
}

/** Like `abortOnStopSignal`, but also aborts when the terminal closes. The command can then still clean up. */
export function abortOnStopOrHangUp(): AbortSignal {
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  outliveTerminal();
  process.once('SIGHUP', abort);
  void waitForStopSignal().then(abort);
  return controller.signal;
}

/**
 * Returns the signal that ends a measurement early. The measurement outlives its terminal if its results do: in one of
 * `reportFiles`, or because the output is redirected, as under `nohup`.
 */
export function stopSignalOfMeasurement(reportFiles: readonly (string | undefined)[]): AbortSignal {
  if (process.stdout.isTTY && reportFiles.every((file) => file === undefined)) return abortOnStopOrHangUp();
  outliveTerminal();
  return abortOnStopSignal();
}
