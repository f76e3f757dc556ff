/** Tests that a worker checks the out-of-line values that clients send, and bounds the memory that they take. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { OutOfLineReceiver } from '../../../src/node/worker/proposals/out-of-line-receiver.ts';
import { OUT_OF_LINE_PIECE_BYTES } from '../../../src/wire/batch/bulk.ts';
import { encodePieces } from '../../../src/wire/blob.ts';
import { bitFlips } from '../../wire/frames.ts';

const [FULL, LAST] = [...encodePieces([Buffer.alloc(OUT_OF_LINE_PIECE_BYTES + 1)], OUT_OF_LINE_PIECE_BYTES)] as [
  Uint8Array,
  Uint8Array,
];

test('N04: an out-of-line value is refused if a bit is flipped or its length is not as declared', () => {
  assert.deepEqual(new OutOfLineReceiver().finish(1, LAST), Buffer.alloc(1));
  for (const { bytes, bit } of bitFlips(LAST))
    if (bit % 31 === 0) assert.throws(() => new OutOfLineReceiver().finish(1, bytes), { code: 'BAD_FRAME' });
  for (const length of [4097, OUT_OF_LINE_PIECE_BYTES + 1])
    assert.throws(() => new OutOfLineReceiver().finish(length, LAST), { code: 'BAD_FRAME' });
  assert.throws(() => new OutOfLineReceiver().add(LAST), { code: 'BAD_FRAME' });
});

test('a worker with too many unfinished out-of-line values refuses the newest, unless the oldest is slow', (context) => {
  let now = 0;
  context.mock.method(systemClock, 'now', () => now);
  const links = Array.from({ length: 130 }, () => new OutOfLineReceiver());
  for (const link of links.slice(0, -1)) link.add(FULL);
  now = 6000;
  links.at(-1)!.add(FULL);
  const refused = links.flatMap((link, at) =>
    link.finish(OUT_OF_LINE_PIECE_BYTES + 1, LAST) instanceof Error ? at : [],
  );
  assert.deepEqual(refused, [0, 128]);
});
