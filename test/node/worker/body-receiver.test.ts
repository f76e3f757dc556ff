/** What a client sends as a body is checked, and takes a bounded part of the worker's memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { BodyReceiver } from '../../../src/node/worker/proposals/body-receiver.ts';
import { BODY_PIECE_BYTES } from '../../../src/wire/batch/bulk.ts';
import { encodePieces } from '../../../src/wire/blob.ts';
import { bitFlips } from '../../wire/frames.ts';

const [FULL, LAST] = [...encodePieces([Buffer.alloc(BODY_PIECE_BYTES + 1)], BODY_PIECE_BYTES)] as [
  Uint8Array,
  Uint8Array,
];

test('N04: a body with a wrong bit, or of another length than it says, is refused', () => {
  assert.deepEqual(new BodyReceiver().finish(1, LAST), { length: 1, pieces: [LAST] });
  for (const { bytes, bit } of bitFlips(LAST))
    if (bit % 31 === 0) assert.throws(() => new BodyReceiver().finish(1, bytes), { code: 'BAD_FRAME' });
  for (const length of [4097, BODY_PIECE_BYTES + 1])
    assert.throws(() => new BodyReceiver().finish(length, LAST), { code: 'BAD_FRAME' });
  assert.throws(() => new BodyReceiver().add(LAST), { code: 'BAD_FRAME' });
});

test('of too many unfinished bodies the newest is refused, unless the oldest is slow', (context) => {
  let now = 0;
  context.mock.method(systemClock, 'now', () => now);
  const links = Array.from({ length: 130 }, () => new BodyReceiver());
  for (const link of links.slice(0, -1)) link.add(FULL);
  now = 6000;
  links.at(-1)!.add(FULL);
  const refused = links.flatMap((link, at) => (link.finish(BODY_PIECE_BYTES + 1, LAST) instanceof Error ? at : []));
  assert.deepEqual(refused, [0, 128]);
});
