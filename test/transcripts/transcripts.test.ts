/**
 * Plays every transcript on the real cores, and compares the result with the file. `UPDATE=1` rewrites the output of
 * transcripts that differ. It never rewrites an `expect` line, so an update cannot hide a broken expectation.
 */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { expectationsIn, play, titleOf } from './transcript.ts';

/** The compiled tests run from dist/test/transcripts, but the transcripts are with the sources. */
const FOLDER = join(ROOT, 'test', 'transcripts');
const AT_LEAST = 40;

const files = readdirSync(FOLDER)
  .filter((name) => name.endsWith('.txt'))
  .sort();

describe('transcripts', () => {
  for (const file of files) {
    const path = join(FOLDER, file);
    const text = readFileSync(path, 'utf8');
    test(`${file}: ${titleOf(text)}`, () => {
      const played = play(text);
      assert.ok(expectationsIn(text) > 0, 'it expects nothing');
      if (process.env.UPDATE === '1') writeFileSync(path, played);
      else assert.equal(text, played, 'stale: read what changed, then UPDATE=1 npm test -- transcripts');
    });
  }

  test(`there are at least ${AT_LEAST} transcripts, all with different titles`, () => {
    const titles = files.map((file) => titleOf(readFileSync(join(FOLDER, file), 'utf8')));
    assert.ok(new Set(titles).size >= AT_LEAST, `${new Set(titles).size}`);
    assert.equal(new Set(titles).size, files.length);
  });
});

describe('the player of transcripts', () => {
  const played = play(
    '# a title\n\n> scribes a b c\n> worker x\n> tick x\n> expect x role candidate, has heard of term 0\n',
  );

  test('produces the same text when it plays its own output', () => {
    assert.match(played, /x -> a b c: probe/);
    assert.equal(play(played), played);
  });

  test('replaces output that the cores did not produce', () => {
    assert.equal(play(played.replace('x -> a b c: probe', 'x -> a: probe')), played);
  });

  test('throws with the line number when an expectation does not hold', () => {
    assert.throws(() => play('> scribes a\n> worker x\n> expect x commit 1\n'), /line 3.*commit is 0 and not 1/s);
    assert.throws(() => play('> scribes a\n> state\n> expect said nonsense\n'), /line 3.*does not hold/s);
  });

  test('throws on an unknown command or an unknown process', () => {
    assert.throws(() => play('> dance\n'), /dance is no command/);
    assert.throws(() => play('> tick x\n'), /nobody is called x/);
  });
});
