/**
 * Next.js and Vercel ship only the files that their tracer, @vercel/nft, finds. This test installs the tracer from the
 * registry, and runs a program with only the traced files.
 */
import assert from 'node:assert/strict';
import { cpSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { outputOf, program } from './programs.ts';

test('a journal works with only the files that @vercel/nft finds', async () => {
  const tools = temporaryDirectory();
  await outputOf('npm', 'install', '--prefix', tools, '--no-audit', '--no-fund', '--ignore-scripts', '@vercel/nft@1');
  const { nodeFileTrace } = createRequire(join(tools, 'any.js'))('@vercel/nft');
  const entry = program('journal.mjs');
  const base = dirname(entry);
  const installed = join(base, 'node_modules', 'scriptorium');
  rmSync(installed);
  for (const part of ['package.json', 'dist/src', 'native'])
    cpSync(join(ROOT, part), join(installed, part), { recursive: true });
  cpSync(join(ROOT, 'node_modules/node-gyp-build'), join(base, 'node_modules/node-gyp-build'), { recursive: true });
  const prebuilt = join(installed, 'prebuilds', `linux-${process.arch}`, 'scriptorium.glibc.node');
  cpSync(join(ROOT, 'build', 'Release', 'scriptorium.node'), prebuilt);

  const files: string[] = [...(await nodeFileTrace([entry], { base })).fileList];
  assert.doesNotMatch(files.join('\n'), /\/native\//, 'the whole package is shipped');
  const shipped = temporaryDirectory();
  for (const file of files) cpSync(join(base, file), join(shipped, file));
  assert.match(await outputOf(process.execPath, join(shipped, 'journal.mjs'), temporaryDirectory()), /^ok /);
});
