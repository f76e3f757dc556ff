/**
 * Runs the native decoders, the index and recovery under libFuzzer, starting from the checked-in corpus. Each target
 * gets one second, or half an hour in a soak of eight hours.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { missing } from '../harness/missing.ts';
import { budget, SOAK_MINUTES } from '../harness/tier.ts';
import { build, programsOf, runScript } from './programs.ts';

const SECONDS = Math.max(1, Math.ceil((SOAK_MINUTES * 60) / 16));
const ENVIRONMENT = { OPTIMIZE: budget('0', '1') };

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
