/**
 * Frames that somebody has made to do harm: the lengths and the checksum are right, and the fields are not. Whatever is in them, they
 * are read or refused, and nothing else happens. `npm run soak` tries a million of them.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32c } from '../../src/base/addon/addon.ts';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { FRAME_HEADER_BYTES } from '../../src/wire/frame.ts';
import { budget } from '../harness/tier.ts';
import { SAMPLES } from './samples.ts';

const FRAMES = budget(50_000, 1_000_000);
const SEED = 19;
/** Values at which lengths, counts and numbers turn. */
const EDGES = [0, 1, 0x7f, 0x80, 0xff];

function distort(frame: Uint8Array, random: Random): Uint8Array {
  const bytes = Buffer.from(frame);
  const headBytes = bytes.readUInt32LE(4);
  for (let changes = random.integer(1, 5); changes > 0; changes -= 1) {
    const at = random.chance(0.1) ? 8 : random.integer(FRAME_HEADER_BYTES, Math.max(headBytes, FRAME_HEADER_BYTES + 1));
    if (at < bytes.length) bytes[at] = random.chance(0.5) ? random.pick(EDGES) : random.integer(0, 256);
  }
  bytes.writeUInt32LE(crc32c(bytes, 4, headBytes), 0);
  return bytes;
}

test(`N03 N05 N20: ${FRAMES} hostile frames are read or refused`, (context) => {
  const random = new Random(SEED);
  let refused = 0;
  for (let count = 0; count < FRAMES; count += 1) {
    const { name, frame, decode } = random.pick(SAMPLES);
    const hostile = distort(frame, random);
    try {
      decode(hostile);
    } catch (error) {
      const text = Buffer.from(hostile).toString('hex');
      assert.ok(isScriptoriumError(error), `${name} ${text}: ${(error as Error).stack}`);
      refused += 1;
    }
  }
  context.diagnostic(`refused ${refused}`);
});
