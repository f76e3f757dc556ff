/** What is needed before the native binary is found, or in its place. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { addon, plainCrc32c } from '../../../src/base/addon/addon.ts';
import { cLibraryIn } from '../../../src/base/addon/binary.ts';

test('the checksum in JavaScript is that of the binary', () => {
  assert.equal(plainCrc32c(Buffer.from('123456789')), 0xe3069283);
  assert.throws(() => plainCrc32c(Buffer.alloc(4), 1, 5), RangeError);
  fc.assert(
    fc.property(fc.uint8Array({ minLength: 20, maxLength: 300 }), fc.nat(10), fc.nat(10), (bytes, start, cut) => {
      assert.equal(plainCrc32c(bytes, start, bytes.length - cut), addon().crc32c(bytes, start, bytes.length - cut));
    }),
  );
});

test('musl is recognised under the name that each distribution gives it', () => {
  const mapping = (path: string): string => `7f0a1c000000-7f0a1c028000 r--p 00000000 fe:00 1311 ${path}\n`;
  for (const path of ['/lib/ld-musl-x86_64.so.1', '/usr/lib/x86_64-linux-musl/libc.so', '/usr/lib/libc.so'])
    assert.equal(cLibraryIn(mapping(path)), 'musl', path);
  for (const path of ['/usr/lib/x86_64-linux-gnu/libc.so.6', '/lib64/libc-2.31.so', '/lib64/libc.so.6 (deleted)'])
    assert.equal(cLibraryIn(mapping(path)), 'glibc', path);
});
