/** Tests that the values of a load compress only as much as was asked for, and that any reader can check them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { brotliCompressSync, constants } from 'node:zlib';
import { sequenceOf, Values } from '../../../src/tools/load/values.ts';

test('a compressor that sees all values saves only the chosen percentage, and the sequence numbers', () => {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 4, [constants.BROTLI_PARAM_LGWIN]: 24 };
  for (const blockSize of [256, 16_384, 65_536])
    for (const compressibility of [0, 50, 100]) {
      const values = new Values({ seed: 1, blockSize, compressibility });
      const all = Buffer.concat(Array.from({ length: 2 ** 21 / blockSize }, (_, sequence) => values.make(sequence)));
      const saved = 100 * (1 - brotliCompressSync(all, { params }).length / all.length);
      assert.ok(Math.abs(saved - compressibility) < 2 + 1600 / blockSize, `${blockSize} B: ${saved} % saved`);
    }
});

test('a reader accepts a value only with the right bytes, length, sequence number and seed', () => {
  const options = { seed: 7, blockSize: 601, compressibility: 30 };
  const reader = new Values(options);
  for (const sequence of [0, 100_000_000, 2 ** 32, 2 ** 52]) {
    const value = new Values(options).make(sequence);
    assert.ok(reader.check(sequence, value));
    assert.ok(!reader.check(sequence + 1, value));
    assert.ok(!reader.check(sequence, value.subarray(0, -1)));
    assert.ok(!new Values({ ...options, seed: 8 }).check(sequence, value));
    for (const [at, byte] of value.entries()) {
      const damaged = value.with(at, byte ^ 1);
      assert.ok(!reader.check(sequenceOf(damaged, damaged.length), damaged), `byte ${at}`);
    }
  }
});
