/** A module is bundled once, has the same identity everywhere, and runs without its files. */
import assert from 'node:assert/strict';
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { bundleModule } from '../../../src/node/machine/bundle.ts';
import { MachineHost } from '../../../src/node/machine/host.ts';
import { CodeLibrary } from '../../../src/node/machine/programs/library.ts';
import { ROOT } from '../../harness/root.ts';
import { writeTree } from '../../harness/temporary.ts';

const answering = (expression: string): string =>
  `() => ({ apply() {}, read: () => Buffer.from(String(${expression})) })`;

async function answerOf(library: CodeLibrary): Promise<string> {
  const host = await MachineHost.start({ module: library.home, library });
  const [answer] = await host.read([new Uint8Array(0)]).finally(() => host.stop());
  return answer instanceof Uint8Array ? Buffer.from(answer).toString() : String(answer);
}

const shop = (price: number) => ({
  'index.ts': `import { price } from 'prices'; import tax from './tax.json'; enum Kind { Seat = 1 }
    export default ${answering('price + tax + Kind.Seat')};`,
  'tax.json': '100',
  'node_modules/prices/index.js': `require('fs'); require('node:path'); exports.price = ${price};`,
});

test('the hash covers what is imported, but not where it lies, and threads need no file', async () => {
  const open = (directory: string) => CodeLibrary.open({ module: pathToFileURL(join(directory, 'index.ts')) });
  const { 'node_modules/prices/index.js': _, ...withoutPackages } = shop(10);
  const here = writeTree(shop(10));
  const linked = writeTree(withoutPackages);
  symlinkSync(join(here, 'node_modules'), join(linked, 'node_modules'));
  const library = await open(here);
  assert.deepEqual((await open(linked)).own, library.own);
  assert.notEqual((await open(writeTree(shop(20)))).own.hash, library.own.hash);
  rmSync(here, { recursive: true });
  assert.equal(await answerOf(library), '111');
});

test('compiled CommonJS runs, may import this package, and a stack names the file and line', async () => {
  const directory = writeTree({
    'machine.cjs': `Object.defineProperty(exports, '__esModule', { value: true });
      const { NAMED_LOGS } = require('scriptorium/logs'); const where = require('./where.cjs');
      exports.default = ${answering('NAMED_LOGS.name + where()')};`,
    'where.cjs': '\n\nmodule.exports = () => new Error().stack;',
  });
  const answer = await answerOf(await CodeLibrary.open({ module: pathToFileURL(join(directory, 'machine.cjs')) }));
  assert.match(answer, /^named logsError\n +at .*file:\/\/\/.*\/where\.cjs:3:/);
});

test('a native package counts by name and version, and is found under another name too', async () => {
  const native = (name: string, version: string) => ({
    [`node_modules/${name}/package.json`]: JSON.stringify({ name: 'fast', version }),
    [`node_modules/${name}/binding.gyp`]: '{}',
    [`node_modules/${name}/index.js`]: "exports.version = require('./package.json').version;",
  });
  const source = { 'machine.mjs': `import { version } from 'fast'; export default ${answering('version')};` };
  const directory = writeTree({ ...source, ...native('fast', '1.0.0') });
  const module = pathToFileURL(join(directory, 'machine.mjs'));
  const library = await CodeLibrary.open({ module });
  writeTree(native('fast', '2.0.0'), directory);
  assert.notEqual((await bundleModule(module)).hash, library.own.hash);
  await assert.rejects(answerOf(library), { message: /npm install fast-1\.0\.0@npm:fast@1\.0\.0/ });
  writeTree(native('fast-1.0.0', '1.0.0'), directory);
  assert.equal(await answerOf(library), '1.0.0');
});

test('a real native package is left out of the bundle, and works', async () => {
  const directory = writeTree({
    'machine.mjs': `import Database from 'better-sqlite3'; export default ${answering('Database.name')};`,
  });
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  const library = await CodeLibrary.open({ module: pathToFileURL(join(directory, 'machine.mjs')) });
  assert.equal(await answerOf(library), 'Database');
});

test('code that the hash would not cover is refused with the remedy, and a syntax error with its place', async () => {
  const directory = writeTree({
    'reads.mjs': "import fs from 'node:fs'; fs.readFileSync(new URL('rules.cjs', import.meta.url));",
    'requires.cjs': "require(['./rules', 'cjs'].join('.'));",
    'rules.cjs': '',
    'wrong.mjs': '\nexport default (;',
  });
  for (const [name, message] of [
    ['reads.mjs', /so `import` the file/],
    ['requires.cjs', /name its imports by constant strings/],
    ['wrong.mjs', /wrong\.mjs:2:/],
  ] as const) {
    const module = pathToFileURL(join(directory, name));
    await assert.rejects(MachineHost.start({ module }), { code: 'STATE_MACHINE_FAILED', message });
  }
});
