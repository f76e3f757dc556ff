/** Tests the deterministic random numbers that a state machine gets with each entry. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Entry } from '../../../src/node/machine/entry.ts';

const DRAWS = 4;
const drawsOf = (entry: Entry): string => Array.from({ length: DRAWS }, () => entry.random()).join();

test('each entry has its own evenly distributed random numbers, which are the same on every worker', () => {
  const seen = new Set<string>();
  const tenths = new Array<number>(10).fill(0);
  for (let index = 1; index <= 10_000; index++) {
    const draws = drawsOf(new Entry(index, 3, 1_700_000_000_000 + index));
    assert.equal(drawsOf(new Entry(index, 3, 1_700_000_000_000 + index)), draws);
    seen.add(draws);
    for (const draw of draws.split(',')) tenths[Math.floor(Number(draw) * 10)]! += 1;
  }
  assert.equal(seen.size, 10_000);
  for (const count of tenths) assert.ok(count > 3700 && count < 4300, `${tenths} of 40,000 numbers in each tenth`);
});
