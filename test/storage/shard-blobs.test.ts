/** Tests the blobs of several shards on one real disk: their folders, and the kept segments that they share. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ScriptoriumError } from '../../src/base/errors.ts';
import { verifyBlobs } from '../../src/ops/operator/offline/offline-data-blobs.ts';
import { BlobDisk, BlobFiles, blobFileName } from '../../src/storage/blobs/blob-files.ts';
import { victimsOfShards } from '../../src/storage/blobs/segment-victims.ts';
import { BLOB_BLOCK_BYTES, piecesOf } from '../../src/wire/blob.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

const CLUSTER = 'c1'.repeat(16);
const OWNER = { clusterId: CLUSTER, scribeId: 'a' };
const SEGMENT = 5;
const INDEX_FILE = '0000000000000005.index';

const open = (disk: BlobDisk, shard: number) => BlobFiles.openOn(disk.forShard(shard));

/** One block of data blob 60, at the start of a segment. */
const blockIn = (segment: number, block: number) => ({
  dataBlob: 60,
  offset: block * BLOB_BLOCK_BYTES,
  length: BLOB_BLOCK_BYTES,
  index: 60 + block,
  segment,
  position: 0,
});

/** Registers one block of data blob 60 in the segment. */
async function addRun(files: BlobFiles): Promise<void> {
  await files.kept.hold(SEGMENT);
  files.addRange(blockIn(SEGMENT, 0));
}

/** Makes a disk on which shards 0 and 3 each have one block in a kept segment of `blocks` blocks. */
async function sharedSegment(blocks = 2) {
  const directory = temporaryDirectory();
  const restart = () => new BlobDisk(directory, CLUSTER);
  const disk = restart();
  const shards = [await open(disk, 0), await open(disk, 3)] as const;
  for (const files of shards) await addRun(files).then(() => files.kept.save());
  const [, path] = disk.kept.pathsOf(SEGMENT);
  writeFileSync(path, Buffer.alloc(blocks * BLOB_BLOCK_BYTES));
  return { directory, disk, shards, restart, isKept: () => existsSync(path) };
}

async function deleteAndSweep(files: BlobFiles): Promise<void> {
  await files.remove(60);
  files.kept.forgetUnknown();
  await files.kept.sweep();
}

test('shards keep blobs with the same id apart, and verification reads all shards', async () => {
  const directory = temporaryDirectory();
  const disk = new BlobDisk(directory, CLUSTER);
  for (const shard of [12, 0]) await (await open(disk, shard)).store(7, piecesOf(Buffer.from(`shard ${shard}`)));
  assert.deepEqual(readdirSync(join(directory, 'blobs')).sort(), [blobFileName(7), '12']);
  assert.deepEqual(await disk.shards(), [0, 12]);
  writeFileSync(join(directory, 'blobs', '12', blobFileName(7)), 'rot');
  assert.deepEqual(await verifyBlobs(directory, OWNER), { held: 2, damaged: ['12/7'], archived: 0 });
});

test('verification reports the missing snapshot of a shard whose whole folder is gone', async () => {
  const { damaged } = await verifyBlobs(temporaryDirectory(), OWNER, new Map([[3, 50]]));
  assert.deepEqual(damaged, ['3/snapshot-at-50']);
});

test('verification reports an unreadable index file', async () => {
  const { directory, shards } = await sharedSegment();
  await shards[0].retain({ index: 60, through: 60, live: [60], open: [] });
  writeFileSync(shards[0].folder.pathOf(INDEX_FILE), 'rot');
  const { damaged } = await verifyBlobs(directory, OWNER);
  assert.ok(damaged.includes(INDEX_FILE), `${damaged}`);
});

test('verification reports a metadata file in which only one of the two copies is damaged', async () => {
  const { directory, shards } = await sharedSegment();
  await shards[0].retain({ index: 60, through: 60, live: [], open: [] });
  const path = shards[0].folder.pathOf('CATALOG');
  const before = (await verifyBlobs(directory, OWNER)).damaged;
  writeFileSync(path, readFileSync(path).fill(0, 20, 30));
  assert.deepEqual(
    (await verifyBlobs(directory, OWNER)).damaged.filter((name) => !before.includes(name)),
    ['CATALOG'],
  );
});

test('verification finds damage behind a gap in a data blob', async () => {
  const directory = temporaryDirectory();
  const disk = new BlobDisk(directory, CLUSTER);
  const files = await open(disk, 0);
  await files.kept.hold(SEGMENT);
  files.addRange(blockIn(SEGMENT, 3));
  await files.kept.save();
  writeFileSync(disk.kept.pathsOf(SEGMENT)[1], Buffer.alloc(2 * BLOB_BLOCK_BYTES, 'rot'));
  assert.deepEqual((await verifyBlobs(directory, OWNER)).damaged, [60]);
});

for (const moment of ['before', 'after'])
  test(`a crash just ${moment} a segment is deleted leaves no false damage and no garbage`, async (context) => {
    const { directory, disk, shards, restart, isKept } = await sharedSegment();
    await deleteAndSweep(shards[1]);
    const release = disk.kept.release.bind(disk.kept);
    context.mock.method(disk.kept, 'release', async (segment: number) => {
      if (moment === 'after') await release(segment);
      throw new Error('crash');
    });
    // No catalog calls the data blob dead, as when it has moved to the archive.
    await assert.rejects(deleteAndSweep(shards[0]), /crash/);
    assert.deepEqual((await verifyBlobs(directory, OWNER)).damaged, []);
    const { kept, folder } = await open(restart(), 0);
    await kept.sweep();
    assert.deepEqual([isKept(), existsSync(folder.pathOf(INDEX_FILE))], [false, false]);
  });

for (const [method, code] of [
  ['newFile', 'NO_SPACE'],
  ['sizeOf', 'IO_ERROR'],
] as const)
  test(`a segment is deleted and the reserve stays, if emptying the index file fails with ${code}`, async (context) => {
    const { shards, isKept } = await sharedSegment();
    for (const files of shards) {
      await files.folder.reserve(BLOB_BLOCK_BYTES);
      context.mock.method(files.folder, method, () => Promise.reject(new ScriptoriumError(code, 'the disk fails')));
      await deleteAndSweep(files);
      assert.equal(files.folder.reservedBytes, BLOB_BLOCK_BYTES);
    }
    assert.ok(!isKept());
  });

test('verification does not take a data blob for damaged if its segments are deleted meanwhile', async (context) => {
  const directory = temporaryDirectory();
  const disk = new BlobDisk(directory, CLUSTER);
  const files = await open(disk, 0);
  const segments = [1, 2];
  for (const segment of segments) {
    await files.kept.hold(segment);
    files.addRange(blockIn(segment, segment - 1));
  }
  await files.kept.save();
  // The blob has moved to the archive. Each time that it is about to be read, one more of its segments is deleted.
  const { verifyHeldBlocks } = BlobFiles.prototype;
  context.mock.method(BlobFiles.prototype, 'verifyHeldBlocks', function (this: BlobFiles, id: number) {
    const segment = segments.shift()!;
    rmSync(files.folder.pathOf(`${String(segment).padStart(16, '0')}.index`));
    rmSync(disk.kept.pathsOf(segment)[1]);
    return verifyHeldBlocks.call(this, id);
  });
  assert.deepEqual((await verifyBlobs(directory, OWNER)).damaged, []);
  assert.deepEqual(segments, []);
});

test('a kept segment stays until no shard has a live value in it', async () => {
  const { shards, isKept } = await sharedSegment();
  await deleteAndSweep(shards[0]);
  assert.ok(isKept());
  await deleteAndSweep(shards[1]);
  assert.ok(!isKept());
});

test('a kept segment stays for a shard that has not opened yet', async () => {
  const { restart, isKept } = await sharedSegment();
  const disk = restart();
  await deleteAndSweep(await open(disk, 0));
  assert.ok(isKept());
  await deleteAndSweep(await open(disk, 3));
  assert.ok(!isKept());
});

test('a kept segment stays for a shard whose folder cannot be read', async () => {
  const { directory, restart, isKept } = await sharedSegment();
  rmSync(join(directory, 'blobs', '3'), { recursive: true });
  writeFileSync(join(directory, 'blobs', '3'), '');
  const disk = restart();
  await assert.rejects(open(disk, 3));
  await deleteAndSweep(await open(disk, 0));
  assert.ok(isKept());
});

test("a kept segment stays while another shard's index of it is damaged", async () => {
  const { directory, restart, isKept } = await sharedSegment();
  writeFileSync(join(directory, 'blobs', '3', INDEX_FILE), 'rot');
  const disk = restart();
  const { kept } = await open(disk, 3);
  await kept.sweep();
  await deleteAndSweep(await open(disk, 0));
  assert.ok(isKept());
  kept.forgetUnknown();
  await kept.sweep();
  assert.ok(!isKept());
});

test("one shard's sweep does not end the hold that another shard takes at the same time", async () => {
  for (const turns of [0, 1, 2, 4, 8]) {
    const disk = new BlobDisk(temporaryDirectory(), CLUSTER);
    const leaving = await open(disk, 1);
    const coming = await open(disk, 2);
    await addRun(leaving);
    await leaving.kept.sweep();
    await leaving.remove(60);
    const sweeping = leaving.kept.sweep();
    for (let turn = 0; turn < turns; turn++) await Promise.resolve();
    await coming.kept.hold(SEGMENT);
    await sweeping;
    await leaving.kept.sweep();
    assert.ok(existsSync(disk.kept.pathsOf(SEGMENT)[1]));
  }
});

test('removing a shard deletes its folder, and the segments that only this shard needs', async () => {
  const shared = await sharedSegment();
  await shared.disk.removeShard(3);
  assert.deepEqual([shared.isKept(), await shared.disk.shards()], [true, [0]]);
  await assert.rejects(shared.shards[1].store(1, piecesOf(Buffer.from('late'))), { code: 'CLOSED' });
  const alone = await sharedSegment();
  await deleteAndSweep(alone.shards[0]);
  await alone.restart().removeShard(3);
  assert.ok(!alone.isKept());
});

test('all shards compact a shared segment, and none does while another has not opened', async () => {
  const { shards, restart } = await sharedSegment(20);
  for (const { kept } of shards) await kept.sweep();
  for (const { kept } of shards) assert.deepEqual(kept.victims(), [[60]]);
  const { kept } = await open(restart(), 0);
  await kept.sweep();
  assert.deepEqual(kept.victims(), []);
});

test('a half live shared segment is compacted only as far as the disk needs its space', () => {
  const uses = [50, 15, 40, 95].map((liveBytes, segment) => ({ segment, keptBytes: 100, liveBytes, runs: 1 }));
  const victims = [10_000, 200, 0].map((spareBytes) => victimsOfShards(uses, spareBytes));
  assert.deepEqual(victims, [[1], [1, 2], [1, 2, 0]]);
});
