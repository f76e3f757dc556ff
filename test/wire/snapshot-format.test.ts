/** Tests the encoding of a snapshot's pieces into checksummed blocks, mostly with generated sizes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { BLOCK_BYTES, encodeBlocks, PieceReader } from '../../src/wire/snapshot-format.ts';
import { fc } from '../harness/property.ts';

const sizes = fc.array(
  fc.oneof(
    { weight: 5, arbitrary: fc.nat(20) },
    fc.integer({ min: BLOCK_BYTES - 20, max: BLOCK_BYTES + 5 }),
    fc.nat(3 * BLOCK_BYTES),
  ),
  { maxLength: 12 },
);
const piecesOf = (lengths: readonly number[]) => lengths.map((length, at) => new Uint8Array(length).fill(at + 1));

function decode(blocks: Iterable<Uint8Array>): Uint8Array[] {
  const reader = new PieceReader(blocks);
  const pieces = [...reader.rest()];
  reader.end();
  return pieces;
}

test('pieces survive encoding and decoding, and every block but the last is full', () => {
  fc.assert(
    fc.property(sizes, (lengths) => {
      const pieces = piecesOf(lengths);
      const blocks = [...encodeBlocks(pieces)];
      for (const block of blocks.slice(0, -1)) assert.equal(block.length, BLOCK_BYTES);
      assert.ok((blocks.at(-1)?.length ?? 0) <= BLOCK_BYTES);
      const decoded = decode(blocks);
      assert.deepEqual(
        decoded.map(({ length }) => length),
        lengths,
      );
      assert.ok(Buffer.concat(decoded).equals(Buffer.concat(pieces)));
    }),
  );
});

test("a state machine may reuse a piece's memory once the encoder asks for the next piece", () => {
  const shared = new Uint8Array(3);
  const blocks = encodeBlocks(
    (function* () {
      for (const value of [1, 2]) yield shared.fill(value);
    })(),
  );
  assert.deepEqual(decode([...blocks]), [new Uint8Array(3).fill(1), new Uint8Array(3).fill(2)]);
});

test('the reader refuses blocks that are damaged, missing, repeated or out of order', () => {
  fc.assert(
    fc.property(fc.nat(), fc.integer({ min: 1, max: 255 }), (at, change) => {
      const blocks = [...encodeBlocks(piecesOf([5, 2 * BLOCK_BYTES, 0, 7]))] as [Uint8Array, Uint8Array, Uint8Array];
      const [first, second, third] = blocks;
      for (const some of [[], [first], [first, second], [second, third], [first, third], [first, third, second]])
        assert.throws(() => decode(some), /damaged/);
      for (const more of [first, third, new Uint8Array(0)]) assert.throws(() => decode([...blocks, more]), /damaged/);
      const changed = blocks[at % 3] as Uint8Array;
      changed[at % changed.length]! ^= change;
      assert.throws(() => decode(blocks), /damaged/);
    }),
    { numRuns: 30 },
  );
});

test('the reader refuses a malformed block even if its checksum is right', () => {
  const block = (...bytes: number[]): Uint8Array => {
    const sealed = Buffer.from([...bytes, 0, 0, 0, 0]);
    sealed.writeUInt32LE(crc32(Buffer.from(bytes)), bytes.length);
    return sealed;
  };
  assert.throws(() => decode([block(3)]), /format 3/);
  assert.throws(() => decode([block(2, 1, 0, 0, 0x40)]), /too long/);
  assert.throws(() => decode([block(2, 0, 0, 0, 0x40)]), /too early/);
  assert.throws(() => decode([block(2, 255, 255, 255, 255, 0)]), /bytes follow/);
  assert.deepEqual(decode([block(2, 255, 255, 255, 255)]), []);
});

test('the reader fails at its end if a piece was not read', () => {
  const reader = new PieceReader(encodeBlocks(piecesOf([1, 2])));
  assert.equal(reader.next()?.length, 1);
  assert.throws(() => reader.end(), /not read/);
});

test('the encoder refuses a piece that is not a Uint8Array', () => {
  assert.throws(() => [...encodeBlocks(['text'] as unknown as Uint8Array[])], /not a Uint8Array/);
});
