/** The house rules, applied to this repository. A breach is fixed, not listed: there is no file of exceptions. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the checker is shown source text as strings.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { ERRORS } from '../../src/base/errors.ts';
import { listItemsOf } from '../harness/list-items.ts';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';
import { checkSourceTree, checkTestFiles, packagesOf } from './check.ts';
import { faultsInTestNames } from './faults.ts';
import { blankCommentsAndStrings, importedModules } from './scan.ts';

test('src/ keeps its layers and its purity', () => {
  assert.deepEqual(checkSourceTree(join(ROOT, 'src')), []);
});

test('what is loaded or compiled where the package is installed is a dependency of it, and none for its developers alone', () => {
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const declared = new Set(Object.keys({ ...manifest.dependencies, ...manifest.peerDependenciesMeta }));
  declared.add('estree');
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

// The checker itself: every rule is shown a breach it must name and a lookalike it must leave alone.

const BREACHES: readonly (readonly [string, Readonly<Record<string, string>>, RegExp])[] = [
  ['an arrow the wrong way', { 'core/a.ts': "import { b } from '../wire/b.ts';\n" }, /core may not import wire/],
  ['storage importing net', { 'storage/a.ts': "export * from '../net/b.ts';\n" }, /storage may not import/],
  [
    'a type import the wrong way',
    { 'wire/a.ts': "import type { B } from '../node/b.ts';\n" },
    /wire may not import node/,
  ],
  ['a dynamic import the wrong way', { 'wire/a.ts': "await import('../cli/b.ts');\n" }, /wire may not import cli/],
  [
    'one machine of the core importing the other',
    { 'core/scribe/a.ts': "import '../worker/b.ts';\n" },
    /core\/scribe and core\/worker may not/,
  ],
  ['a folder that is no layer', { 'misc/a.ts': '' }, /misc is no layer/],
  ['the kernel importing an application', { 'node/a.ts': "import '../apps/kv/b.ts';\n" }, /node may not import apps/],
  ['the kernel importing an entry point', { 'node/a.ts': "import '../index.ts';\n" }, /node may not import embed/],
  ['an application importing operations', { 'apps/kv/a.ts': "import '../../ops/b.ts';\n" }, /only the kernel/],
  ['an application in the seam', { 'service.ts': "export * from './apps/kv/a.ts';\n" }, /only the kernel/],
  ['the core importing the clock', { 'core/a.ts': "import '../base/clock.ts';\n" }, /only the table of errors/],
  [
    'folders that import each other',
    { 'net/rpc/a.ts': "import '../tls/b.ts';\n", 'net/tls/c.ts': "import '../rpc/d.ts';\n" },
    /net\/rpc: imports itself, through net\/tls/,
  ],
  [
    'files that import each other',
    {
      'wire/a.ts': "import './b.ts';\n",
      'wire/b.ts': "import './c.ts';\n",
      'wire/c.ts': "import type { A } from './a.ts';\n",
    },
    /wire\/a.ts: imports itself, through wire\/b.ts, wire\/c.ts/,
  ],
  ['a built-in module in the core', { 'core/a.ts': "import fs from 'node:fs';\n" }, /core imports node:fs/],
  ['time in the core', { 'core/a.ts': 'export const now = () => Date.now();\n' }, /core uses Date/],
  ['chance in the core', { 'core/a.ts': 'export const r = Math.random();\n' }, /core uses Math.random/],
  ['a timer in the core', { 'core/a.ts': 'setTimeout(() => {}, 1);\n' }, /core uses a timer/],
  ['a promise in the core', { 'core/a.ts': 'export async function f() {}\n' }, /core uses a promise/],
  ['a clock elsewhere', { 'node/a.ts': 'performance.now();\n' }, /reads a clock/],
  ['chance elsewhere', { 'node/a.ts': 'randomBytes(4);\n' }, /asks for chance/],
  ['a breach inside a template', { 'core/a.ts': 'export const t = `${Date.now()}`;\n' }, /core uses Date/],
];

const LAWFUL: readonly (readonly [string, Readonly<Record<string, string>>])[] = [
  ['arrows along the way', { 'cli/a.ts': "import { b } from '../core/b.ts';\nimport { c } from '../ops/c.ts';\n" }],
  ['the table of errors from anywhere', { 'core/a.ts': "import { E } from '../base/errors.ts';\n" }],
  ['an application on the public seam', { 'apps/kv/a.ts': "import '../../index.ts';\nimport '../resp/b.ts';\n" }],
  ['a breach in a comment', { 'core/a.ts': "// import fs from 'node:fs'; Date.now()\n/* setTimeout */\n" }],
  ['a breach in a string', { 'core/a.ts': 'export const text = "Date \' Math.random() replica";\n' }],
  ['a breach in template text', { 'core/a.ts': 'export const text = `Date await ${1} replica`;\n' }],
  ['a breach in a regular expression', { 'core/a.ts': 'export const pattern = /Date["\'`]/;\nexport const x = 1;\n' }],
  ['the clock in its file', { 'base/clock.ts': 'performance.now();\n' }],
];

describe('the tidy checker', () => {
  for (const [name, files, expected] of BREACHES)
    test(`names ${name}`, () => {
      const breaches = checkSourceTree(writeTree(files));
      assert.equal(
        breaches.filter((breach) => expected.test(breach)).length,
        1,
        breaches.join('\n') || 'no breach found',
      );
    });

  for (const [name, files] of LAWFUL)
    test(`leaves ${name} alone`, () => {
      assert.deepEqual(checkSourceTree(writeTree(files)), []);
    });

  test('names a test file without a test', () => {
    const files = { 'a/empty.test.ts': "// test('no', () => {});\n", 'a/full.test.ts': "test('yes', () => {});\n" };
    assert.deepEqual(checkTestFiles(writeTree(files)), ['a/empty.test.ts: has no test']);
  });

  test('finds every form of import and nothing else', () => {
    const text = `import a from 'a';\nimport 'b';\nexport { c } from "c";\nawait import('d');\nconst from = 'e';\n// import 'f'\n`;
    assert.deepEqual(importedModules(text), ['a', 'b', 'c', 'd']);
  });

  test('keeps length and lines when it blanks', () => {
    const text = 'a = "x\\"y"; // z\nb = `p${q + `r`}s` / 2; /* t\nu */ c = 1 / 2 / 3;\n';
    const blanked = blankCommentsAndStrings(text);
    assert.equal(blanked.length, text.length);
    assert.equal(blanked.replace(/ +/g, ' '), 'a = " "; \nb = ` {q + ` `} ` / 2; \n c = 1 / 2 / 3;\n');
  });
});
