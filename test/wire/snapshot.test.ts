/** The manifest of a snapshot: what is written comes back, and what cannot be true is refused. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { MANIFEST, SNAPSHOT_BLOCK_BYTES } from '../../src/wire/snapshot.ts';
import { snapshot } from './arbitraries.ts';
import { bitFlips, prefixes } from './frames.ts';
import { SNAPSHOT } from './samples.ts';

const BAD_FRAME = { code: 'BAD_FRAME' };

describe('manifest of a snapshot', () => {
  it('comes back as it was written', () => {
    fc.assert(fc.property(snapshot, (written) => assert.deepEqual(MANIFEST.decode(MANIFEST.encode(written)), written)));
  });

  it('N02: cut at any byte, or followed by anything, is refused', () => {
    const whole = MANIFEST.encode(SNAPSHOT);
    for (const prefix of prefixes(whole)) assert.throws(() => MANIFEST.decode(prefix), BAD_FRAME);
    assert.throws(() => MANIFEST.decode(Buffer.concat([whole, Buffer.alloc(1)])), BAD_FRAME);
  });

  it('N03: with any one bit wrong is read as something else, or refused, typed', () => {
    for (const { bytes, bit } of bitFlips(MANIFEST.encode(SNAPSHOT))) {
      try {
        assert.notDeepEqual(MANIFEST.decode(bytes), SNAPSHOT, `bit ${bit} went unnoticed`);
      } catch (error) {
        assert.ok(isScriptoriumError(error), String(error));
      }
    }
  });

  it('N20: that cannot be true is refused', () => {
    const { configuration, blocks } = SNAPSHOT;
    const impossible = [
      { id: { index: 0, term: 0 } },
      { configuration: { ...configuration, id: { index: SNAPSHOT.id.index + 1, term: 7 } } },
      { bytes: blocks * SNAPSHOT_BLOCK_BYTES + 1 },
    ];
    for (const wrong of impossible) {
      assert.throws(() => MANIFEST.decode(MANIFEST.encode({ ...SNAPSHOT, ...wrong })), BAD_FRAME);
    }
  });
});
