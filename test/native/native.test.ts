/**
 * Builds and runs the C++ tests of the journal (native/test), and reports each of them as a subtest. They cover crash
 * images, injected faults, damaged files, concurrency and the frozen disk format.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { build, programsOf, runScript } from './programs.ts';

const ENVIRONMENT = { OPTIMIZE: '0' };

test('the C++ tests of the journal pass', { concurrency: 1 }, async (context) => {
  const programs = programsOf('test');
  assert.ok(programs.length >= 5);
  await build('test', ['plain'], ENVIRONMENT);
  for (const name of programs) {
    await context.test(name, async (program) => {
      const { passed, output, status } = await runScript('test', ['plain', name], ENVIRONMENT);
      for (const line of output.split('\n').filter((line) => / crash images| cases at /.test(line)))
        program.diagnostic(line);
      for (const sentence of passed) await program.test(sentence, () => {});
      assert.equal(status, 0, output);
      assert.ok(passed.length > 0, output);
    });
  }
});
