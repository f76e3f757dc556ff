/** Tests which workers the leader keeps in the log's list of the archive's workers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_ARCHIVE_WORKERS } from '../../../src/core/limits.ts';
import { workersToList } from '../../../src/ops/archive/service/archive-workers.ts';

/** The words in a worker's id say whether it shares the store, has left, and runs on another host than the leader. */
function listed(...ids: readonly string[]): readonly string[] {
  const workerOf = (workerId: string) => ({ workerId, incarnation: '', host: Number(workerId.includes('far')) });
  return workersToList({
    own: workerOf('leader'),
    others: ids.map(workerOf),
    isMarked: ({ workerId }) => workerId.includes('sharing'),
    hasLeft: ({ workerId }) => workerId.includes('gone'),
  }).map(({ workerId }) => workerId);
}

test('a worker that has left stays listed while no other worker shares the store', () => {
  assert.deepEqual(listed('gone'), ['gone', 'leader']);
});

test('a worker that has left is forgotten if another worker shares the store', () => {
  assert.deepEqual(listed('gone', 'sharing', 'sharing-gone'), ['leader', 'sharing']);
});

test('the only worker that has shared the store from another host stays listed after it has left', () => {
  assert.deepEqual(listed('sharing', 'sharing-far-gone'), ['leader', 'sharing', 'sharing-far-gone']);
});

test('a list that is too long keeps the leader and the workers that do not share the store', () => {
  const ids = listed(...Array.from({ length: 40 }, (_, at) => `a-sharing-${at}`), 'other');
  assert.deepEqual([ids.length, ...ids.slice(-2)], [MAX_ARCHIVE_WORKERS, 'leader', 'other']);
});
