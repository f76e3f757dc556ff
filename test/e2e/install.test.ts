/**
 * The tutorial and the counter in an empty folder, with the packed package, its dependencies from the registry, and no compiler on the PATH.
 * The variable TARBALL names a package to try instead of this checkout's.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import { freePorts, reservePortBlock } from '../../src/net/free-ports.ts';
import { walkThrough } from '../cli/document-programs.ts';
import { Application } from '../harness/application.ts';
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
  for (const name of ['npm', 'npx', 'sh', 'cat', 'curl', 'grep', 'rm', 'sleep', 'tail'])
    symlinkSync(outputOf('which', name), join(directory, name));
  return directory;
}

const scratch = temporaryDirectory();
/** The tutorial installs the package here. */
const folder = join(scratch, 'empty');

test('the tutorial does what it says with the installed package', async () => {
  const tarball = resolve(process.env.TARBALL ?? pack(scratch));
  const env = { ...process.env, PATH: makePath(join(scratch, 'bin')) };
  mkdirSync(folder);
  const withTarball = (script: string): string => script.replace(/\.\/scriptorium-\S+\.tgz/, `"${tarball}"`);
  await walkThrough('docs/tutorial.md', folder, await reservePortBlock(), withTarball, env);
});

test('three copies of the counter lose nothing by kills, a lost disk and a rolling restart', async (context) => {
  const installed = join(folder, 'node_modules/scriptorium');
  assert.ok(readFileSync(join(installed, 'examples/counter.ts'), 'utf8').trimEnd().split('\n').length <= 15);
  cpSync(join(ROOT, 'dist/examples/counter.js'), join(folder, 'counter.mjs'));
  // A bundler must not miss the optional peers, which only an installed package lacks.
  await build({
    entryPoints: [join(folder, 'counter.mjs')],
    bundle: true,
    platform: 'node',
    format: 'esm',
    write: false,
  });
  const ports = await freePorts(6);
  const peers = ports.splice(3).map((port) => `127.0.0.1:${port}`);
  const copies = ports.map((port, at) => {
    const command = [process.execPath, 'counter.mjs', String(port), `counter-${at}`, peers[at]!, ...peers];
    return new Application(context, folder, port, command, { SECRET: '0123456789abcdef'.repeat(4) });
  });
  const [first, second, third] = copies as [Application, Application, Application];
  let count = 0;
  /** A write without an answer may count, but only once. */
  const add = async (copy: Application): Promise<void> => {
    assert.equal(Number(await copy.answer()), count);
    const before = copy.failures;
    const now = Number(await copy.answer('POST'));
    assert.ok(now > count && now <= count + 1 + copy.failures - before, `${now} after ${count}`);
    count = now;
  };
  const restartEach = async (signal: NodeJS.Signals): Promise<void> => {
    for (const [at, copy] of copies.entries()) {
      await copy.end(signal);
      await add(copies.at(at - 1)!);
      await add(copy.start());
    }
  };
  for (const copy of copies) copy.start();
  for (const copy of copies) await add(copy);
  await restartEach('SIGKILL');
  await restartEach('SIGTERM');

  // The third misses a write. Of the two that have it, one loses its disk while the other is down.
  await third.end('SIGKILL');
  await add(first);
  await Promise.all([first.end('SIGKILL'), second.end('SIGKILL')]);
  rmSync(join(folder, 'counter-0'), { recursive: true });
  for (const { status } of await Promise.all([first.start().ask(), third.start().ask()])) assert.equal(status, 503);
  second.start();
  for (const copy of copies) await add(copy);
});
