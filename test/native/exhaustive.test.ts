/** Runs the C++ tests that sample their cases again, optimized and with all cases. native.test.ts runs the samples. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rotation } from '../harness/rotation.ts';
import { runScript } from './programs.ts';

const RUNS = [
  ['crash_images_test', 'every crash image of a workload', { IMAGES: 'all', SEED: String(rotation.seed) }],
  ['every_bit_test', 'every flipped bit and every length of a small journal', { EVERY: '1' }],
  ['crash_test', '200 random subsets of the writes in flight at each crash', { SEEDS: '200' }],
] as const;

for (const [program, cases, variables] of rotation.shareOf(RUNS, ([program]) => program))
  test(`${program} passes with ${cases}`, async () => {
    const { passed, output, status } = await runScript('test', ['plain', program], variables);
    assert.equal(status, 0, output);
    assert.ok(passed.length > 0, output);
  });
