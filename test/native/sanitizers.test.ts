/**
 * Runs the C++ tests again under sanitizers, with fewer cases. One build finds invalid memory accesses,
 * leaks and undefined behaviour; outside of a soak it runs only three programs. The other build finds data races in the
 * programs that use threads.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../harness/tier.ts';
import { build, programsOf, runScript } from './programs.ts';

// ASAN_OPTIONS shrinks the quarantine and stops filling new memory. Otherwise allocation takes most of the time.
const FEWER = {
  IMAGES: 'few',
  SEEDS: '1',
  STRIDE: budget('37', '11'),
  OPTIMIZE: budget('0', '1'),
  ASAN_OPTIONS: 'quarantine_size_mb=16:max_malloc_fill_size=0',
};
const WITH_THREADS = [
  'journal_test',
  'driven_test',
  'full_driven_test',
  'fast_path_thread_test',
  'read_server_test',
  'compact_test',
];

const modes = [
  {
    mode: 'address',
    finds: 'memory errors or undefined behaviour',
    names: budget(['journal_test', 'fault_test', 'read_server_test'], programsOf('test')),
  },
  { mode: 'thread', finds: 'data races', names: WITH_THREADS },
] as const;

for (const { mode, finds, names } of modes) {
  test(`S54 S55: the ${mode} sanitizer finds no ${finds} in the journal`, { concurrency: 1 }, async (context) => {
    assert.ok(names.length > 0);
    await build('test', [mode, ...names], FEWER);
    for (const name of names) {
      await context.test(`${name}, ${mode}`, async () => {
        const { passed, output, status } = await runScript('test', [mode, name], FEWER);
        assert.equal(status, 0, output);
        assert.ok(passed.length > 0, output);
      });
    }
  });
}
