/** Tests that every check gets its turn, and that the runner's report shows what is slow and how to repeat a failure. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { Rotation, SHARES, SLOW_SHARES } from '../harness/rotation.ts';
import { summarize } from './report.ts';
import type { FileResult } from './run-file.ts';
import { ALL_FILES, filesFor, isNamed, NAMES, tierOf } from './tiers.ts';

const hashes = Array.from({ length: 2000 }, (_, at) => createHash('sha1').update(String(at)).digest('hex'));
const rotations = hashes.map((hash) => new Rotation(hash));
const numbersBelow = (length: number): number[] => Array.from({ length }, (_, at) => at);

test('every name in the tiers is a test file, or a folder that has one', () => {
  assert.deepEqual(
    NAMES.filter((name) => !ALL_FILES.some((file) => isNamed(name, file))),
    [],
  );
});

test('a long file runs for one commit of 16, a slow file for one of 4, and every other file for all', () => {
  // The first two digits of a hash choose the files.
  const prefixes = numbersBelow(256).map((digits) => digits.toString(16).padStart(2, '0'));
  const runs = prefixes.map((prefix) => new Set(filesFor(new Rotation(`${prefix}00000`))));
  const commitsPerTurn = { quick: 1, regular: 1, slow: SLOW_SHARES, long: SHARES };
  for (const file of ALL_FILES)
    assert.equal(runs.filter((files) => files.has(file)).length, runs.length / commitsPerTurn[tierOf(file)], file);
});

test('a commit takes at least one part of a list, and no more than its share', () => {
  for (const length of [1, 2, 13, SHARES, 172])
    for (const rotation of rotations) {
      const taken = rotation.shareOf(numbersBelow(length)).length;
      assert.ok(taken >= 1 && taken <= Math.ceil(length / SHARES), `${taken} of ${length}`);
    }
});

test('every part gets its turn, also among the commits that have one share of the slow or long files', () => {
  for (const share of ['shareOfSlowFiles', 'shareOfLongFiles'] as const) {
    const ofOneShare = rotations.filter((rotation) => rotation[share] === 0);
    for (const length of [2, 4, 13, 172])
      assert.equal(new Set(ofOneShare.flatMap((rotation) => rotation.shareOf(numbersBelow(length)))).size, length);
  }
});

test('a short hash chooses the same seeds as the whole hash, and another commit chooses other seeds', () => {
  assert.deepEqual(new Rotation(hashes[0]!.slice(0, 7)).seeds(3), rotations[0]!.seeds(3));
  assert.equal(new Set(rotations.slice(0, 20).flatMap((rotation) => rotation.seeds(1000))).size, 20_000);
});

test('without a commit, the seeds begin at 1 and every part runs', () => {
  assert.deepEqual(new Rotation().seeds(2), [1, 2]);
  assert.deepEqual(new Rotation().shareOf(['a', 'b']), ['a', 'b']);
});

test('parts can be chosen by name, whatever the commit is', () => {
  for (const commit of [undefined, ...hashes.slice(0, 5)])
    assert.deepEqual(new Rotation(commit, 'log').shareOf(['logs.sh', 'redis.sh', 'catalog']), ['logs.sh', 'catalog']);
});

function resultOf(file: string, cpuSeconds: number, failure?: string): FileResult {
  const failed = failure === undefined ? 0 : 1;
  return {
    file,
    passed: 2,
    failed,
    skipped: 0,
    seconds: 2 * cpuSeconds,
    cpuSeconds,
    output: `✔ good\n${failure ?? ''}`,
  };
}

test('the report has the time of each folder, the slowest files first, and the totals last', () => {
  const results = [resultOf('core/a.test.ts', 1), resultOf('sim/system/b.test.ts', 5), resultOf('core/c.test.ts', 7)];
  const report = summarize(results, [], 30).replaceAll(/ +/g, ' ');
  assert.match(report, /^folder CPU s elapsed s\ncore 8 16\nsim\/system 5 10\n/m);
  assert.match(report, /^slowest files CPU s elapsed s\ncore\/c.test.ts 7 14\nsim\/system\/b.test.ts 5 10\n/m);
  assert.match(report, /\n6 passed, 0 failed$/);
});

test("the report repeats a failure with the command for its commit, or with the simulator's command for its seed", () => {
  const bySeed = 'repeat: npm run sim -- system crashes --seed 7 --trace';
  const results = [
    resultOf('core/a.test.ts', 1, '✖ it breaks'),
    resultOf('sim/b.test.ts', 1, `✖ a seed breaks\n${'a long trace\n'.repeat(500)}  ${bySeed}\n  ${bySeed}`),
  ];
  const report = summarize(results, ['--commit', 'c0ffee1'], 30);
  assert.match(report, /core\/a.test.ts failed:\n +✖ it breaks\n/);
  assert.deepEqual(report.match(/^repeat: .*/gm), ['repeat: npm test -- --commit c0ffee1 core/a.test.ts', bySeed]);
  assert.match(report, /\n4 passed, 2 failed$/);
});
