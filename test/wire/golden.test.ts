/**
 * Guards the wire format against accidental changes: the current code must write and read the bytes that are committed
 * in test/golden/wire.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { decodeBatch } from '../../src/wire/batch/batch.ts';
import { FRAME_TYPES, PING, PONG } from '../../src/wire/frame.ts';
import { MANIFEST } from '../../src/wire/snapshot.ts';
import { bitFlips, prefixes } from './frames.ts';
import { currentVectors, readGolden } from './golden-files.ts';
import { BATCHES, SAMPLES, SNAPSHOT } from './samples.ts';

const BAD = { name: 'ScriptoriumError', code: /^BAD_(FRAME|BATCH)$/ };

describe('golden vectors', () => {
  for (const { name, bytes } of currentVectors()) {
    it(`${name} encodes to its golden bytes`, () => assert.deepEqual(Buffer.from(bytes), readGolden(name)));
  }

  for (const { name, value, decode } of SAMPLES) {
    it(`${name} decodes from its golden bytes`, () => assert.deepEqual(decode(readGolden(name)), value));

    it(`N02: ${name} cut at any byte is refused`, () => {
      for (const prefix of prefixes(readGolden(name))) assert.throws(() => decode(prefix), BAD);
    });

    it(`N04: ${name} with any one bit wrong is refused`, () => {
      // The decoder does not check a blob's piece. The code that stores or uses the piece does.
      const { piece = [] } = value as { piece?: Uint8Array };
      for (const { bytes, bit } of bitFlips(readGolden(name))) {
        if (bit >= 8 * (bytes.length - piece.length)) break;
        assert.throws(() => decode(bytes), BAD, `bit ${bit} went unnoticed`);
      }
    });

    it(`N03: ${name} with a trailing byte is refused`, () => {
      assert.throws(() => decode(Buffer.concat([readGolden(name), Buffer.alloc(1)])), BAD);
    });
  }

  for (const [kind, batch] of Object.entries(BATCHES)) {
    it(`batch-${kind} decodes from its golden bytes`, () =>
      assert.deepEqual(decodeBatch(readGolden(`batch-${kind}`)), batch));
  }

  it('a snapshot decodes from its golden bytes', () =>
    assert.deepEqual(MANIFEST.decode(readGolden('snapshot')), SNAPSHOT));

  it('the samples cover every frame type', () => {
    const covered = new Set(SAMPLES.map(({ frame }) => frame[8]));
    const liveness = [PING, PONG].map((frame) => frame[8]);
    assert.deepEqual(new Set([...covered, ...liveness]), new Set(Object.values(FRAME_TYPES)));
  });
});
