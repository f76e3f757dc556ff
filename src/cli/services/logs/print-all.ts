/** Prints a long or endless sequence, no faster than it is read. */
import type { Writable } from 'node:stream';

const FLUSH_BYTES = 64 * 1024;

/** Gathers what is at hand into one write. Resolves at the end of `items`, or once nobody reads any more. */
export async function printAll<Item>(
  output: Writable,
  items: (signal: AbortSignal) => AsyncIterable<Item>,
  encode: (item: Item) => readonly Uint8Array[],
): Promise<void> {
  const unread = new AbortController();
  let [pieces, bytes]: [Uint8Array[], number] = [[], 0];
  let written = Promise.resolve();
  const flush = (): void => {
    if (pieces.length === 0) return;
    const chunk = Buffer.concat(pieces);
    [pieces, bytes] = [[], 0];
    written = new Promise((resolve) =>
      output.write(chunk, (error) => {
        if (error != null) unread.abort();
        resolve();
      }),
    );
  };
  try {
    for await (const item of items(unread.signal)) {
      if (pieces.length === 0) setImmediate(flush);
      for (const piece of encode(item)) {
        pieces.push(piece);
        bytes += piece.length;
      }
      if (bytes >= FLUSH_BYTES) flush();
      if (bytes === 0 || output.writableNeedDrain) await written;
      if (unread.signal.aborted) return;
    }
  } finally {
    flush();
    await written;
  }
}
