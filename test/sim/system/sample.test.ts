/** A few fixed seeds of the whole system, for `npm test`. search.test.ts runs every scenario. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSeed } from './check.ts';

for (const scenario of ['healthy', 'codeUpgrades', 'namedLogs', 'wipedNode'] as const)
  test(`seed 1 of the scenario ${scenario} keeps every invariant`, async () => void (await checkSeed(scenario, 1)));

test('a seed gives the same result when it is run again', async () => {
  assert.deepEqual(await checkSeed('crashes', 3), await checkSeed('crashes', 3));
});
