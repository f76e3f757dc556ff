/**
 * The tutorial in an empty folder, with the packed package, its dependencies from the registry, and no compiler on the PATH.
 * The variable TARBALL names a package to try instead of this checkout's.
 */

import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { walkThrough } from '../cli/document-programs.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

const outputOf = (program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();

/** Packs without the script `prepack`, which would compile into the checkout while other tests run from it. */
function pack(directory: string): string {
  const packed = outputOf('npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', directory);
  const tarball = join(directory, packed);
  outputOf('tar', '-xzf', tarball, '-C', directory);
  const prebuilt = join(directory, 'package', 'prebuilds', `linux-${process.arch}-glibc.node`);
  cpSync(join(ROOT, 'build', 'Release', 'scriptorium.node'), prebuilt);
  outputOf('tar', '-czf', tarball, '-C', directory, 'package');
  return tarball;
}

/** A directory for the PATH that has only Node.js, npm, a shell and the tools that the tutorial calls. */
function makePath(directory: string): string {
  mkdirSync(directory, { recursive: true });
  symlinkSync(process.execPath, join(directory, 'node'));
  for (const name of ['npm', 'npx', 'sh', 'cat', 'curl', 'grep', 'sleep', 'tail'])
    symlinkSync(outputOf('which', name), join(directory, name));
  return directory;
}

test('the tutorial does what it says with the installed package', async () => {
  const scratch = temporaryDirectory();
  const tarball = resolve(process.env.TARBALL ?? pack(scratch));
  const env = { ...process.env, PATH: makePath(join(scratch, 'bin')) };
  const folder = join(scratch, 'empty');
  mkdirSync(folder);
  const withTarball = (script: string): string => script.replace(/\.\/scriptorium-\S+\.tgz/, `"${tarball}"`);
  await walkThrough('docs/tutorial.md', folder, await reservePortBlock(), withTarball, env);
});
