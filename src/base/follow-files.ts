/**
 * Detects changes to files, such as TLS certificates, so that a running server can reload them. It polls the files'
 * metadata. File system events would not work, because a deployment may replace the whole directory that is watched.
 */
import { stat } from 'node:fs/promises';

const POLL_MILLIS = 500;

/** Returns a fingerprint of the files, which changes when any of them is modified, created or deleted. */
export async function timesOf(paths: readonly string[]): Promise<string> {
  const files = await Promise.all(paths.map((path) => stat(path).catch(() => null)));
  return files.map((file) => `${file?.ino} ${file?.size} ${file?.mtimeMs}`).join(' ');
}

/**
 * Calls `changed` whenever the files change. `seen` is their fingerprint from `timesOf` when the caller last read them.
 * If `changed` rejects, it is called again after half a second. Returns a function that stops the polling. The polling
 * does not keep the process alive.
 */
export function followFiles(paths: readonly string[], seen: string, changed: () => Promise<void>): () => void {
  let last = seen;
  let isStopped = false;
  let timer: NodeJS.Timeout;
  const poll = async (): Promise<void> => {
    const now = await timesOf(paths);
    if (now !== last && !isStopped)
      await changed().then(
        () => (last = now),
        () => (last = ''), // Forces another call, even if the files are restored to their previous state.
      );
    if (!isStopped) later();
  };
  const later = (): void => {
    timer = setTimeout(() => void poll(), POLL_MILLIS).unref();
  };
  later();
  return () => {
    isStopped = true;
    clearTimeout(timer);
  };
}
