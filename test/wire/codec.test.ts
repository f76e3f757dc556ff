/** Tests which bytes a format declared with `codec.ts` refuses. The golden files cover the bytes that it writes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as codec from '../../src/wire/codec.ts';

const { bytes, choice, list, repeated, struct, tagged, u8, u32, union } = codec;

const CASES: Record<string, { format: codec.Codec<unknown>; good: number[]; bad: number[] }> = {
  'a list beyond its bound': { format: list(u8, u8, 2), good: [2, 7, 7], bad: [3, 7, 7, 7] },
  'items beyond their bound': { format: repeated(u8, 2), good: [7, 7], bad: [7, 7, 7] },
  'bytes beyond their bound': { format: bytes(u8, 2), good: [2, 7, 7], bad: [3, 7, 7, 7] },
  'a count without its items': { format: list(u32, u8), good: [1, 0, 0, 0, 7], bad: [255, 255, 255, 255, 7] },
  'items that take no bytes': { format: list(u8, struct({})), good: [0], bad: [255] },
  'an unknown choice': { format: choice(['a', 'b']), good: [1], bad: [2] },
  'an unknown kind': { format: union(u8, { 1: struct({}) }), good: [1], bad: [2] },
  'another version': { format: tagged(1, u8), good: [1, 7], bad: [2, 7] },
  'bytes that are left over': { format: u8, good: [7], bad: [7, 7] },
};

for (const [name, { format, good, bad }] of Object.entries(CASES))
  test(`N05: a declared format refuses ${name}`, () => {
    assert.deepEqual([...format.encode(format.decode(Uint8Array.from(good)))], good);
    assert.throws(() => format.decode(Uint8Array.from(bad)), { code: 'BAD_FRAME' });
  });
