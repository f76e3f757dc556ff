/** Runs the load that the default options promise to sustain, in logged time. bench/keys.ts runs it on a real node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { collectGarbage } from '../../../../src/node/machine/memory/collect-garbage.ts';
import { Counter, MEBIBYTE } from './counter.ts';

const RATE = 5000;
const CALL = { name: 'receipt' };

function memoryBytes(): number {
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

test('5,000 keyed calls a second for twice the window meet no refusal, keep their keys, and level off', () => {
  const running = new Counter();
  const before = memoryBytes();
  const levels: number[] = [];
  for (let second = 0; second <= 240; second++, running.nowMillis += 1000) {
    assert.equal(running.flood(RATE, CALL), RATE, `in second ${second}`);
    const oldest = Math.max(0, second - 120) * RATE;
    assert.equal((running.keyed(`flood-${oldest}`, CALL)[1] as { number: number }).number, oldest + 1);
    if (second === 140 || second === 240) levels.push((memoryBytes() - before) / MEBIBYTE);
  }
  const [early, late] = levels as [number, number];
  assert.ok(late < 96 && Math.abs(late - early) < 4, `${early} MiB, then ${late} MiB`);
});
