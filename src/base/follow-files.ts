/**
 * Notices when files change. It compares their times instead of waiting for events, because whoever deploys files may replace
 * the whole directory.
 */
import { stat } from 'node:fs/promises';

const POLL_MILLIS = 500;

/** A text that changes whenever one of the files does, and when one comes or goes. */
export async function timesOf(paths: readonly string[]): Promise<string> {
  const files = await Promise.all(paths.map((path) => stat(path).catch(() => null)));
  return files.map((file) => `${file?.ino} ${file?.size} ${file?.mtimeMs}`).join(' ');
}

/**
 * Calls `changed` when the files are no longer as `seen` says, which is from `timesOf`. If it rejects, it is called again after
 * half a second. Returns a function that ends this. The process may end meanwhile.
 */
export function followFiles(paths: readonly string[], seen: string, changed: () => Promise<void>): () => void {
  let last = seen;
  let isOver = false;
  let timer: NodeJS.Timeout;
  const poll = async (): Promise<void> => {
    const now = await timesOf(paths);
    if (now !== last && !isOver)
      await changed().then(
        () => (last = now),
        () => (last = ''), // also files that are put back as they were are a change then
      );
    if (!isOver) later();
  };
  const later = (): void => {
    timer = setTimeout(() => void poll(), POLL_MILLIS).unref();
  };
  later();
  return () => {
    isOver = true;
    clearTimeout(timer);
  };
}
