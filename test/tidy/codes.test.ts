/** Codes of rules and faults mean something: docs/internals/rules.md lists all that are cited, and none that nobody cites. */

import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { EVERY_MUTANT } from '../sim/mutants/every-mutant.ts';
import { bareSections, codesIn, listedCodes } from './codes.ts';

const LISTED = listedCodes(join(ROOT, 'docs', 'internals', 'rules.md'));

const filesIn = (...folders: readonly string[]): readonly string[] =>
  folders.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.(ts|cc|h|md|txt)$/.test(name) && name !== 'rules.md' && !name.startsWith('tidy'))
      .map((name) => join(folder, name)),
  );
const textOf = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

test('every code that is cited stands in docs/internals/rules.md, and every code there is cited', () => {
  const cited = new Map(
    filesIn('src', 'native', 'bench', 'test', 'docs').flatMap((path) =>
      codesIn(textOf(path)).map((code) => [code, path]),
    ),
  );
  assert.deepEqual(
    [...cited].filter(([code]) => !LISTED.has(code)),
    [],
    'not in docs/internals/rules.md',
  );
  assert.deepEqual(
    [...LISTED.keys()].filter((code) => !cited.has(code)),
    [],
    'cited by nobody',
  );
});

test('docs/internals/rules.md names files that are there, and mutants that there are', () => {
  const mutants = EVERY_MUTANT.map(({ name }) => name);
  const wrong: string[] = [];
  for (const [code, [, decidedIn = '', triedBy = '']] of LISTED) {
    if (!code.startsWith('R')) continue;
    const paths = [decidedIn, triedBy].flatMap((cell) =>
      [...cell.matchAll(/`([^`]+)`/g)].map(([, path]) => path as string),
    );
    for (const path of paths)
      if (!['src', 'test', '.'].some((folder) => existsSync(join(ROOT, folder, path)))) wrong.push(`${code}: ${path}`);
    if (!triedBy.includes('`') && !mutants.some((name) => name.startsWith(triedBy))) wrong.push(`${code}: ${triedBy}`);
  }
  assert.deepEqual(wrong, []);
});

test('a section is cited with the name of its document', () => {
  const found = filesIn('src', 'native', 'bench').flatMap((path) =>
    bareSections(textOf(path)).map((line) => `${path}: ${line}`),
  );
  assert.deepEqual(found, []);
  assert.equal(bareSections('as in §7\nas in Raft §6 and RFC 6455 §7').length, 1);
});
