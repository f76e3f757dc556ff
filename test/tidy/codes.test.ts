/** Codes of rules and faults mean something: docs/internals/rules.md lists all that are cited, and none that nobody cites. */

import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { EVERY_MUTANT } from '../sim/mutants/every-mutant.ts';

// Codes of rules and faults (R1, S08, …): where they are cited, and what docs/internals/rules.md lists. A reader who
// meets one must find it there.

const CODE = /\b(?:R[1-9]\d?|[SPNCMO]\d\d)\b/g;
/** A section without the name of its document: a reader would look it up in the wrong one. */
const BARE_SECTION = /(?<!(?:Raft|thesis|RFC \d+) )§/;

const codesIn = (text: string): readonly string[] => text.match(CODE) ?? [];

/** Code to what docs/internals/rules.md says of it: the list item of a rule, or the table row of a fault. */
function listedCodes(path: string): ReadonlyMap<string, string> {
  const text = readFileSync(path, 'utf8').replaceAll(/\n +/g, ' ');
  return new Map(
    [...text.matchAll(/^(?:- \*\*|\| )([A-Z]\d+) (.*)/gm)].map(([, code = '', rest = '']) => [code, rest]),
  );
}

/** Lines of `text` that name a section and not its document. */
const bareSections = (text: string): readonly string[] => text.split('\n').filter((line) => BARE_SECTION.test(line));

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

test('each rule of docs/internals/rules.md names a file that is there, and a test or a mutant that is there', () => {
  const isFile = (path = ''): boolean => path !== '' && existsSync(join(ROOT, path));
  const wrong = [...LISTED].filter(([code, text]) => {
    const [, decidedIn, triedBy, mutant] = /\(`(\S+)`; (?:`(\S+)`|mutant "(.+)")\)$/.exec(text) ?? [];
    const isTried = mutant === undefined ? isFile(triedBy) : EVERY_MUTANT.some(({ name }) => name.startsWith(mutant));
    return code.startsWith('R') && !(isFile(decidedIn) && isTried);
  });
  assert.deepEqual(wrong, []);
});

test('a section is cited with the name of its document', () => {
  const found = filesIn('src', 'native', 'bench').flatMap((path) =>
    bareSections(textOf(path)).map((line) => `${path}: ${line}`),
  );
  assert.deepEqual(found, []);
  assert.equal(bareSections('as in §7\nas in Raft §6 and RFC 6455 §7').length, 1);
});
