/** Ids of epochs and fences come from indexes, so two restores of one backup must not go on at the same one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { indexLeap, MIN_LEAP } from '../../../src/ops/operator/offline/index-leap.ts';

const WRITTEN = Date.UTC(2030, 0);
const BEHIND = Date.UTC(2029, 0);
const FAR_AHEAD = Date.UTC(2035, 0);

test('two restores leap differently, also by a clock that is behind the log or years ahead', () => {
  for (const now of [BEHIND, WRITTEN, FAR_AHEAD]) assert.notEqual(indexLeap(WRITTEN, now), indexLeap(WRITTEN, now + 1));
});

test('a later restore leaps further', () => {
  const leaps = [BEHIND, WRITTEN, WRITTEN + 1, FAR_AHEAD].map((now) => indexLeap(WRITTEN, now));
  assert.ok(leaps.every((leap, at) => leap > (leaps[at - 1] ?? MIN_LEAP - 1)));
});

test('a log that has only its first entry, which has no time, does not count as decades old', () => {
  assert.ok(indexLeap(0, WRITTEN) < 2 * MIN_LEAP);
});
