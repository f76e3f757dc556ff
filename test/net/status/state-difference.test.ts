import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeDifference, findDifference } from '../../../src/net/status/state-difference.ts';

const worker = (workerId: string, digests: Readonly<Record<number, string>>) => ({
  workerId,
  digests: Object.entries(digests).map(([index, digest]) => ({ index: Number(index), digest })),
});

test('M14: only digests after the same entry are compared, and the smaller side is named last', () => {
  const same = [worker('w1', { 5: 'a', 9: 'b' }), worker('w2', { 9: 'b', 12: 'c' }), worker('w3', {})];
  assert.equal(findDifference(same), null);
  const difference = findDifference([worker('w4', { 5: 'a', 9: 'x' }), ...same]);
  assert.deepEqual(difference, { index: 9, sides: [['w1', 'w2'], ['w4']] });
  assert.match(describeDifference(difference!), /^after entry 9, .*: one on w1 and w2, one on w4$/);
});
