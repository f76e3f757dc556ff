/** The checker itself: every rule is shown a breach it must name and a lookalike it must leave alone. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the checker is shown source text as strings.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { writeTree } from '../harness/temporary.ts';
import { checkFolderSizes, checkRetiredWords, checkSourceTree, checkTestFiles } from './check.ts';
import { MAX_FILES_IN_FOLDER } from './rules.ts';
import { blankCommentsAndStrings, importedModules } from './scan.ts';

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
  ['the kernel importing an entry point', { 'node/a.ts': "import '../index.ts';\n" }, /node may not import apps/],
  ['an application importing the kernel', { 'apps/kv/a.ts': "import '../../base/b.ts';\n" }, /only entry points/],
  ['an application importing a private file', { 'apps/kv/a.ts': "import '../../private.ts';\n" }, /only entry points/],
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
  [
    'a package in two files',
    { 'wire/a.ts': "import x from '@scope/name/part';\n", 'node/b.ts': "import y from '@scope/name';\n" },
    /@scope\/name is imported in more than one file/,
  ],
  ['a built-in module in the core', { 'core/a.ts': "import fs from 'node:fs';\n" }, /core imports node:fs/],
  ['time in the core', { 'core/a.ts': 'export const now = () => Date.now();\n' }, /core uses Date/],
  ['chance in the core', { 'core/a.ts': 'export const r = Math.random();\n' }, /core uses Math.random/],
  ['a timer in the core', { 'core/a.ts': 'setTimeout(() => {}, 1);\n' }, /core uses a timer/],
  ['a promise in the core', { 'core/a.ts': 'export async function f() {}\n' }, /core uses a promise/],
  ['a clock elsewhere', { 'node/a.ts': 'performance.now();\n' }, /reads a clock/],
  ['chance elsewhere', { 'node/a.ts': 'randomBytes(4);\n' }, /asks for chance/],
  ['a word we do not use', { 'node/a.ts': 'export const replicaCount = 1;\n' }, /replicaCount says "replica"/],
  ['an abbreviation in capitals', { 'node/a.ts': 'export const MAX_BUF_BYTES = 1;\n' }, /MAX_BUF_BYTES says "buf"/],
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
  ['one package in one file', { 'wire/a.ts': "import x from 'ws';\nimport type { Y } from 'ws';\n" }],
  ['a word within a word', { 'node/a.ts': 'export const buffer = 1, message = 2, remastered = 3;\n' }],
  ['a Redis word in kv', { 'apps/kv/a.ts': 'export const master = 1;\n' }],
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

  test('names a folder with too many files', () => {
    const files = Object.fromEntries(Array.from({ length: MAX_FILES_IN_FOLDER + 1 }, (_, at) => [`wire/${at}.ts`, '']));
    assert.deepEqual(checkFolderSizes(writeTree(files)), ['wire: 23 files, more than 22']);
  });

  test('names a retired word in an identifier of TypeScript or C++, but not in a comment', () => {
    const files = { 'a.ts': 'const nextLife = 1; // room', 'b.cc': 'void break_off();', 'c.ts': 'const atLeast = 1;' };
    assert.deepEqual(checkRetiredWords(writeTree(files)), [
      'a.ts: nextLife says "life"; the standard term is incarnation',
      'b.cc: break_off says "break off"; the standard term is abort',
    ]);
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
