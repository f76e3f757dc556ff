/** Temporary directories for tests. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';

const directories: string[] = [];

function removeAll(): void {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
}

/**
 * Creates an empty directory in `parent`, or by default on a real disk. The directory is removed only when the process
 * ends. An `after` hook would run before the hooks that close a journal or a server, which still need their files.
 */
export function temporaryDirectory(parent?: string): string {
  if (directories.length === 0) process.once('exit', removeAll);
  const directory = parent === undefined ? scratchDirectory().path : mkdtempSync(join(parent, 'scriptorium-'));
  directories.push(directory);
  return directory;
}

/** Writes `files` (relative path to text) into a directory, and returns it. */
export function writeTree(files: Readonly<Record<string, string>>, directory = temporaryDirectory()): string {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  return directory;
}
