/** Prints the output of commands. Results go to standard output; progress and warnings go to standard error. */

import type { Writable } from 'node:stream';
import { aimedAt } from '../base/alarms/shard-advice.ts';
import { systemClock } from '../base/clock.ts';
import { lineOutput } from '../base/line-output.ts';

export { formatBytes, formatCount, formatFailures, formatMicros } from '../base/format.ts';

/** Formats rows as aligned columns. Cells of type number are aligned to the right, and strings to the left. */
export function formatTable(rows: readonly (readonly (string | number)[])[]): string {
  const widths: number[] = [];
  for (const row of rows)
    for (const [column, cell] of row.entries()) widths[column] = Math.max(widths[column] ?? 0, String(cell).length);
  return rows
    .map((row) =>
      row
        .map((cell, column) =>
          typeof cell === 'number' ? String(cell).padStart(widths[column]!) : cell.padEnd(widths[column]!),
        )
        .join('  ')
        .trimEnd(),
    )
    .join('\n');
}

/** Replaces control characters, so that text from a server cannot send escape sequences to the user's terminal. */
export const printable = (text: string): string => text.replace(/\p{Cc}/gu, '\ufffd');

export const print = (text: string): void => {
  process.stdout.write(`${text}\n`);
};

/**
 * Keeps standard output and standard error from blocking when their pipe is full. Up to 1 MiB of text then waits in
 * memory, and further text is dropped. Use this in commands that run a server, because a stalled reader of the output
 * must not stop the server. All other commands block as usual, so that no text is lost with `| less`.
 */
export function printWithoutWaiting(): void {
  for (const [stream, descriptor] of [[process.stdout, 1] as const, [process.stderr, 2] as const]) {
    const output = lineOutput(descriptor);
    stream.write = (text: string | Uint8Array, ...rest: unknown[]): boolean => {
      output.write(text);
      const written = rest.at(-1);
      if (typeof written === 'function') process.nextTick(written);
      return true;
    };
  }
}

export const printJson = (value: unknown): void => print(JSON.stringify(value));

let notedShard: string | undefined;

/** Gives `--shard label` to the commands that all later notes recommend. Undefined gives them no shard. */
export function aimNotesAt(label: string | undefined): void {
  notedShard = label;
}

/** Prints progress or a warning on standard error. */
export const note = (text: string): void => {
  process.stderr.write(`${aimedAt(notedShard, text)}\n`);
};

/** In a file or a pipe, each pause between two lines of `runProgress` is `growth` times as long as the previous pause. */
const PROGRESS_PAUSE = { firstMillis: 4000, growth: 3, longestMillis: 300_000 };

/**
 * Shows the progress of a long run. A terminal gets one line, which `update` overwrites and `end` erases. A file or a
 * pipe gets only a few of the updates: four in the first two minutes, and later one every five minutes.
 * `note` prints a line that stays.
 */
export function runProgress(
  output: { isTTY?: boolean; columns?: number; write(text: string): unknown } = process.stderr,
): { update(text: string): void; note(text: string): void; end(): void } {
  let pauseMillis = PROGRESS_PAUSE.firstMillis;
  let dueMillis = 0;
  const overwrite = (text: string): void => {
    // A line that wraps could not be overwritten.
    if (output.isTTY) output.write(`\r\u001b[2K${text.slice(0, (output.columns || 80) - 1)}`);
  };
  return {
    update(text) {
      overwrite(text);
      if (output.isTTY || systemClock.now() < dueMillis) return;
      output.write(`${text}\n`);
      dueMillis = systemClock.now() + pauseMillis;
      pauseMillis = Math.min(PROGRESS_PAUSE.longestMillis, pauseMillis * PROGRESS_PAUSE.growth);
    },
    note(text) {
      overwrite('');
      output.write(`${aimedAt(notedShard, text)}\n`);
    },
    end: () => overwrite(''),
  };
}

/**
 * Returns a function that shows the progress of a named step on standard error; `share` runs from 0 to 1. Progress is
 * shown in increments of 5 %, so that a log file stays short.
 */
export function stepProgress(): (step: string, share: number) => void {
  const line = runProgress();
  let shown = '';
  return (step, share) => {
    const text = `${step}: ${5 * Math.floor(20 * share)} %`;
    if (text === shown) return;
    shown = text;
    if (share < 1 && process.stderr.isTTY) line.update(text);
    else line.note(text);
  };
}

/** `withProgress` prints nothing for work that ends within this time. */
const QUIET_SECONDS = 5;

/** Waits for work whose progress is not known, and meanwhile shows `what` and for how long the work has run. */
export async function withProgress<Result>(what: string, work: Promise<Result>, line = runProgress()): Promise<Result> {
  let seconds = 0;
  const timer = setInterval(() => {
    seconds += 1;
    if (seconds >= QUIET_SECONDS) line.update(`${what}: ${seconds} s so far`);
  }, 1000);
  try {
    return await work;
  } finally {
    clearInterval(timer);
    if (seconds >= QUIET_SECONDS) line.end();
  }
}

const FLUSH_BYTES = 64 * 1024;

/**
 * Prints a long or endless sequence of items, no faster than the reader of `output` takes them. Items that are
 * available at the same time are combined into one write. Resolves at the end of the sequence, or when a write fails
 * because the reader has gone. In the second case, the signal that was passed to `items` is aborted.
 */
export async function printAll<Item>(
  output: Writable,
  items: (signal: AbortSignal) => AsyncIterable<Item>,
  encode: (item: Item) => readonly Uint8Array[],
): Promise<void> {
  const unread = new AbortController();
  let pieces: Uint8Array[] = [];
  let bytes = 0;
  let written = Promise.resolve();
  const flush = (): void => {
    if (pieces.length === 0) return;
    const chunk = Buffer.concat(pieces);
    pieces = [];
    bytes = 0;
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
