/** Shows on standard error how far packs have been copied or checked. */
import { formatBytes, progressLine } from './output.ts';

/** A line for each twentieth, so that a log file stays short. It can be used again when it has come to the end. */
export function packProgress(verb: string): (doneBytes: number, totalBytes: number) => void {
  const line = progressLine();
  let shown = 0;
  return (doneBytes, totalBytes) => {
    const step = Math.floor((20 * doneBytes) / totalBytes);
    if (step > shown) line.update(`${verb} ${formatBytes(doneBytes)} of ${formatBytes(totalBytes)} of packs`);
    shown = step % 20;
    if (doneBytes === totalBytes) line.end();
  };
}
