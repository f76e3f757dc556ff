/** Tests which frames share a write. conformance.test.ts shows that every transport keeps frames in order. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WriteGatherer } from '../../../src/net/links/transport/write-gatherer.ts';

test('the first frame of a tick is written at once, and the small frames after it share a write', async () => {
  const writes: number[][] = [];
  const gatherer = new WriteGatherer((frames) => writes.push(frames.map(([name]) => name!)));
  const memory = new Uint8Array(4000);
  const send = (name: number, bytes = 10): void => {
    if (!gatherer.gather(memory.fill(name).subarray(0, bytes))) writes.push([name]);
  };
  for (const name of [1, 2, 3]) send(name);
  assert.deepEqual(writes, [[1]]);
  assert.equal(gatherer.bytes, 20);
  send(4, memory.length);
  for (const name of [5, 6]) send(name);
  await new Promise(process.nextTick);
  send(7);
  assert.deepEqual(writes, [[1], [2, 3], [4], [5, 6], [7]]);
  for (let count = 0; count < 20; count++) send(8, 1024);
  assert.equal(writes.at(-1)!.length, 16, 'a full record does not wait');
});
