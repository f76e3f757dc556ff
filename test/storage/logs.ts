/** Helpers for the tests of `DurableLog`. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DurableLog, type DurableLogOptions, type LogEntry, type LogReader } from '../../src/journal.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { SEGMENT_BYTES } from './temporary.ts';

export const MEBIBYTE = 1 << 20;
export const FIRST_SEGMENT = 'segment-0000000000000001.log';

export const bytes = (word: string): Buffer => Buffer.from(word);
export const letters = (word: string): Buffer[] => [...word].map(bytes);
export const text = (given: Uint8Array | null | undefined): string | null =>
  given ? Buffer.from(given).toString() : null;
export const open = (directory = temporaryDirectory(), options: Partial<DurableLogOptions> = {}): Promise<DurableLog> =>
  DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES, ...options });

export async function all<T>(items: AsyncIterable<T> | null): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items ?? []) found.push(item);
  return found;
}

export const joined = async (entries: AsyncIterable<LogEntry>): Promise<string> =>
  (await all(entries)).map((entry) => text(entry.bytes)).join('');
export const snapshotOf = async (log: LogReader): Promise<string> => (await all(log.snapshot)).map(text).join();
export const next = async (entries: AsyncGenerator<LogEntry, void>): Promise<string | null> =>
  text((await entries.next()).value?.bytes);

/** Flips a bit in the oldest segment that contains `word`, `offset` bytes after its first occurrence. */
export function damage(directory: string, word: string, offset = 0): void {
  for (const name of readdirSync(directory).filter((it) => /^segment-.*\.log$/.test(it))) {
    const file = readFileSync(join(directory, name));
    const at = file.indexOf(word);
    if (at < 0) continue;
    file[at + offset]! ^= 1;
    writeFileSync(join(directory, name), file, { flag: 'r+' });
    return;
  }
  throw new Error(`no segment contains ${word}`);
}
