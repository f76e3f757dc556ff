/** When other programs are blamed for the result of a run, on made-up figures. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { limitOf } from '../../../src/tools/bench/findings.ts';
import { madeUpRun, stagesWith } from './made-up-run.ts';

function limitWith(loadAverage: number, othersShare: number): string {
  const run = madeUpRun({ outstanding: 1, millis: [1, 1, 1], callsPerSecond: 10, stages: stagesWith('fsync') });
  const steps = run.steps.map((step) => ({
    ...step,
    environment: { ...step.environment, loadAverage },
    samples: step.samples.map((second) => ({ ...second, othersShare })),
  }));
  return limitOf({ ...run, steps })?.what ?? '';
}

test('other programs are the limit only if they ran during the measurement, not if they had ended before', () => {
  assert.equal(limitWith(100, 0.5), 'other programs, which used 50 % of the processors');
  assert.match(limitWith(100, 0), /^the disk/);
  assert.match(limitWith(0, 0.5), /^the disk/);
});
