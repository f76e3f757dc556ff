/** Compares the JavaScript fallback that clients use without the native addon with the addon itself. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { addon } from '../../../src/base/addon/addon.ts';
import { plainCrc32c } from '../../../src/base/addon/portable.ts';
import { fc } from '../../harness/property.ts';

test('the JavaScript CRC32C gives the same checksums as the native one', () => {
  assert.equal(plainCrc32c(Buffer.from('123456789')), 0xe3069283);
  assert.throws(() => plainCrc32c(Buffer.alloc(4), 1, 5), RangeError);
  fc.assert(
    fc.property(fc.uint8Array({ minLength: 20, maxLength: 300 }), fc.nat(10), fc.nat(10), (bytes, start, cut) => {
      assert.equal(plainCrc32c(bytes, start, bytes.length - cut), addon().crc32c(bytes, start, bytes.length - cut));
    }),
  );
});
