/** Temporary directories for servers' data. They avoid tmpfs, because the tests depend on how a real disk behaves. */
import { existsSync, mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const TMPFS_MAGIC = 0x01021994;

const isRealDisk = (path: string): boolean => existsSync(path) && statfsSync(path).type !== TMPFS_MAGIC;

/** The directory that the measuring commands use without `--dir`. */
export const defaultScratchParent = (): string => [tmpdir(), '/var/tmp'].find(isRealDisk) ?? process.cwd();

/** Creates a temporary directory. `remove` deletes the directory with its contents. */
export function scratchDirectory(parent = defaultScratchParent()): { readonly path: string; remove(): void } {
  const path = mkdtempSync(join(parent, 'scriptorium-e2e-'));
  return { path, remove: () => rmSync(path, { recursive: true, force: true, maxRetries: 3 }) };
}
