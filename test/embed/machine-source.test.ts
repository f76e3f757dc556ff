/** The code that a node makes of a definition. test/node/machine/slice.test.ts has the rules of what goes with it. */
import assert from 'node:assert/strict';
import { appendFileSync, mkdirSync, symlinkSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { NAMED_LOGS } from '../../src/apps/logs/module.ts';
import { sourceOf } from '../../src/embed/machine-source.ts';
import { bundleModule } from '../../src/node/machine/bundle.ts';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';

const folder = writeTree({
  'make.mjs': `import { defineMachine } from 'scriptorium/machine';
    export function make(first) {
      return defineMachine({ name: 'a', state: () => ({ first }), commands: () => ({}) });
    }`,
});
mkdirSync(join(folder, 'node_modules'));
symlinkSync(ROOT, join(folder, 'node_modules/scriptorium'));

/** Runs it as the application's first file. */
function load(name: string, source: string) {
  process.argv[1] = join(writeTree({ [name]: `import { make } from './make.mjs';\n${source}` }, folder), name);
  return import(process.argv[1]);
}

test('a default export has the hash of its URL, and a named one only its own code and lines', async () => {
  const { default: machine, next } = await load(
    'two.mjs',
    `export default make('OLD'); // for startNode()\nexport const next = make('NEW');`,
  );
  const { hash } = await bundleModule(pathToFileURL(join(folder, 'two.mjs')));
  assert.equal((await sourceOf(machine)).bundle?.hash, hash);
  const { name, bundle } = await sourceOf(next);
  assert.equal(name, 'a.js', "the name of the application's file may change");
  assert.equal((await sourceOf({ module: machine, name: 'b' })).name, 'b');
  const { text, map } = bundle!;
  assert.doesNotMatch(text, /OLD/);
  const line = text.split('\n').findIndex((one) => one.includes('NEW'));
  const entry: { originalSource?: string; originalLine?: number } = new SourceMap(JSON.parse(map)).findEntry(line, 99);
  assert.deepEqual([entry.originalSource, entry.originalLine], ['two.mjs', 2]);
  assert.ok(Object.isExtensible(Object.prototype));
  appendFileSync(join(folder, 'two.mjs'), '\n');
  await assert.rejects(sourceOf(machine), /two\.mjs has changed since/);
});

test('a default export leaves its server behind, which can be edited without a deploy', async () => {
  const source = `export default make(1);\nexport const serve = ({ startNode }) => startNode('SERVER');`;
  const { text, hash } = (await sourceOf((await load('server.mjs', source)).default)).bundle!;
  assert.doesNotMatch(text, /SERVER/);
  const edited = await load('edited.mjs', `export const first = [];\n${source.replace('SERVER', 'EDITED')}`);
  assert.equal((await sourceOf(edited.default)).bundle!.hash, hash);
});

test('what an importer changes is refused', async () => {
  await load('rules.mjs', 'export const rates = {}, machine = make(rates);');
  const source = `import { rates } from './rules.mjs'; export * from './rules.mjs'; process.on('exit', () => rates.a++);`;
  await assert.rejects(sourceOf((await load('main.mjs', source)).machine), /`rates`, which .* changes \(main\.mjs:2/);
});

test('a change that no reading of the text finds is refused if the definition shows it', async () => {
  const { machine } = await load(
    'sly.mjs',
    `const t = []; new Function('t', 't.push(1)')(t); export const machine = make(t);`,
  );
  await assert.rejects(sourceOf(machine), /differs in its initial state/);
});

test('code that has the secret is refused', async () => {
  const secret = 'f'.repeat(64);
  const { default: machine } = await load(
    'secret.mjs',
    `const all = { n: 1, secret: '${secret}' };\nexport default make(all.n);`,
  );
  await assert.rejects(sourceOf(machine, Buffer.from(`${secret}\n`)), /its code has the secret/);
  const module = pathToFileURL(join(folder, 'secret.mjs'));
  await assert.rejects(sourceOf({ module }, Buffer.from(secret, 'hex')), /its code has the secret/);
});

test("a module must be a URL, and a bundle's copy of the named logs finds the installed one", async () => {
  for (const module of ['machine.js', undefined]) await assert.rejects(sourceOf({ module }), { code: 'BAD_OPTION' });
  assert.deepEqual((await sourceOf({ ...NAMED_LOGS, module: pathToFileURL('/bundle.js') })).module, NAMED_LOGS.module);
});
