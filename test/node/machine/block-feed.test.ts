/** Tests `BlockFeed`, which sends a snapshot's blocks to the state machine's thread. The tests play that thread. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { BLOCKS_AHEAD, BlockFeed } from '../../../src/node/machine/block-feed.ts';

test('a feed reads only a few blocks ahead of demand, and reports a waiting reader as not busy', async () => {
  const busy: boolean[] = [];
  const feed = new BlockFeed((isBusy) => busy.push(isBusy));
  const { port } = feed.source;
  let read = 0;
  const sent = feed.send(
    (async function* () {
      for (;;) yield Uint8Array.of(++read);
    })(),
  );
  const received: number[] = [];
  port.on('message', (block: Uint8Array) => received.push(...block));
  assert.equal(read, 0);
  for (const asked of [1, 2, 3]) {
    const expected = Array.from({ length: asked + BLOCKS_AHEAD }, (_, before) => before + 1);
    port.postMessage(null);
    while (received.length < expected.length) await once(port, 'message');
    assert.deepEqual(received, expected);
    assert.ok(read <= expected.length + 1);
  }
  assert.deepEqual(busy, [false, ...Array<boolean>(BLOCKS_AHEAD + 5).fill(true)]);
  feed.close();
  await sent;
});

test('a feed transfers a block that owns its memory, and copies a block that shares it', async () => {
  const feed = new BlockFeed(() => {});
  const { port } = feed.source;
  const own = new Uint8Array(1000).fill(1).subarray(32);
  const shared = new Uint8Array(2000).fill(2).subarray(1500);
  const expected = [own.slice(), shared.slice(), null];
  const received: unknown[] = [];
  port.on('message', (block) => received.push(block));
  port.postMessage(null);
  await feed.send(Readable.from([own, shared]));
  while (received.length < expected.length) await once(port, 'message');
  feed.close();
  assert.deepEqual(received, expected);
  assert.deepEqual([own.length, shared.length], [0, 500]);
});
