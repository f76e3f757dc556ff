/**
 * Runs the C++ tests again under sanitizers, with fewer cases. One build finds invalid memory accesses, leaks and
 * undefined behaviour. The other build finds data races in the programs that use threads. The builds take turns.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rotation } from '../harness/rotation.ts';
import { build, programsOf, runScript } from './programs.ts';

// ASAN_OPTIONS shrinks the quarantine and stops filling new memory. Otherwise allocation takes most of the time.
const FEWER = {
  SEEDS: '1',
  STRIDE: '37',
  OPTIMIZE: '0',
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
    names: programsOf('test'),
  },
  { mode: 'thread', finds: 'data races', names: WITH_THREADS },
] as const;

for (const { mode, finds, names } of rotation.shareOf(modes, ({ mode }) => mode)) {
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
