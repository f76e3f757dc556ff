/** Tests the statistics from which a worker tells how fast the log grows. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Batch } from '../../../src/core/types.ts';
import { CommitTally } from '../../../src/node/worker/apply/commit-tally.ts';

test('a learner, which gets out-of-line values as stubs, sees the log grow as fast as the leader does', () => {
  const place = { dataBlob: 1, offset: 0, length: 65_536 };
  const entry = { firstIndex: 2, count: 1, term: 1, timestampMillis: 0 };
  const stub: Batch = { ...entry, kind: 'outOfLineValue', place, bytes: new Uint8Array(64) };
  const whole: Batch = { ...stub, stub, bytes: new Uint8Array(64 + place.length) };
  for (const batch of [whole, stub]) {
    const tally = new CommitTally(1);
    tally.count(batch);
    assert.deepEqual([tally.bytes, tally.replayBytes], [whole.bytes.length, 0]);
  }
});
