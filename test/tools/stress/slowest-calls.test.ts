/** Tests how `stress` attributes its slowest calls to faults and explains them, on made-up calls. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Recorder } from '../../../src/tools/load/recorder.ts';
import { explainSlowCalls } from '../../../src/tools/stress/fault-costs.ts';
import { RECOVERY, slowestCallsOf } from '../../../src/tools/stress/slowest-calls.ts';

test('the slowest calls are counted for the fault or recovery in which they ended', () => {
  const recorder = new Recorder(0);
  for (const [second, slow] of [1, 0, 5, 2].entries())
    for (let call = 0; call < 100; call += 1) {
      const end = 1000 * second + 500;
      const start = end - (call < slow ? 100 : 1);
      recorder.acknowledge(1, start, start, end);
    }
  recorder.end(4000);
  const fault = (name: string, startSeconds: number, endSeconds: number, recoveredSeconds: number) => ({
    name,
    description: '',
    startSeconds,
    endSeconds,
    recoveredSeconds,
    longestGapMillis: 0,
  });
  const faults = [fault('kill', 1.1, 2.1, 2.2), fault('slow-link', 2.3, 3.2, 3.9)];
  assert.deepEqual(slowestCallsOf({ recorded: recorder.finish(), faults, busyShares: [0.25, 0, 0.5, 1] }), [
    { fault: 'slow-link', share: 0.625, busyShare: 0.5 },
    { fault: RECOVERY, share: 0.25, busyShare: 1 },
    { fault: null, share: 0.125, busyShare: 0.25 },
  ]);
});

test('processors are blamed only if they were busy, and not for a fault that holds calls up by itself', () => {
  const waitsFor = (fault: string | null, busyShare: number): string =>
    explainSlowCalls({ fault, share: 1, busyShare }).waitsFor;
  assert.match(waitsFor(RECOVERY, 1), /^a processor/);
  assert.match(waitsFor(RECOVERY, 0.5), /^servers that start/);
  assert.match(waitsFor(null, 0.5), /does not measure/);
  assert.match(waitsFor('frozen-disk', 1), /^the disks/);
});
