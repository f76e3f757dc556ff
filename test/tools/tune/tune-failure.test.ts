/** `tune` keeps what it has measured when its subject fails. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { UNOBSERVED } from '../../../src/tools/bench/subjects/kv.ts';
import type { Subject } from '../../../src/tools/tune/subject.ts';
import { type TuneReport, tune } from '../../../src/tools/tune/tune.ts';

const FULL = new ScriptoriumError('NO_SPACE', 'the snapshot does not fit on the disk');

/** Tunes a subject that answers at once, and fails after it has been prepared for so many windows. */
function tuneFailingAfter(windows: number, failures: unknown[]): Promise<TuneReport> {
  let prepared = 0;
  const subject: Subject = {
    kind: 'cluster',
    system: { ...UNOBSERVED, transport: 'none', directIo: null, writeMode: null, directory: null },
    settings: [{ option: 'maxBatchesInFlight', value: 1 }],
    async prepare() {
      prepared += 1;
      if (prepared > windows) throw FULL;
      return { caller: () => () => setImmediate(), acknowledged: () => {} };
    },
    close: async () => {},
  };
  return tune({
    subject,
    goal: null,
    valueBytes: 256,
    seconds: 20,
    signal: new AbortController().signal,
    onProgress: () => {},
    onFailure: (error) => failures.push(error),
  });
}

test('a failure ends tuning with a report of the loads that were measured', async () => {
  const failures: unknown[] = [];
  const { points, isComplete, abRun } = await tuneFailingAfter(3, failures); // the first window warms up
  assert.deepEqual(points.map(({ outstanding }) => outstanding).toSorted(), [1, 2]);
  assert.deepEqual([isComplete, abRun, failures], [false, null, [FULL]]);
});

test('a failure before the first result is the error of tuning', async () => {
  await assert.rejects(tuneFailingAfter(0, []), FULL);
});
