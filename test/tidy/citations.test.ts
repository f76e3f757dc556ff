/** What docs/ says of tests is so: each claim names tests that exist. */

import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';
import { namesIn } from './faults.ts';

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
