/**
 * The pages lead where they say: named paths and tests exist, and the index reaches every page.
 * `npm run lint` checks links and their anchors, with remark-validate-links.
 */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, test } from 'node:test';
import { stripVTControlCharacters } from 'node:util';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';
import { EVERY_MUTANT } from '../sim/mutants/every-mutant.ts';
import { namesIn } from './faults.ts';

const INDEX = 'docs/README.md';
const DOCS = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' }).map((name) => join('docs', name));
const PAGES = [...readdirSync(ROOT), ...DOCS].filter((path) => path.endsWith('.md'));

const exists = (path: string): boolean => existsSync(join(ROOT, path));
const proseOf = (page: string): string => readFileSync(join(ROOT, page), 'utf8').replaceAll(/^ *```.*?^ *```/gms, '');

/** The files that a page links to, with paths from the root of the checkout. */
const linkedFrom = (page: string): string[] =>
  [...proseOf(page).matchAll(/\]\(([^)#\s]+)/g)].map(([, target = '']) => join(dirname(page), target));

test('the check of links fails for a missing file and for a missing heading', () => {
  const tree = writeTree({
    'one.md': '[good](two.md#there) [no file](three.md) [no heading](two.md#gone)\n',
    'two.md': '# There\n',
  });
  const remark = [join(ROOT, 'node_modules/.bin/remark'), '.', '--frail', '--rc-path', join(ROOT, 'package.json')];
  const { status, stderr } = spawnSync(process.execPath, remark, { cwd: tree, encoding: 'utf8' });
  assert.equal(status, 1, stderr);
  assert.deepEqual(stripVTControlCharacters(stderr).match(/Cannot find [^`]*`[^`]*`/g), [
    'Cannot find file `three.md`',
    'Cannot find heading for `#gone`',
  ]);
});

test('every path of the checkout in backticks exists, except in the changelog', () => {
  const missing = PAGES.filter((page) => page !== 'CHANGELOG.md').flatMap((page) =>
    [...proseOf(page).matchAll(/`((?:src|native|test|bench|scripts|examples|docs|\.ci|\.github)\/[\w./-]*)[` ]/g)]
      .filter(([, path = '']) => !exists(path))
      .map(([, path]) => `${page}: ${path}`),
  );
  assert.deepEqual(missing, []);
});

test('the index reaches every page', () => {
  const reached = new Set([INDEX]);
  for (const page of reached) for (const path of linkedFrom(page)) if (PAGES.includes(path)) reached.add(path);
  assert.deepEqual(
    DOCS.filter((path) => path.endsWith('.md') && !reached.has(path)),
    [],
  );
});

// What docs/ says of tests is so: each claim names tests that exist.

// Lists in docs/ that say where something is tested: an item names files of test/ in backquotes, and after a file
// perhaps part of a test's name in quotes. The file must be there, and have a test of that name.

/** The list items below `heading`, each unwrapped to one line, up to the next heading like it. */
function itemsUnder(text: string, heading: string): readonly string[] {
  const sections = text.replaceAll(/\n +/g, ' ').split(/^(?=## )/m);
  return sections.find((section) => section.startsWith(`${heading}\n`))?.match(/^- .*/gm) ?? [];
}

/** What is wrong with the citations of one item. */
function brokenCitations(tests: string, item: string): readonly string[] {
  const cited = [...item.matchAll(/`([\w/.-]+\.(?:test\.ts|txt))`(?:\s+"([^"]*)")?/g)];
  if (cited.length === 0) return [`no test is named in: ${item}`];
  return cited.flatMap(([, file = '', name = '']) => {
    const path = join(tests, file);
    if (!existsSync(path)) return [`${file} is not there`];
    return namesIn(path).some((each) => each.includes(name)) ? [] : [`${file} has no test named "${name}"`];
  });
}

for (const heading of ['## What holds as in Raft', '## What the design adds']) {
  test(`the tests of raft-paper.md under "${heading.slice(3)}" exist`, () => {
    const items = itemsUnder(readFileSync(join(ROOT, 'docs', 'internals', 'raft-paper.md'), 'utf8'), heading);
    assert.ok(items.length > 10, `${items.length} items`);
    assert.deepEqual(
      items.flatMap((item) => brokenCitations(join(ROOT, 'test'), item)),
      [],
    );
  });
}

describe('a list of tests', () => {
  const tree = {
    'core/a.test.ts': "test('P01: it holds', () => {});",
    'transcripts/b.txt': '# P02: so it goes\n> state\n',
  };

  test('may name a test by its file, or by the beginning of its name', () => {
    const root = writeTree(tree);
    assert.deepEqual(brokenCitations(root, '`core/a.test.ts` "P01: it", `transcripts/b.txt`'), []);
  });

  test('is found out where a file or a name is not there, or nothing is named', () => {
    const root = writeTree(tree);
    assert.equal(brokenCitations(root, '`core/c.test.ts`').length, 1);
    assert.equal(brokenCitations(root, '`core/a.test.ts` "P01: it fails"').length, 1);
    assert.equal(brokenCitations(root, 'by reading').length, 1);
  });

  test('is read item by item under its own heading', () => {
    const text = '# A\n\n## B\n\n- one\n  two\n\n### b\n\n- three\n\n## C\n\n- four\n';
    assert.deepEqual(itemsUnder(text, '## B'), ['- one two', '- three']);
    assert.deepEqual(itemsUnder(text, '## D'), []);
  });
});

// Codes of rules and faults mean something: docs/internals/rules.md lists all that are cited, and none that nobody cites.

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
      .filter((name) => /\.(ts|cc|h|md|txt)$/.test(name) && name !== 'rules.md' && !name.startsWith('conventions'))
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
