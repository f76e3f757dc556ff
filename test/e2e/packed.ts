/** The npm package of this checkout, for tests that install it. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ROOT } from '../harness/root.ts';

export const outputOf = (program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();

/** Packs without the script `prepack`, which would compile into the checkout while other tests run from it. */
function pack(directory: string): string {
  const packed = outputOf('npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', directory);
  const tarball = join(directory, packed);
  outputOf('tar', '-xzf', tarball, '-C', directory);
  const prebuilt = join(directory, 'package', 'prebuilds', `linux-${process.arch}`, 'scriptorium.glibc.node');
  cpSync(join(ROOT, 'build', 'Release', 'scriptorium.node'), prebuilt);
  outputOf('tar', '--use-compress-program=gzip --fast', '-cf', tarball, '-C', directory, 'package');
  return tarball;
}

/** Returns the path in the variable TARBALL. Without that variable, runs `npm pack` into `directory`. */
export const packageToTry = (directory: string): string => resolve(process.env.TARBALL ?? pack(directory));

/** Makes a directory for the PATH with Node.js, npm, a shell and the tools that the docs call, but no compiler. */
export function pathWithoutCompiler(directory: string): string {
  mkdirSync(directory, { recursive: true });
  symlinkSync(process.execPath, join(directory, 'node'));
  for (const name of ['npm', 'npx', 'sh', 'cat', 'curl', 'grep', 'openssl', 'rm', 'sleep', 'tail'])
    symlinkSync(outputOf('which', name), join(directory, name));
  return directory;
}
