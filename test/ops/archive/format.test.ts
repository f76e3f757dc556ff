/** Tests the archive's format against the files in test/golden/archive, and with damaged and forged objects. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { copyFileSync, mkdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { crc32c } from '../../../src/base/addon/addon.ts';
import { Archive, clustersIn } from '../../../src/ops/archive/archive.ts';
import { BLOCK_BYTES, contentSize, Envelope, HEAD_BYTES } from '../../../src/ops/archive/format/envelope.ts';
import { ArchiveKey } from '../../../src/ops/archive/format/key.ts';
import { dataBlobKey, segmentKey } from '../../../src/ops/archive/format/names.ts';
import { createKeyFile, readKeyFile } from '../../../src/ops/archive/key-file.ts';
import { openStore } from '../../../src/ops/archive/store/open.ts';
import { ROOT } from '../../harness/root.ts';
import { bitFlips, prefixes } from '../../wire/frames.ts';
import { allOf, BLOCKS, sourceOf } from '../operator/snapshot-sources.ts';
import { batchesOf, CLUSTER, KEY, temporaryArchive } from './archives.ts';
import { listingOf } from './listing.ts';

const HASH = 'ffeeddccbbaa99887766554433221100';
const BUNDLE = { meta: Buffer.from(HASH, 'hex'), bytes: Buffer.from('{"text":""}') };
const DATA_BLOBS = { through: 8, live: [7] };
const SEGMENT = { batches: batchesOf(1, 2), dataBlobs: [7] };
const CORRUPT = { code: 'CORRUPT' };

async function putSamples(archive: Archive): Promise<void> {
  const { snapshot, blocks } = sourceOf();
  await archive.putBundle(HASH, BUNDLE);
  await archive.putDataBlob(7, [Buffer.from('rec'), Buffer.from('ords')]);
  await archive.putSegment(SEGMENT);
  await archive.putSnapshot({ snapshot, dataBlobs: DATA_BLOBS }, blocks);
}

async function checkSamples(archive: Archive): Promise<void> {
  const { segments, snapshots, bundles, dataBlobs } = await listingOf(archive);
  assert.deepEqual([[...bundles], [...dataBlobs]], [[HASH], [[7, 7]]]);
  assert.deepEqual(segments, [{ firstIndex: 1, lastIndex: 2, firstMillis: 1000, lastMillis: 2000 }]);
  const { batches, dataBlobs: listed } = await archive.getSegment(segments[0]!);
  assert.deepEqual(
    Buffer.concat(batches.map(({ bytes }) => bytes)),
    Buffer.concat(SEGMENT.batches.map(({ bytes }) => bytes)),
  );
  const read = await archive.getSnapshot(snapshots[0]!);
  assert.deepEqual([listed, read.snapshot, read.dataBlobs], [[7], sourceOf().snapshot, DATA_BLOBS]);
  assert.deepEqual(await allOf(read), Buffer.concat(BLOCKS));
  assert.deepEqual(await archive.getBundle(HASH), BUNDLE);
  assert.deepEqual(await archive.getDataBlob(7), Buffer.from('records'));
}

for (const [kind, key] of [['plain', null] as const, ['sealed', KEY] as const]) {
  // A line for each object: its name, and its bytes as hex digits.
  const golden = readFileSync(join(ROOT, 'test', 'golden', 'archive', `${kind}-v1.txt`), 'ascii')
    .trim()
    .split('\n')
    .map((line) => ({ name: line.split(' ')[0]!, bytes: Buffer.from(line.split(' ')[1]!, 'hex') }));

  test(`${kind}: the golden archive can be read`, async () => {
    const made = temporaryArchive(key);
    for (const { name, bytes } of golden) {
      mkdirSync(dirname(made.pathOf(name)), { recursive: true });
      writeFileSync(made.pathOf(name), bytes);
    }
    await checkSamples(made.archive);
    assert.deepEqual(await clustersIn(openStore(made.folder)), [CLUSTER]);
  });

  test(`${kind}: a new archive has the bytes of the golden archive, except for its nonces`, async () => {
    const made = temporaryArchive(key);
    await putSamples(made.archive);
    const written = made.names().map((name, position) => {
      const envelope = new Envelope(`${CLUSTER}/${name}`, key);
      const bytes = readFileSync(made.pathOf(name));
      if (key === null) return { name, bytes };
      const nonce = golden[position]!.bytes.toString('hex', HEAD_BYTES, HEAD_BYTES + 8);
      assert.notEqual(bytes.toString('hex', HEAD_BYTES, HEAD_BYTES + 8), nonce);
      assert.doesNotMatch(bytes.toString('latin1'), /records|command|block|text/);
      return { name, bytes: envelope.wrap([envelope.unwrap(bytes)], nonce) };
    });
    assert.deepEqual(written, golden);
  });

  test(`${kind}: every bit flip, truncation and added byte is reported as damage, never as a wrong key`, () => {
    const envelope = new Envelope('name', key);
    const stored = envelope.wrap([Buffer.from('some content')]);
    const flips = [...bitFlips(stored)].map(({ bytes }) => bytes);
    for (const bytes of [...flips, ...prefixes(stored), Buffer.concat([stored], stored.length + 1)])
      assert.throws(() => envelope.unwrap(bytes), CORRUPT);
    assert.throws(() => new Envelope('other name', key).unwrap(stored), CORRUPT);
  });

  test(`${kind}: an envelope round-trips content of any size around the block boundaries`, () => {
    const envelope = new Envelope('name', key);
    for (const size of [0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, 2 * BLOCK_BYTES + 1]) {
      const content = randomBytes(size);
      const stored = envelope.wrap([content.subarray(0, 1), Buffer.alloc(0), content.subarray(1)]);
      assert.deepEqual([envelope.unwrap(stored), contentSize(stored.length, key !== null)], [content, size]);
    }
  });

  test(`${kind}: an envelope with dropped or reordered blocks is refused`, () => {
    const envelope = new Envelope('name', key);
    const stored = envelope.wrap([randomBytes(2 * BLOCK_BYTES)]);
    const step = envelope.locate(0, 1).length;
    const [first, second, last] = [0, 1, 2].map((block) =>
      stored.subarray(HEAD_BYTES + block * step).subarray(0, step),
    );
    for (const blocks of [
      [first, second],
      [first, last],
      [second, first, last],
    ])
      assert.throws(
        () => envelope.unwrap(Buffer.concat([stored.subarray(0, HEAD_BYTES), ...(blocks as Buffer[])])),
        CORRUPT,
      );
  });

  test(`${kind}: a range read of a data blob fails only if the range is missing or damaged`, async () => {
    const made = temporaryArchive(key);
    const { archive } = made;
    const dataBlob = randomBytes(3 * BLOCK_BYTES);
    await archive.putDataBlob(1, [dataBlob]);
    const edges = [0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, dataBlob.length];
    for (const start of edges)
      for (const end of edges.filter((one) => one >= start))
        assert.ok(dataBlob.subarray(start, end).equals(await archive.readDataBlob(1, start, end - start)));
    for (const offset of [dataBlob.length, 9 * BLOCK_BYTES, 2 ** 40])
      await assert.rejects(archive.readDataBlob(1, offset, 1), { ...CORRUPT, message: /ends before/ });
    await assert.rejects(archive.readDataBlob(2, 0, 1), { code: 'RANGE_GONE', message: /packs\/0+2 is missing/ });
    truncateSync(made.pathOf(dataBlobKey(1)), 2 * BLOCK_BYTES + 1000);
    await assert.rejects(archive.readDataBlob(1, 2 * BLOCK_BYTES, 1), { ...CORRUPT, message: /packs\/0+1 .* block 2/ });
    assert.deepEqual(await archive.readDataBlob(1, BLOCK_BYTES, 9), dataBlob.subarray(BLOCK_BYTES, BLOCK_BYTES + 9));
  });
}

test('every read fails with WRONG_KEY and the reason when the key is wrong, missing or not needed', async () => {
  const other = new ArchiveKey('f'.repeat(64));
  for (const [written, given, message] of [
    [KEY, other, `with the key ${KEY.id}, but the key ${other.id} was given`],
    [KEY, null, `with the key ${KEY.id}, but no key was given; .*archive.keyFile.* --archive-key`],
    [null, KEY, 'is not encrypted'],
  ] as const) {
    const made = temporaryArchive(written);
    await putSamples(made.archive);
    const archive = new Archive(openStore(made.folder), CLUSTER, given);
    const listing = await listingOf(archive);
    await made.archive.checkKey(listing);
    const reads = [archive.checkKey(listing), archive.getSegment(listing.segments[0]!), archive.readDataBlob(7, 0, 1)];
    await Promise.all(reads.map((read) => assert.rejects(read, { code: 'WRONG_KEY', message: new RegExp(message) })));
  }
});

test('an envelope that mixes the blocks of two encrypted writes is refused', () => {
  const envelope = new Envelope('name', KEY);
  const [one, other] = [0, 1].map(() => Buffer.from(envelope.wrap([randomBytes(BLOCK_BYTES + 1)]))) as [Buffer, Buffer];
  const { offset } = envelope.locate(BLOCK_BYTES, 1);
  assert.throws(() => envelope.unwrap(Buffer.concat([one.subarray(0, offset), other.subarray(offset)])), CORRUPT);
});

test('an envelope of a later format fails with UNSUPPORTED_FORMAT, not as damage', () => {
  const envelope = new Envelope('name', KEY);
  const one = Buffer.from(envelope.wrap([randomBytes(BLOCK_BYTES + 1)]));
  one.writeUInt32LE(2, 8);
  one.writeUInt32LE(crc32c(one, 0, 28), 28);
  assert.throws(() => envelope.unwrap(one), { code: 'UNSUPPORTED_FORMAT' });
});

test('a segment with a gap cannot be written', async () => {
  const { archive } = temporaryArchive();
  await assert.rejects(archive.putSegment({ batches: [...batchesOf(1, 1), ...batchesOf(3, 3)], dataBlobs: [] }));
});

test('a segment whose content does not match its name is refused as corrupt', async () => {
  const made = temporaryArchive();
  const { archive } = made;
  const name = await archive.putSegment(SEGMENT);
  const other = { ...name, lastIndex: 3 };
  copyFileSync(made.pathOf(segmentKey(name)), made.pathOf(segmentKey(other)));
  await assert.rejects(archive.getSegment(other), CORRUPT);
  // In an unencrypted archive, anybody can make a valid envelope, so the content must be checked too.
  const content = new Envelope(`${CLUSTER}/${segmentKey(name)}`, null).unwrap(
    readFileSync(made.pathOf(segmentKey(name))),
  );
  for (const forged of [content, Buffer.alloc(4), Buffer.alloc(100, 0xff)]) {
    writeFileSync(made.pathOf(segmentKey(other)), new Envelope(`${CLUSTER}/${segmentKey(other)}`, null).wrap([forged]));
    await assert.rejects(archive.getSegment(other), CORRUPT);
  }
});

test('a snapshot is listed only while the archive has all of its parts', async () => {
  const made = temporaryArchive(KEY);
  const { archive } = made;
  const blocks = Array.from({ length: 65 }, () => randomBytes(100));
  const source = sourceOf({}, blocks);
  const head = { snapshot: source.snapshot, dataBlobs: DATA_BLOBS };
  for (const wrong of [
    blocks.slice(1),
    [...blocks.slice(0, -1), blocks[0]!],
    blocks.toReversed(),
    [...blocks, ...blocks],
  ]) {
    await assert.rejects(archive.putSnapshot(head, sourceOf({}, wrong).blocks), { code: 'BAD_SNAPSHOT' });
    assert.deepEqual((await listingOf(archive)).snapshots, []);
  }
  const name = await archive.putSnapshot(head, source.blocks);
  assert.deepEqual([name.parts, (await listingOf(archive)).snapshots], [3, [name]]);
  const read = await archive.getSnapshot(name);
  assert.deepEqual(await allOf(read), Buffer.concat(blocks));
  rmSync(made.pathOf(made.names().filter((key) => key.startsWith('parts/'))[1]!));
  const { snapshots, incompleteSnapshots } = await listingOf(archive);
  assert.deepEqual([snapshots, incompleteSnapshots], [[], [name]]);
  await assert.rejects(allOf(read), { code: 'RANGE_GONE', message: /parts\/.*01 is missing/ });
});

test('a key file', async (context) => {
  const made = temporaryArchive();
  const path = join(made.folder, 'key');
  const { id } = await createKeyFile(path);
  await context.test('is never overwritten', () => assert.rejects(createKeyFile(path), { code: 'NOT_EMPTY' }));
  await context.test('yields the same key again, and only to its owner', async () => {
    assert.deepEqual([(await readKeyFile(path)).id, statSync(path).mode & 0o777], [id, 0o600]);
  });
  await context.test('is refused if it is malformed, missing or endless', async () => {
    writeFileSync(path, 'a password');
    for (const wrong of [path, `${path}.missing`, '/dev/zero'])
      await assert.rejects(readKeyFile(wrong), { code: 'BAD_OPTION' });
  });
});

test('an archive notices a store that keeps its objects, but does not list them', async (context) => {
  const { folder, archive } = temporaryArchive();
  await archive.putSegment(SEGMENT);
  assert.equal(await archive.whyNotFound(), null);
  const store = openStore(folder);
  const unlisted = new Archive(store, CLUSTER);
  context.mock.method(store, 'list', async function* () {});
  assert.match((await unlisted.whyNotFound()) ?? '', /shows none of the archived objects/);
  context.mock.method(store, 'folders', async () => []);
  assert.match((await unlisted.whyNotFound()) ?? '', /does not show the folder of this cluster/);
});
