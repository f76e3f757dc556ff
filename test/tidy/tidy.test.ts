/** The house rules, applied to this repository. A breach is fixed, not listed: there is no file of exceptions. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ERRORS } from '../../src/base/errors.ts';
import { listItemsOf } from '../harness/list-items.ts';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';
import { checkFolderSizes, checkRetiredWords, checkSourceTree, checkTestFiles, packagesOf } from './check.ts';
import { faultsInTestNames } from './faults.ts';

test('src/ keeps its layers, its purity and its words', () => {
  assert.deepEqual(checkSourceTree(join(ROOT, 'src')), []);
});

test('the applications compile against the published declarations, which lack all that is marked as internal', () => {
  const { compilerOptions } = JSON.parse(readFileSync(join(ROOT, 'tsconfig.json'), 'utf8'));
  const project = JSON.stringify({ compilerOptions, include: ['src/apps'] });
  const tree = writeTree({ 'tsconfig.json': project, 'package.json': '{ "type": "module" }' });
  symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'));
  cpSync(join(ROOT, 'dist/src'), join(tree, 'src'), { recursive: true, filter: (path) => !/\.js(\.map)?$/.test(path) });
  cpSync(join(ROOT, 'src/apps'), join(tree, 'src/apps'), { recursive: true });
  const compiler = [join(ROOT, 'node_modules/typescript/bin/tsc'), '--noEmit', '--composite', 'false'];
  const { stdout, status } = spawnSync(process.execPath, compiler, { cwd: tree, encoding: 'utf8' });
  assert.equal(status, 0, stdout);
});

test('no folder of src/ or native/ has too many files', () => {
  assert.deepEqual(
    ['src', 'native'].flatMap((folder) => checkFolderSizes(join(ROOT, folder))),
    [],
  );
});

test('no identifier has a retired word', () => {
  const folders = ['bench', 'examples', 'native', 'scripts', 'src', 'test'];
  const breaches = folders.flatMap((folder) => checkRetiredWords(join(ROOT, folder)));
  assert.deepEqual(
    breaches.filter((breach) => !breach.startsWith('tidy/rules.ts')),
    [],
  );
});

test('what is loaded or compiled where the package is installed is a dependency of it, and none for its developers alone', () => {
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const declared = new Set(Object.keys({ ...manifest.dependencies, ...manifest.peerDependenciesMeta }));
  const required = readFileSync(join(ROOT, 'binding.gyp'), 'utf8').matchAll(/\brequire\('([^']+)'\)/g);
  const wanted = new Set([...packagesOf(join(ROOT, 'src')), ...[...required].map(([, name]) => name as string)]);
  assert.ok(wanted.has('node-addon-api') && wanted.has('piscina'), 'the search finds nothing');
  assert.deepEqual(
    [...wanted].filter((name) => !declared.has(name)),
    [],
  );
});

test('every test file has a test', () => {
  assert.deepEqual(checkTestFiles(join(ROOT, 'test')), []);
});

test('each fault of a disk, S01 to S57, and of the protocol, P01 to P39, stands in the name of a test', () => {
  const named = faultsInTestNames([join(ROOT, 'test'), join(ROOT, 'native', 'test')]);
  const codes = (letter: string, length: number): string[] =>
    Array.from({ length }, (_, at) => `${letter}${String(at + 1).padStart(2, '0')}`);
  assert.deepEqual(
    [...codes('S', 57), ...codes('P', 39)].filter((fault) => !named.has(fault)),
    [],
  );
});

test('every error stands in docs/reference/errors.md with its outcome and meaning, and nothing else does', () => {
  const documented = listItemsOf('errors.md').map(({ heading, item }) => `${item} ${heading}`);
  const expected = Object.entries(ERRORS).map(
    ([code, { outcome, retriable, meaning }]) =>
      `\`${code}\`${retriable ? ' (retriable)' : ''}: ${meaning} Outcome \`${outcome}\``,
  );
  assert.deepEqual(documented.toSorted(), expected.toSorted());
});

// A test that no schedule runs rots. `.ci/run` runs every test file; nothing may get around that.

const read = (...path: string[]): string => readFileSync(join(ROOT, ...path), 'utf8');
const SOURCES = readdirSync(join(ROOT, 'test'), { recursive: true, encoding: 'utf8' }).filter((name) =>
  name.endsWith('.ts'),
);

/** These check nothing of their own: they run a part of a test, for the test itself or for somebody who debugs it. */
const AIDS = [
  'e2e/fleet/hosts-main.ts',
  'model/main.ts',
  'sim/main.ts',
  'sim/system/main.ts',
  'tools/bench/cost-main.ts',
];

test('the workflow runs each program of test/', () => {
  const scheduled = [...read('.github/workflows/weekly.yml').matchAll(/- e2e -- (\S+)/g)];
  assert.deepEqual(
    SOURCES.filter((name) => /\bmain\.ts$/.test(name)).sort(),
    [...AIDS, ...scheduled.map(([, name]) => `e2e/${name}/main.ts`)].sort(),
  );
});

test('each native program has a name by which test/native finds it', () => {
  for (const folder of ['test', 'fuzz'])
    for (const name of readdirSync(join(ROOT, 'native', folder)))
      assert.ok(!name.endsWith('.cc') || name.endsWith(`_${folder}.cc`) || name === 'make_seeds.cc', name);
});

test('no test is switched off, or left to the soak', () => {
  const switchedOff = /\b(test|it|describe)\.(skip|todo|only)\b|\bskip(:| =) (true|[^,;}]*(soak|budget\())/i;
  assert.deepEqual(
    SOURCES.filter((name) => switchedOff.test(read('test', name))),
    [],
  );
});
