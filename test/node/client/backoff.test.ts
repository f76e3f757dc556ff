/** The pause before a call is tried again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Backoff } from '../../../src/node/client/calls.ts';

test('calls that fail together get a short pause, and it grows only if they fail again', () => {
  let now = 0;
  const backoff = new Backoff({ now: () => now });
  const longestOfMany = (): number => Math.max(...Array.from({ length: 100 }, () => backoff.next()));
  assert.ok(longestOfMany() < 3);
  for (let round = 0; round < 10; round += 1) now += 2 * longestOfMany();
  const longest = longestOfMany();
  assert.ok(longest >= 12.5 && longest < 37.5, `${longest}`);
  backoff.reset();
  assert.ok(longestOfMany() < 3);
});
