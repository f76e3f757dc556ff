/** Tests data blobs that consist of the bodies of batches, which begin and end at any byte. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { BlobFiles, blobFileName } from '../../src/storage/blobs/blob-files.ts';
import { victimsOfOneShard } from '../../src/storage/blobs/segment-victims.ts';
import { contentOf } from '../../src/wire/batch/batch.ts';
import { headBytesOf } from '../../src/wire/batch/body.ts';
import { fc } from '../harness/property.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { batchWithBody } from '../wire/samples.ts';

const CLUSTER = 'c1'.repeat(16);
const ID = 60;
/** The lengths of the bodies in each of two segments. */
const SEGMENTS = [
  [100, 5000, 13],
  [4096, 9000],
];

/** Writes the segments as the journal would, and registers their bodies. Returns the content of the data blob. */
async function logged() {
  const directory = temporaryDirectory();
  const open = () => BlobFiles.open(directory, CLUSTER);
  const files = await open();
  let content = Buffer.alloc(0);
  let index = ID;
  for (const [segment, lengths] of SEGMENTS.entries()) {
    let bytes = Buffer.alloc(512);
    await files.kept.hold(segment);
    for (const length of lengths) {
      const at = { term: 1, firstIndex: index, timestampMillis: 1 };
      const batch = batchWithBody(at, ID, content.length, Buffer.alloc(length, `${index};`));
      files.addRange({ ...batch.place!, index: index++, segment, position: bytes.length + headBytesOf(batch.bytes) });
      content = Buffer.concat([content, contentOf(batch).subarray(0, length)]);
      bytes = Buffer.concat([bytes, batch.bytes]);
    }
    writeFileSync(files.kept.pathsOf(segment)[0], bytes);
  }
  await files.kept.save();
  return { files, open, content };
}

async function read(files: BlobFiles, offset: number, length: number): Promise<Buffer> {
  const memory = Buffer.alloc(length);
  await files.readExactly([{ dataBlob: ID, offset, length }], memory);
  return memory;
}

test('any range is read rightly from the segments, from the own file, and from both', async () => {
  for (const ownBytes of [0, 5113, 18_209]) {
    const { files, open, content } = await logged();
    if (ownBytes > 0) await files.store(ID, files.pieces(ID, ownBytes), ownBytes);
    const again = await open();
    assert.deepEqual([again.find(ID)?.bytes, again.find(ID)?.isWhole], [content.length, true]);
    const ends = fc.tuple(fc.nat(content.length - 1), fc.integer({ min: 1, max: content.length }));
    await fc.assert(
      fc.asyncProperty(ends, async ([offset, length]) => {
        const expected = content.subarray(offset, offset + length);
        assert.deepEqual(await read(again, offset, expected.length), expected);
      }),
      { numRuns: 60 },
    );
    await assert.rejects(read(again, content.length - 1, 2), { code: 'CORRUPT' });
    assert.equal(again.find(ID)?.isDamaged, false, 'a copy that is merely short is not damaged');
  }
});

test('a flipped bit fails only the reads of its own part of 4 KiB', async () => {
  const { files, content } = await logged();
  const [path] = files.kept.pathsOf(1);
  const bytes = readFileSync(path);
  bytes[bytes.length - 100]! ^= 1;
  writeFileSync(path, bytes);
  const lastPart = content.length - (9000 % 4096);
  assert.deepEqual(await read(files, 0, lastPart), content.subarray(0, lastPart));
  await assert.rejects(read(files, lastPart, 1), { code: 'CORRUPT' });
  assert.equal(files.find(ID)?.isDamaged, true);
});

test('the index of a segment with bodies, and a blob that ends inside a block, match their golden files', async () => {
  const { files } = await logged();
  const index = readFileSync(files.folder.pathOf('0000000000000000.index'));
  await files.store(ID, files.pieces(ID, 100), 100);
  const found = { 'index-with-bodies': index, 'blob-with-length': readFileSync(files.folder.pathOf(blobFileName(ID))) };
  for (const [name, bytes] of Object.entries(found)) {
    const golden = readFileSync(join(ROOT, 'test', 'golden', 'disk', `${name}-v1.hex`), 'ascii');
    assert.equal(bytes.toString('hex'), golden.replaceAll(/\s/g, ''));
  }
});

test('the oldest segment is not compacted while it drains, unless the disk is nearly full', () => {
  const use = (segment: number, isDraining: boolean) => ({
    segment,
    keptBytes: 100,
    liveBytes: 10,
    runs: 1,
    isDraining,
  });
  assert.deepEqual(victimsOfOneShard([use(1, true), use(2, true)], false), [2]);
  assert.deepEqual(victimsOfOneShard([use(1, true)], false), []);
  assert.deepEqual(victimsOfOneShard([use(1, false)], false), [1]);
  assert.deepEqual(victimsOfOneShard([use(1, true)], true), [1]);
});
