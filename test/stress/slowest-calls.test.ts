/** What sets the 99th percentile of a run, on made-up calls. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Recorder } from '../../bench/recorder.ts';
import { slowestCallsOf } from '../../stress/slowest-calls.ts';

test('the slowest calls are counted for the fault in which they ended', () => {
  const recorder = new Recorder(0);
  for (const [second, slow] of [2, 0, 6, 0].entries())
    for (let call = 0; call < 100; call += 1) {
      const end = 1000 * second + 500;
      const start = end - (call < slow ? 100 : 1);
      recorder.acknowledge(1, start, start, end);
    }
  recorder.end(4000);
  const fault = (name: string, startSeconds: number, endSeconds: number) => ({
    name,
    description: '',
    startSeconds,
    endSeconds,
    longestGapMillis: 0,
  });
  assert.deepEqual(slowestCallsOf(recorder.finish(), [fault('kill', 1.1, 2.1), fault('slow-link', 2.3, 3.5)]), [
    { fault: 'slow-link', share: 0.75 },
    { fault: null, share: 0.25 },
  ]);
});
