/**
 * Shows that each rule of scripts/import-rules.mjs can fail, and that allowed imports pass. `npm run lint` applies the
 * rules to src/. Without these tests, a mistyped pattern or a parser that skips TypeScript would let everything pass.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';

const RULES = join(ROOT, 'scripts/import-rules.mjs');

/** A description, the importing file under src/, what it imports, and the rule that this breaks (null for none). */
type Case = readonly [description: string, from: string, to: string, rule: string | null];

const CASES: readonly Case[] = [
  ['a layer importing a later one', 'storage/later.ts', '../net/target.ts', 'order-of-layers'],
  ['the kernel importing an application', 'node/application.ts', '../apps/kv/target.ts', 'order-of-layers'],
  ['the kernel importing an entry point', 'node/entry.ts', '../index.ts', 'order-of-layers'],
  ['an entry point importing a tool', 'logs.ts', './tools/target.ts', 'order-of-layers'],
  ['a folder importing a later one', 'net/tls/deep/later.ts', '../../rpc/deep/target.ts', 'order-of-folders'],
  ['a scribe importing a state machine', 'node/scribe/machine.ts', '../machine/target.ts', 'kept-apart'],
  ['a worker importing storage', 'node/worker/storage.ts', '../../storage/target.ts', 'kept-apart'],
  ['a folder that is no layer', 'cli/layer.ts', '../misc/target.ts', 'unlisted-folder'],
  ['a folder that its layer does not list', 'cli/folder.ts', '../net/misc/target.ts', 'unlisted-folder'],
  ['an application importing operations', 'apps/kv/ops.ts', '../../ops/target.ts', 'application-on-kernel'],
  ['an application importing an entry point', 'apps/kv/entry.ts', '../../index.ts', 'application-on-kernel'],
  [
    'an application importing a scribe',
    'apps/kv/scribe.ts',
    '../../node/scribe/node.ts',
    'application-outside-servers',
  ],
  [
    'an application importing a part of a worker',
    'apps/kv/part.ts',
    '../../node/worker/driver.ts',
    'application-outside-servers',
  ],
  ['the rig importing more than its exceptions', 'apps/testing/rig.ts', '../../ops/target.ts', 'rig-on-kernel'],
  ['an application in scriptorium/service', 'service.ts', './apps/kv/target.ts', 'service-offers-kernel'],
  [
    'a workspace importing a private module',
    '../packages/redis/src/private.ts',
    '../../../src/base/clock.ts',
    'workspace-on-service',
  ],
  ['the core importing the clock', 'core/clock.ts', '../base/clock.ts', 'pure-core'],
  ['the core importing a module of Node.js', 'core/files.ts', 'node:fs', 'pure-core'],
  ['the core importing a library', 'core/library.ts', 'pino', 'pure-core'],
  ['a package that only developers have', 'cli/developers.ts', 'vitest', 'declared-package'],
  ['a package that nobody has declared', 'cli/undeclared.ts', 'pino-not-declared', 'declared-package'],
  ['a layer importing an earlier one', 'cli/earlier.ts', '../ops/target.ts', null],
  ['a folder importing an earlier one', 'net/rpc/earlier.ts', '../tls/target.ts', null],
  ['an application importing the kernel', 'apps/kv/kernel.ts', '../../wire/target.ts', null],
  ['an application importing a contract', 'apps/kv/contract.ts', '../../node/worker/built-in-service.ts', null],
  ['the core importing the table of errors', 'core/errors.ts', '../base/errors.ts', null],
  ['a dependency of the package', 'cli/library.ts', 'pino', null],
  ['a module of Node.js outside the core', 'cli/files.ts', 'node:fs', null],
];

const OTHER_FILES = {
  'src/wire/type.ts': "import type { Target } from '../net/target.ts';\n",
  'src/wire/inline-type.ts': "export type Copy = import('../net/target.ts').Target;\n",
  'src/wire/dynamic.ts': "await import('../net/target.ts');\n",
  'src/wire/export.ts': "export * from '../net/target.ts';\n",
  'src/wire/comment.ts': "// import '../net/target.ts';\n",
  'src/wire/hen.ts': "import './egg.ts';\n",
  'src/wire/egg.ts': "import type { Hen } from './hen.ts';\n",
};

interface Violation {
  readonly from: string;
  readonly rule: { readonly name: string; readonly severity: string };
}

/** Returns the violations in all cases. The cases share one tree, because dependency-cruiser takes seconds to start. */
function cruiseCases(): readonly Violation[] {
  const files: Record<string, string> = { ...OTHER_FILES };
  for (const [, from, to] of CASES) {
    files[join('src', from)] = `import '${to}';\n`;
    if (to.startsWith('.')) files[join('src', from, '..', to)] = '';
  }
  const tree = writeTree(files);
  symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'));
  const preload = ['--import', join(ROOT, 'scripts/typescript-6.mjs')];
  const command = [
    join(ROOT, 'node_modules/.bin/depcruise'),
    'src',
    'packages',
    '--config',
    RULES,
    '--output-type',
    'json',
  ];
  const { stdout, stderr } = spawnSync(process.execPath, [...preload, ...command], { cwd: tree, encoding: 'utf8' });
  assert.notEqual(stdout, '', stderr);
  return JSON.parse(stdout).summary.violations;
}

const errors = cruiseCases().filter(({ rule }) => rule.severity === 'error');
const rulesBrokenBy = (...files: readonly string[]): string[] =>
  errors.filter(({ from }) => files.some((file) => from === join('src', file))).map(({ rule }) => rule.name);

for (const [description, from, , rule] of CASES)
  test(`the import rules ${rule === null ? 'allow' : 'refuse'} ${description}`, () => {
    assert.deepEqual(rulesBrokenBy(from), rule === null ? [] : [rule]);
  });

test('the import rules apply to an import of a type', () => {
  assert.deepEqual(rulesBrokenBy('wire/type.ts'), ['order-of-layers']);
  assert.deepEqual(rulesBrokenBy('wire/inline-type.ts'), ['order-of-layers']);
});

test('the import rules apply to a call of import()', () => {
  assert.deepEqual(rulesBrokenBy('wire/dynamic.ts'), ['order-of-layers']);
});

test('the import rules apply to an export from another file', () => {
  assert.deepEqual(rulesBrokenBy('wire/export.ts'), ['order-of-layers']);
});

test('the import rules ignore an import in a comment', () => {
  assert.deepEqual(rulesBrokenBy('wire/comment.ts'), []);
});

test('the import rules refuse an import cycle, even if an import of a type closes it', () => {
  assert.deepEqual(rulesBrokenBy('wire/hen.ts', 'wire/egg.ts'), ['no-circle']);
});

const { default: configuration, LAYER_NAMES } = await import(pathToFileURL(RULES).href);

test('every import rule has a case here that breaks it', () => {
  const declared = new Set(configuration.forbidden.map(({ name }: { name: string }) => name));
  assert.deepEqual(new Set(errors.map(({ rule }) => rule.name)), declared);
});

test('the code map lists the layers in the order of the import rules', () => {
  const rows = readFileSync(join(ROOT, 'docs/internals/code-map.md'), 'utf8').matchAll(/^\| `src\/(\w+)`/gm);
  assert.deepEqual(
    [...rows].map(([, folder]) => folder),
    LAYER_NAMES,
  );
});
