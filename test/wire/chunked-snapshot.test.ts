/** Tests how a snapshot is put together from its index and its chunks, and the format of the index. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chooseChunks } from '../../src/net/rpc/chunk-writer.ts';
import { type ChunkSource, joinChunks, type ReadRange } from '../../src/wire/chunked-snapshot.ts';
import { BLOCK_BYTES, encodeBlocks, encodedSizeOf } from '../../src/wire/snapshot-format.ts';
import { entriesOf, hashOfPiece, packHashes, unpackHashes } from '../../src/wire/snapshot-index.ts';
import { fc } from '../harness/property.ts';
import { collect } from '../storage/objects.ts';
import { bitFlips, prefixes } from './frames.ts';
import { readGolden } from './golden-files.ts';
import { type Chunked, changed, chunkedOf, contentOf, pageOf } from './pieces.ts';
import { CHUNKED_SAMPLE, SNAPSHOT } from './samples.ts';

const readerOf =
  ({ contents }: Chunked): ReadRange =>
  async ({ digest }, offset, length) =>
    contents.get(digest)!.subarray(offset, offset + length);

async function read(chunked: Chunked, source: Partial<ChunkSource> = {}): Promise<Buffer> {
  const whole = { read: readerOf(chunked), copies: [], rangeBytes: 512 * 1024, ...source };
  return Buffer.concat(await collect(joinChunks(chunked.snapshot, chunked.index, whole)));
}

test('any pieces in any arrangement of chunks read like a snapshot in one blob', async () => {
  const piece = fc.record({ bytes: fc.uint8Array({ minLength: 1, maxLength: 40 }), chunk: fc.nat(4), rank: fc.nat() });
  const property = fc.asyncProperty(
    fc.array(piece, { minLength: 1, maxLength: 30 }),
    fc.array(fc.nat(), { maxLength: 60 }),
    fc.integer({ min: 1, max: 300 }),
    async (pool, picks, rangeBytes) => {
      const pieces = picks.map((pick) => pool[pick % pool.length]!.bytes);
      const ranked = pool.toSorted((one, other) => one.rank - other.rank);
      // The pieces of "chunk" 4 lie in the index.
      const packed = [0, 1, 2, 3].map((number) => ranked.filter(({ chunk }) => chunk === number).map((it) => it.bytes));
      assert.deepEqual(await read(chunkedOf(SNAPSHOT, pieces, packed), { rangeBytes }), contentOf(pieces));
    },
  );
  await fc.assert(property, { numRuns: 200 });
});

test('pieces that alternate between chunks are read in few requests, several at once', async () => {
  const old = Array.from({ length: 64 }, (_, number) => pageOf(number));
  const pieces = changed(old, 1, (number) => number % 2 === 0);
  const chunked = chunkedOf(SNAPSHOT, pieces, [old, pieces.filter((piece) => !old.includes(piece))]);
  const requests = { all: 0, running: 0, most: 0 };
  const counted: ReadRange = async (...range) => {
    requests.all++;
    requests.most = Math.max(requests.most, ++requests.running);
    return await readerOf(chunked)(...range).finally(() => requests.running--);
  };
  assert.ok((await read(chunked, { read: counted })).equals(contentOf(pieces)));
  assert.equal(requests.all, 8 + 4);
  assert.ok(requests.most > 1 && requests.most < requests.all);
});

test('a piece that does not match its hash is taken from another copy, or else fails the read', async () => {
  const pieces = [pageOf(1), Buffer.alloc(1_500_000, 'large')];
  const chunked = chunkedOf(SNAPSHOT, pieces, [pieces]);
  for (const wrongAt of [10, 1_400_000]) {
    const forged: ReadRange = async (chunk, offset, length) =>
      Buffer.from(chunked.contents.get(chunk.digest)!)
        .fill(0, wrongAt, wrongAt + 1)
        .subarray(offset, offset + length);
    await assert.rejects(read(chunked, { read: forged, copies: [forged] }), { code: 'CORRUPT' });
    assert.ok((await read(chunked, { read: forged, copies: [forged, readerOf(chunked)] })).equals(contentOf(pieces)));
  }
});

test('the golden index can be read', () => {
  const entries = [...entriesOf(readGolden('snapshot-index'), CHUNKED_SAMPLE.snapshot.chunked!.chunks)];
  assert.deepEqual(entries, [
    { hash: hashOfPiece(Buffer.from('new')), chunk: 1, offset: 0, length: 3 },
    Buffer.from('inline'),
    { hash: hashOfPiece(Buffer.from('old')), chunk: 0, offset: 4, length: 3 },
  ]);
});

test('N02: an index that is cut off, or has a wrong bit outside its own pieces, is refused', async () => {
  const { index } = CHUNKED_SAMPLE;
  const inline = Buffer.from(index).indexOf('inline');
  const flipped = [...bitFlips(index)].filter(({ bit }) => bit < 8 * inline || bit >= 8 * (inline + 'inline'.length));
  for (const wrong of [...prefixes(index), ...flipped.map(({ bytes }) => bytes)])
    await assert.rejects(read({ ...CHUNKED_SAMPLE, index: wrong }), { code: /^(BAD_SNAPSHOT|CORRUPT)$/ });
});

test('the size in a manifest is that of the encoded pieces, also at the end of a block', () => {
  for (let length = BLOCK_BYTES - 20; length < BLOCK_BYTES; length++) {
    const blocks = [...encodeBlocks([Buffer.alloc(length)])];
    assert.deepEqual(encodedSizeOf(1, length), { blocks: blocks.length, bytes: Buffer.concat(blocks).length });
  }
});

test('hashes survive packing', () => {
  const hashes = ['a', 'b', 'c'].map((text) => hashOfPiece(Buffer.from(text)));
  assert.deepEqual(unpackHashes(structuredClone(packHashes(hashes))), new Set(hashes));
});

test('a chunk is reused only if half of it is live, and one and the same quorum has all reused chunks', () => {
  const choose = (liveBytes: readonly number[], ...held: readonly string[]): number[] => {
    const chunks = liveBytes.map(() => ({ bytes: 100 }));
    const flags = held.map((text) => [...text].map((sign) => sign === '+'));
    return [...chooseChunks(chunks, liveBytes, flags, 2)].sort();
  };
  assert.deepEqual(choose([100, 50, 49], '+++', '+++', '+++'), [0, 1]);
  assert.deepEqual(choose([100, 100, 100], '---', '+++', '+++'), [0, 1, 2]);
  assert.deepEqual(choose([100, 90, 80], '-++', '+-+', '++-'), [0]);
  assert.deepEqual(choose([100, 100, 100], '+++', '+-+', '+-+'), [0, 2]);
  assert.deepEqual(choose([100, 100, 100], '+++'), []);
  const many = choose([60, ...Array(512).fill(100)], '+'.repeat(513), '+'.repeat(513));
  assert.deepEqual([many.length, many.includes(0)], [512, false]);
});
