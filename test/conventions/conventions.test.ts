/** Checks this repository against its own conventions. There is no list of exceptions: a violation must be fixed. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the checker is shown source text as strings.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { ERRORS } from '../../src/base/errors.ts';
import { entriesOf } from '../harness/reference-entries.ts';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';
import { faultsInTestNames } from './faults.ts';
import { checkPurity } from './purity.ts';
import { blankCommentsAndStrings } from './scan.ts';

test('only the designated files read clocks or draw random numbers, and the core does no I/O', () => {
  assert.deepEqual(checkPurity(join(ROOT, 'src')), []);
});

test('every package that binding.gyp requires is a dependency in package.json', () => {
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const required = [...readFileSync(join(ROOT, 'binding.gyp'), 'utf8').matchAll(/\brequire\('([^']+)'\)/g)];
  assert.notDeepEqual(required, [], 'the search finds nothing');
  for (const [, name = ''] of required) assert.ok(Object.hasOwn(dependencies, name), name);
});

test('the addon coerces no JavaScript value, because that fails in a thread that is being terminated', () => {
  const folder = join(ROOT, 'native', 'addon');
  const coerces = (name: string): boolean =>
    /\.To(Boolean|Number|String|Object)\(\)/.test(readFileSync(join(folder, name), 'utf8'));
  assert.deepEqual(readdirSync(folder).filter(coerces), []);
});

test('every disk fault (S01 to S57) and protocol fault (P01 to P39) appears in the name of a test', () => {
  const named = faultsInTestNames([
    join(ROOT, 'test'),
    join(ROOT, 'native', 'test'),
    join(ROOT, 'packages/redis/test'),
  ]);
  const codes = (letter: string, length: number): string[] =>
    Array.from({ length }, (_, at) => `${letter}${String(at + 1).padStart(2, '0')}`);
  assert.deepEqual(
    [...codes('S', 57), ...codes('P', 39)].filter((fault) => !named.has(fault)),
    [],
  );
});

test('docs/reference/errors.md has an entry for each error code, with its outcome, cause and remedy', () => {
  const expected = Object.entries(ERRORS).map(
    ([code, { outcome, retriable }]) => `${code} Outcome: \`${outcome}\`. Retriable: ${retriable ? 'yes' : 'no'}.`,
  );
  assert.deepEqual(entriesOf('errors.md'), expected.toSorted());
});

// A test that never runs goes stale. `.ci/run` gives every test file its turn, and the checks below keep tests from escaping it.

const read = (...path: string[]): string => readFileSync(join(ROOT, ...path), 'utf8');
const SOURCES = ['', '../packages/redis/test'].flatMap((folder) =>
  readdirSync(join(ROOT, 'test', folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join(folder, name)),
);

/** Programs that check nothing by themselves. They run tests, or a part of one for that test or for debugging. */
const AIDS = [
  'e2e/fleet/hosts-main.ts',
  'model/main.ts',
  'runner/main.ts',
  'sim/main.ts',
  'sim/system/main.ts',
  'tools/bench/cost-main.ts',
];

test('every test file has a test', () => {
  const hasTest = (name: string): boolean =>
    /\b(test|it)\s*(\.\s*\w+\s*)?\(/.test(blankCommentsAndStrings(read('test', name)));
  assert.deepEqual(
    SOURCES.filter((name) => name.endsWith('.test.ts') && !hasTest(name)),
    [],
  );
});

test('no check is a program of its own, which the runner would never start', () => {
  assert.deepEqual(SOURCES.filter((name) => /\bmain\.ts$/.test(name)).sort(), AIDS);
});

test('every property test takes fast-check from the module that seeds it', () => {
  assert.deepEqual(
    SOURCES.filter((name) => /^import .* from 'fast-check'/m.test(read('test', name))),
    ['harness/property.ts'],
  );
});

test('every native test and fuzzer has a file name by which test/native finds it', () => {
  for (const folder of ['test', 'fuzz'])
    for (const name of readdirSync(join(ROOT, 'native', folder)))
      assert.ok(!name.endsWith('.cc') || name.endsWith(`_${folder}.cc`) || name === 'make_seeds.cc', name);
});

test('no test is switched off', () => {
  const switchedOff = /\b(test|it|describe)\.(skip|todo|only)\b|\bskip(:| =) true/;
  assert.deepEqual(
    SOURCES.filter((name) => switchedOff.test(read('test', name))),
    [],
  );
});

// Tests of the purity check itself. It must report each real violation, and ignore code that only looks like one.

const BREACHES: readonly (readonly [string, Readonly<Record<string, string>>, RegExp])[] = [
  ['time in the core', { 'core/a.ts': 'export const now = () => Date.now();\n' }, /core uses Date/],
  ['randomness in the core', { 'core/a.ts': 'export const r = Math.random();\n' }, /core uses Math.random/],
  ['a timer in the core', { 'core/a.ts': 'setTimeout(() => {}, 1);\n' }, /core uses a timer/],
  ['a promise in the core', { 'core/a.ts': 'export async function f() {}\n' }, /core uses a promise/],
  ['a clock outside the core', { 'node/a.ts': 'performance.now();\n' }, /reads a clock/],
  ['randomness outside the core', { 'node/a.ts': 'randomBytes(4);\n' }, /draws a random number/],
  [
    'a clock in the substitution of a template',
    { 'core/a.ts': 'export const t = `${Date.now()}`;\n' },
    /core uses Date/,
  ],
];

const LAWFUL: readonly (readonly [string, Readonly<Record<string, string>>])[] = [
  ['forbidden names in a comment', { 'core/a.ts': '// Date.now()\n/* setTimeout */\n' }],
  ['forbidden names in a string', { 'core/a.ts': 'export const text = "Date \' Math.random()";\n' }],
  ['forbidden names in template text', { 'core/a.ts': 'export const text = `Date await ${1} process`;\n' }],
  [
    'forbidden names in a regular expression',
    { 'core/a.ts': 'export const pattern = /Date["\'`]/;\nexport const x = 1;\n' },
  ],
  ['a clock in base/clock.ts', { 'base/clock.ts': 'performance.now();\n' }],
];

describe('the purity check', () => {
  for (const [name, files, expected] of BREACHES)
    test(`the check reports ${name}`, () => {
      assert.match(checkPurity(writeTree(files)).join('\n'), expected);
    });

  for (const [name, files] of LAWFUL)
    test(`the check allows ${name}`, () => {
      assert.deepEqual(checkPurity(writeTree(files)), []);
    });

  test('blanking comments and strings keeps the length and the line breaks', () => {
    const text = 'a = "x\\"y"; // z\nb = `p${q + `r`}s` / 2; /* t\nu */ c = 1 / 2 / 3;\n';
    const blanked = blankCommentsAndStrings(text);
    assert.equal(blanked.length, text.length);
    assert.equal(blanked.replace(/ +/g, ' '), 'a = " "; \nb = ` {q + ` `} ` / 2; \n c = 1 / 2 / 3;\n');
  });
});
