/** Temporary directories for servers' data. They avoid tmpfs, because the tests depend on how a real disk behaves. */
import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const TMPFS_MAGIC = 0x01021994;

const isRealDisk = (path: string): boolean => statfsSync(path).type !== TMPFS_MAGIC;

export function defaultScratchParent(): string {
  const parent = [tmpdir(), '/var/tmp', process.cwd()].find(isRealDisk);
  if (parent === undefined) throw new Error('found no temporary directory outside tmpfs; set TMPDIR to one on a disk');
  return parent;
}

/** Creates a temporary directory. `remove` deletes the directory with its contents. */
export function scratchDirectory(parent = defaultScratchParent()): { readonly path: string; remove(): void } {
  const path = mkdtempSync(join(parent, 'scriptorium-e2e-'));
  return { path, remove: () => rmSync(path, { recursive: true, force: true, maxRetries: 3 }) };
}
