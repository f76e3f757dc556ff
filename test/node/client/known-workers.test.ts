/** What a client remembers of the workers it may ask. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KnownWorkers } from '../../../src/node/client/known-workers.ts';

test('N18: the first contacts are never forgotten, and of those it was told of the newest are remembered', () => {
  const known = new KnownWorkers(['a:1', 'b:1']);
  for (let port = 1; port <= 1000; port++) assert.equal(known.learn(`w:${port}`), true);
  assert.equal(known.learn('w:1000'), false);
  assert.equal(known.learn('a:1'), false);
  const { addresses } = known;
  assert.deepEqual(addresses.slice(0, 4), ['a:1', 'b:1', 'w:1000', 'w:999']);
  assert.ok(addresses.length <= 34, `${addresses.length} are remembered`);
});

test('N18: whoever answers is remembered longer than whoever was only told of earlier', () => {
  const known = new KnownWorkers(['a:1']);
  for (let port = 1; port <= 100; port++) {
    known.learn(`w:${port}`);
    known.learn('faithful:1');
  }
  assert.ok(known.addresses.includes('faithful:1'));
});
