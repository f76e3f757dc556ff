/**
 * Runs the native decoders, the index and recovery under libFuzzer, starting from the checked-in corpus. Each target
 * gets one second, with mutations that follow from this run's seed.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { missing } from '../harness/missing.ts';
import { rotation } from '../harness/rotation.ts';
import { build, programsOf, runScript } from './programs.ts';

const SECONDS = 1;
const ENVIRONMENT = { OPTIMIZE: '0', SEED: String(rotation.seed) };

test('S09 S16: the native decoders survive fuzzed input', {
  concurrency: 1,
  skip: missing('clang++'),
}, async (context) => {
  const targets = programsOf('fuzz');
  assert.ok(targets.length >= 6);
  await build('fuzz', [], ENVIRONMENT);
  for (const name of targets) {
    await context.test(name, async (target) => {
      const { passed, output, status } = await runScript('fuzz', [String(SECONDS), name], ENVIRONMENT);
      assert.equal(status, 0, output);
      assert.equal(passed.length, 1, output);
      target.diagnostic(String(passed[0]));
    });
  }
});
