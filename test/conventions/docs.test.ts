/**
 * Checks that the paths, tests and rule labels that the docs name exist, and that the index leads to every page.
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
import { MANUAL } from '../manual/pages.ts';
import { EVERY_MUTANT } from '../sim/mutants/every-mutant.ts';
import { namesIn } from './faults.ts';

const INDEX = 'docs/README.md';
const DOCS = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' }).map((name) => join('docs', name));
const PAGES = [...readdirSync(ROOT), ...DOCS].filter((path) => path.endsWith('.md'));

const exists = (path: string): boolean => existsSync(join(ROOT, path));
const proseOf = (page: string): string => readFileSync(join(ROOT, page), 'utf8').replaceAll(/^ *```.*?^ *```/gms, '');

/** Returns the files that a page links to, as paths from the root of the checkout. */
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

test('every path that a page names in backticks exists, except in the changelog', () => {
  const missing = PAGES.filter((page) => page !== 'CHANGELOG.md').flatMap((page) =>
    [
      ...proseOf(page).matchAll(
        /`((?:src|packages|native|test|bench|scripts|examples|docs|\.ci|\.github)\/[\w./-]*)[` ]/g,
      ),
    ]
      .filter(([, path = '']) => !exists(path))
      .map(([, path]) => `${page}: ${path}`),
  );
  assert.deepEqual(missing, []);
});

test("the manual's index, from which the site takes its sidebar, has an item for every page", () => {
  const items: readonly string[] = proseOf(INDEX).match(/(?<=^- \[[^\]]+\]\()[^)]+/gm) ?? [];
  assert.deepEqual(
    [...MANUAL.keys()].filter((page) => !items.includes(page)),
    ['README.md'],
  );
});

test('the manual sends no reader to the pages for contributors', () => {
  assert.deepEqual(
    [...MANUAL].filter(([, text]) => /\binternals\/|CONTRIBUTING/.test(text)).map(([page]) => page),
    [],
  );
});

test('the two indexes reach every page', () => {
  const reached = new Set([INDEX, 'docs/internals/README.md']);
  for (const page of reached) for (const path of linkedFrom(page)) if (PAGES.includes(path)) reached.add(path);
  assert.deepEqual(
    DOCS.filter((path) => path.endsWith('.md') && !reached.has(path)),
    [],
  );
});

// Some lists in docs/ say where a claim is tested. An item names files of test/ in backticks. A file may be followed
// by a part of a test's name in quotes. The file must exist, and must have a test with that name.

/** Returns the list items between `heading` and the next heading of level 2, each unwrapped to one line. */
function itemsUnder(text: string, heading: string): readonly string[] {
  const sections = text.replaceAll(/\n +/g, ' ').split(/^(?=## )/m);
  return sections.find((section) => section.startsWith(`${heading}\n`))?.match(/^- .*/gm) ?? [];
}

/** Returns one message for each file or test that the list item cites and that does not exist. */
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
  test(`the tests that raft-paper.md cites under "${heading.slice(3)}" exist`, () => {
    const items = itemsUnder(readFileSync(join(ROOT, 'docs', 'internals', 'raft-paper.md'), 'utf8'), heading);
    assert.ok(items.length > 10, `${items.length} items`);
    assert.deepEqual(
      items.flatMap((item) => brokenCitations(join(ROOT, 'test'), item)),
      [],
    );
  });
}

describe('the check of cited tests', () => {
  const tree = {
    'core/a.test.ts': "test('P01: it holds', () => {});",
    'transcripts/b.txt': '# P02: so it goes\n> state\n',
  };

  test("an item may cite a file alone, or a file and the beginning of a test's name", () => {
    const root = writeTree(tree);
    assert.deepEqual(brokenCitations(root, '`core/a.test.ts` "P01: it", `transcripts/b.txt`'), []);
  });

  test('an item is reported if it cites a missing file, a missing test, or nothing', () => {
    const root = writeTree(tree);
    assert.equal(brokenCitations(root, '`core/c.test.ts`').length, 1);
    assert.equal(brokenCitations(root, '`core/a.test.ts` "P01: it fails"').length, 1);
    assert.equal(brokenCitations(root, 'by reading').length, 1);
  });

  test('only the items under the given heading are read', () => {
    const text = '# A\n\n## B\n\n- one\n  two\n\n### b\n\n- three\n\n## C\n\n- four\n';
    assert.deepEqual(itemsUnder(text, '## B'), ['- one two', '- three']);
    assert.deepEqual(itemsUnder(text, '## D'), []);
  });
});

// Comments and tests cite rules and faults by labels such as R1 and S08. A reader must find each cited label in
// docs/internals/rules.md, and that page must list no label that nothing cites.

const CODE = /\b(?:R[1-9]\d?|[SPNCMO]\d\d)\b/g;
/** Matches a section sign without the name of a document before it. A reader could not tell where to look it up. */
const BARE_SECTION = /(?<!(?:Raft|thesis|RFC \d+) )§/;

const codesIn = (text: string): readonly string[] => text.match(CODE) ?? [];

/** Maps each label to its text in docs/internals/rules.md: the list item of a rule, or the table row of a fault. */
function listedCodes(path: string): ReadonlyMap<string, string> {
  const text = readFileSync(path, 'utf8').replaceAll(/\n +/g, ' ');
  return new Map(
    [...text.matchAll(/^(?:- \*\*|\| )([A-Z]\d+) (.*)/gm)].map(([, code = '', rest = '']) => [code, rest]),
  );
}

/** Returns the lines of `text` that cite a section without naming its document. */
const bareSections = (text: string): readonly string[] => text.split('\n').filter((line) => BARE_SECTION.test(line));

const LISTED = listedCodes(join(ROOT, 'docs', 'internals', 'rules.md'));

const filesIn = (...folders: readonly string[]): readonly string[] =>
  folders.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.(ts|cc|h|md|txt)$/.test(name) && name !== 'rules.md' && !name.startsWith('conventions'))
      .map((name) => join(folder, name)),
  );
const textOf = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

test('docs/internals/rules.md lists exactly the labels that are cited', () => {
  const cited = new Map(
    filesIn('src', 'native', 'bench', 'test', 'docs', 'packages/redis/src', 'packages/redis/test').flatMap((path) =>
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

test('each rule of docs/internals/rules.md names an existing source file and an existing test or mutant', () => {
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
