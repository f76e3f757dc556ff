/** Tests how a state machine's module is bundled and hashed, with small projects in temporary folders. */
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

const open = (directory: string) => CodeLibrary.open({ module: pathToFileURL(join(directory, 'index.ts')) });

test("a bundle's hash depends on the imported code, and not on the paths of the files", async () => {
  const { 'node_modules/prices/index.js': _, ...withoutPackages } = shop(10);
  const here = writeTree(shop(10));
  const linked = writeTree(withoutPackages);
  symlinkSync(join(here, 'node_modules'), join(linked, 'node_modules'));
  const library = await open(here);
  assert.deepEqual((await open(linked)).own, library.own);
  assert.notEqual((await open(writeTree(shop(20)))).own.hash, library.own.hash);
});

test('a bundle runs after its source files have been removed', async () => {
  const here = writeTree(shop(10));
  const library = await open(here);
  rmSync(here, { recursive: true });
  assert.equal(await answerOf(library), '111');
});

test('a bundle of compiled CommonJS can import this package, and its stack traces name the source line', async () => {
  const directory = writeTree({
    'machine.cjs': `Object.defineProperty(exports, '__esModule', { value: true });
      const { NAMED_LOGS } = require('scriptorium/logs'); const where = require('./where.cjs');
      exports.default = ${answering('NAMED_LOGS.name + where()')};`,
    'where.cjs': '\n\nmodule.exports = () => new Error().stack;',
  });
  const answer = await answerOf(await CodeLibrary.open({ module: pathToFileURL(join(directory, 'machine.cjs')) }));
  assert.match(answer, /^named logsError\n +at .*file:\/\/\/.*\/where\.cjs:3:/);
});

test("a native package's version is part of the hash, and an older version is found under an npm alias", async () => {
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

test('a machine can use a real native package, which stays outside the bundle', async () => {
  const directory = writeTree({
    'machine.mjs': `import Database from 'better-sqlite3'; export default ${answering('Database.name')};`,
  });
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  const library = await CodeLibrary.open({ module: pathToFileURL(join(directory, 'machine.mjs')) });
  assert.equal(await answerOf(library), 'Database');
});

for (const [what, name, message] of [
  ['reads a file beside it, with advice to import the file', 'reads.mjs', /so `import` the file/],
  ['requires a computed path, with advice to use a constant', 'requires.cjs', /name its imports by constant strings/],
  ['has a syntax error, with the file and line', 'wrong.mjs', /wrong\.mjs:2:/],
] as const)
  test(`a module is refused if it ${what}`, async () => {
    const directory = writeTree({
      'reads.mjs': "import fs from 'node:fs'; fs.readFileSync(new URL('rules.cjs', import.meta.url));",
      'requires.cjs': "require(['./rules', 'cjs'].join('.'));",
      'rules.cjs': '',
      'wrong.mjs': '\nexport default (;',
    });
    const module = pathToFileURL(join(directory, name));
    await assert.rejects(MachineHost.start({ module }), { code: 'STATE_MACHINE_FAILED', message });
  });
