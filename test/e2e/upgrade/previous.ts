/** Builds an earlier version from the history. It borrows the packages and the addon of this checkout where they are the same. */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';

const ROOT = resolve(import.meta.dirname, '..', '..', '..', '..');

const run = (cwd: string, command: string, ...args: readonly string[]): void =>
  void execFileSync(command, args, { cwd, stdio: ['ignore', 'inherit', 'inherit'] });

const packagesOf = (root: string): Record<string, { version?: string }> =>
  JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages;

function hasAllPackagesOf(other: string): boolean {
  const own = packagesOf(ROOT);
  return Object.entries(packagesOf(other)).every(
    ([path, { version }]) => path === '' || own[path]?.version === version,
  );
}

/** Returns the root of the build: `reference` itself if that is a folder, or else one in `scratch`. */
export function buildPrevious(reference: string, scratch: string): string {
  if (existsSync(reference)) return resolve(reference);
  const [root, sources] = [join(scratch, 'previous'), join(scratch, 'previous.tar')];
  mkdirSync(root);
  run(ROOT, 'git', 'archive', '--output', sources, reference);
  run(root, 'tar', '-xf', sources);
  if (hasAllPackagesOf(root)) symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));
  // The stamp names the sources of the addon, so the setup builds another if they differ.
  for (const name of ['scriptorium.node', 'made-from.txt'])
    cpSync(join(ROOT, 'build', 'Release', name), join(root, 'build', 'Release', name));
  run(root, process.execPath, 'scripts/setup.mjs', '--to-run');
  return root;
}
