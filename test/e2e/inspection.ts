import { closeSync, openSync, readSync, writeSync } from 'node:fs';
import { type InspectReport, inspectDirectory } from '../../src/storage/journal-tools.ts';

const MAX_BLOCKS = 100_000;

/** Inspects a directory, and lists all its blocks. No scribe may have it open. */
export const inspect = (directory: string): Promise<InspectReport> => inspectDirectory(directory, MAX_BLOCKS);

/** Changes `length` bytes at `offset` of a file with `change`. */
export function alter(path: string, offset: number, length: number, change: (bytes: Buffer) => void): void {
  const file = openSync(path, 'r+');
  const bytes = Buffer.alloc(length);
  readSync(file, bytes, 0, length, offset);
  change(bytes);
  writeSync(file, bytes, 0, length, offset);
  closeSync(file);
}
