/** Tests the index jump after a restore. Epochs and fences get ids from indexes, so two jumps must differ. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { indexJump, MIN_JUMP } from '../../../src/ops/operator/offline/index-jump.ts';

const WRITTEN = Date.UTC(2030, 0);
const BEHIND = Date.UTC(2029, 0);
const FAR_AHEAD = Date.UTC(2035, 0);

test('two restores jump differently, even if the clock is behind the log or years ahead', () => {
  for (const now of [BEHIND, WRITTEN, FAR_AHEAD]) assert.notEqual(indexJump(WRITTEN, now), indexJump(WRITTEN, now + 1));
});

test('a later restore jumps further', () => {
  const jumps = [BEHIND, WRITTEN, WRITTEN + 1, FAR_AHEAD].map((now) => indexJump(WRITTEN, now));
  assert.ok(jumps.every((jump, at) => jump > (jumps[at - 1] ?? MIN_JUMP - 1)));
});

test('a log with only its first entry, which has no time, does not count as decades old', () => {
  assert.ok(indexJump(0, WRITTEN) < 2 * MIN_JUMP);
});
