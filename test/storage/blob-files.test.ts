/** Tests blob files on a real disk: their format, how damage is detected, and data blobs that lie in kept segments. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import {
  constants,
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { type FileHandle, open as openFile } from 'node:fs/promises';
import { constants as system } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { addon } from '../../src/base/addon/addon.ts';
import { BlobFiles, blobFileName } from '../../src/storage/blobs/blob-files.ts';
import { NewFile } from '../../src/storage/blobs/new-file.ts';
import { ObjectStore } from '../../src/storage/blobs/object-store.ts';
import { BLOB_BLOCK_BYTES, blocksIn, encodePieces, pieceIn, piecesOf, toggleSaltOfParts } from '../../src/wire/blob.ts';
import { DATA_BLOB_CATALOG, NO_CATALOG } from '../../src/wire/data-blob.ts';
import { descriptorOf } from '../../src/wire/objects.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { bitFlips, prefixes } from '../wire/frames.ts';
import { snapshotOf } from './objects.ts';

const CLUSTER = 'c1'.repeat(16);
const ID = 41;
const CATALOG = { index: 90, through: 77, live: [41, 80], open: [60] };
const RECORDS = Buffer.from('records');

const golden = (name: string): Buffer =>
  Buffer.from(readFileSync(join(ROOT, 'test', 'golden', 'disk', name), 'ascii').replaceAll(/\s/g, ''), 'hex');
const read = async (files: BlobFiles, id: number, block: number, blocks: number) =>
  pieceIn(await files.read([{ id, block, blocks }])).data;

async function stored() {
  const scratch = temporaryDirectory();
  const open = (clusterId = CLUSTER) => BlobFiles.open(scratch, clusterId);
  const files = await open();
  await files.store(ID, piecesOf(RECORDS));
  return { files, open, path: files.folder.pathOf(blobFileName(ID)) };
}

const VALUES = randomBytes(9 * BLOB_BLOCK_BYTES);
const valuesFrom = (block: number, blocks: number) =>
  VALUES.subarray(block * BLOB_BLOCK_BYTES, (block + blocks) * BLOB_BLOCK_BYTES);

/** Writes three blocks of data blob 60 into their own segment, as the journal would, and registers them. */
async function addRun(files: BlobFiles, segment: number, block: number, position = 1000): Promise<void> {
  const [piece] = encodePieces([valuesFrom(block, 3)]);
  const place = { dataBlob: 60, offset: block * BLOB_BLOCK_BYTES, length: 3 * BLOB_BLOCK_BYTES };
  toggleSaltOfParts(pieceIn(piece!).sums, place);
  writeFileSync(files.kept.pathsOf(segment)[0], Buffer.concat([Buffer.alloc(position), piece!]));
  await files.kept.hold(segment);
  files.addRange({ ...place, index: 60 + block, segment, position });
}

test("S56: no blob is stored once the scribe's directory was deleted", async () => {
  const { files } = await stored();
  rmSync(files.folder.directory, { recursive: true });
  await assert.rejects(files.store(ID + 1, piecesOf(RECORDS)), /make (.*)\/[^/]+: the directory \1 does not exist/);
  assert.ok(!existsSync(files.folder.directory));
});

/** Counts the descriptors of this process that refer to the file. */
const descriptorsOf = (path: string): number =>
  readdirSync('/proc/self/fd')
    .map((descriptor) => `/proc/self/fd/${descriptor}`)
    .filter((link) => existsSync(link) && readlinkSync(link) === realpathSync(path)).length;

test('close waits for a running read, and leaves no file open', async (context) => {
  const { files, path } = await stored();
  const { readAt } = addon();
  const disk = new EventEmitter();
  context.mock.method(addon(), 'readAt', async (...reads: (number & Uint8Array)[]) => {
    disk.emit('reading');
    await once(disk, 'continue');
    return await readAt(...reads);
  });
  const reading = read(files, ID, 0, 1);
  await once(disk, 'reading');
  assert.equal(descriptorsOf(path), 1);
  const openAfterClose = files.close().then(() => descriptorsOf(path));
  await new Promise(setImmediate);
  disk.emit('continue');
  assert.equal(await openAfterClose, 0);
  assert.ok(RECORDS.equals((await reading).subarray(0, RECORDS.length)));
});

test('a read after close opens no file, and does not mark the blob as damaged', async () => {
  const { files, path } = await stored();
  await files.close();
  await assert.rejects(read(files, ID, 0, 1), { code: 'CLOSED' });
  await assert.rejects(files.verify(ID), { code: 'CLOSED' });
  assert.equal(descriptorsOf(path), 0);
  assert.equal(files.find(ID)?.isDamaged, false);
});

test('a blob and each kind of metadata file match their golden files and are read back', async () => {
  const { files, open } = await stored();
  await files.retain(CATALOG);
  await addRun(files, 5, 0);
  await files.kept.save();
  const objects = await ObjectStore.open(files);
  const verification = { verifiedMillis: 1, retention: { bytes: 2, millis: 3 } };
  await objects.store('snapshot', piecesOf(RECORDS), () => ({
    descriptor: descriptorOf(snapshotOf(50, [RECORDS])),
    verification,
  }));
  const names = {
    blob: blobFileName(ID),
    catalog: 'CATALOG',
    index: '0000000000000005.index',
    label: `${objects.all[0]!.id}.label`,
  };
  for (const [kind, name] of Object.entries(names))
    assert.deepEqual(readFileSync(files.folder.pathOf(name)), golden(`${kind}-v1.hex`));
  const again = await open();
  assert.deepEqual(again.catalog, CATALOG);
  assert.deepEqual(await read(again, ID, 0, 1), Buffer.concat([RECORDS], BLOB_BLOCK_BYTES));
});

test('reading a blob of another cluster fails as corrupt', async () => {
  const { open } = await stored();
  await assert.rejects(read(await open('ab'.repeat(16)), ID, 0, 1), { code: 'CORRUPT' });
});

test('a blob that is truncated or has a flipped bit is marked as damaged', async () => {
  const { open, path } = await stored();
  const good = readFileSync(path);
  const offsets = [...good.keys()].filter((at) => at % 500 === 0 || at >= BLOB_BLOCK_BYTES - 1);
  for (const bytes of offsets.flatMap((at) => [good.subarray(0, at), good.with(at, good[at]! ^ (1 << (at % 8)))])) {
    writeFileSync(path, bytes);
    const again = await open();
    await again.verify(ID).catch(({ code }) => assert.equal(code, 'CORRUPT'));
    assert.equal(again.find(ID)?.isDamaged, true);
  }
});

test("reading a blob that is stored under another blob's name fails as corrupt", async () => {
  const { open, path, files } = await stored();
  writeFileSync(files.folder.pathOf(blobFileName(42)), readFileSync(path));
  await assert.rejects(read(await open(), 42, 0, 1), { code: 'CORRUPT' });
});

async function catalogIn({ folder }: BlobFiles, bytes: Uint8Array) {
  writeFileSync(folder.pathOf('CATALOG'), bytes);
  return await folder.readMetadata('CATALOG', DATA_BLOB_CATALOG);
}

test('a truncated catalog counts as no catalog', async () => {
  const { files } = await stored();
  for (const bytes of prefixes(golden('catalog-v1.hex'))) assert.equal(await catalogIn(files, bytes), null);
});

test('a catalog is read correctly despite any single flipped bit', async () => {
  const { files } = await stored();
  for (const { bytes } of bitFlips(golden('catalog-v1.hex'))) assert.deepEqual(await catalogIn(files, bytes), CATALOG);
});

test('the catalog of another cluster counts as no catalog', async () => {
  const { files, open } = await stored();
  writeFileSync(files.folder.pathOf('CATALOG'), golden('catalog-v1.hex'));
  assert.equal((await open('ab'.repeat(16))).catalog, NO_CATALOG);
});

test('a data blob that is spread over several segments', async (context) => {
  const { files, open } = await stored();
  await addRun(files, 5, 0);
  await addRun(files, 7, 6);
  await context.test('a gap makes the blob incomplete but not damaged', async () => {
    await assert.rejects(read(files, 60, 2, 2), { code: 'CORRUPT' });
    assert.deepEqual([files.find(60)?.isWhole, files.find(60)?.isDamaged], [false, false]);
  });
  await addRun(files, 6, 3);
  await context.test('a restart does not find the blob before the indexes of its segments are saved', async () => {
    assert.equal((await open()).find(60), undefined);
  });
  await files.kept.save();
  renameSync(...files.kept.pathsOf(5));
  const again = await open();
  await context.test('a read spans segments, also after the journal has released one of them', async () => {
    assert.deepEqual(await read(again, 60, 1, 7), valuesFrom(1, 7));
  });
  await again.close();
  await context.test('a read refuses intact blocks that are in the place of other blocks', async () => {
    const third = await open();
    renameSync(files.kept.pathsOf(6)[0], files.kept.pathsOf(5)[1]);
    await assert.rejects(read(third, 60, 0, 1), { code: 'CORRUPT' });
  });
});

test('a kept segment is deleted once its data blob has its own file, and the blob can still grow', async () => {
  const { files, open } = await stored();
  await addRun(files, 5, 0);
  await addRun(files, 6, 3, 100_000);
  await files.kept.save();
  const victimsAfter = async (segment: number) => {
    renameSync(...files.kept.pathsOf(segment));
    await files.kept.sweep();
    return files.kept.victims();
  };
  assert.deepEqual([await victimsAfter(5), await victimsAfter(6)], [[], [[60]]]);
  await files.store(60, files.pieces(60));
  await addRun(files, 7, 6);
  await files.kept.save();
  await files.kept.sweep();
  assert.deepEqual(
    [5, 6, 7].map((segment) => existsSync(files.kept.pathsOf(segment)[1])),
    [false, false, true],
  );
  await files.store(60, piecesOf(valuesFrom(0, 3))); // a slower, shorter copy
  assert.deepEqual(await read(await open(), 60, 0, 9), VALUES);
});

for (const loss of ['damaged', 'gone'])
  test(`a kept segment whose index is ${loss} is not deleted until forgetUnknown is called`, async () => {
    const { files, open } = await stored();
    await addRun(files, 5, 0);
    renameSync(...files.kept.pathsOf(5));
    if (loss === 'damaged') writeFileSync(files.folder.pathOf('0000000000000005.index'), 'rot');
    const { kept } = await open();
    await kept.sweep();
    assert.ok(existsSync(kept.pathsOf(5)[1]));
    kept.forgetUnknown();
    await kept.sweep();
    assert.ok(!existsSync(kept.pathsOf(5)[1]));
  });

for (const sectorBytes of [16 * 1024, 2 ** 30])
  test(`a data blob is stored and read when direct I/O needs multiples of ${sectorBytes} bytes`, async (context) => {
    const { files, path } = await stored();
    const handle = await openFile(path);
    const prototype = Object.getPrototypeOf(handle);
    await handle.close();
    const isRefused = (descriptor: number, position: number, length: number): boolean => {
      const [, flags] = /flags:\s*(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'latin1'))!;
      return (Number.parseInt(flags!, 8) & constants.O_DIRECT) !== 0 && (position | length) % sectorBytes !== 0;
    };
    const { write } = prototype;
    const { readAt } = addon();
    context.mock.method(
      prototype,
      'write',
      async function (this: FileHandle, ...given: [Uint8Array, number, number, number]) {
        if (isRefused(this.fd, given[3], given[2])) throw Object.assign(new Error('misaligned'), { code: 'EINVAL' });
        return await write.apply(this, given);
      },
    );
    context.mock.method(addon(), 'readAt', async (...reads: (number & Uint8Array)[]) =>
      (await readAt(...reads)).map((bytes, at) =>
        isRefused(reads[3 * at]!, reads[3 * at + 1]!, bytes) ? -system.errno.EINVAL : bytes,
      ),
    );
    const bytes = randomBytes(1_200_001);
    await files.store(ID, piecesOf(bytes));
    assert.ok(bytes.equals((await read(files, ID, 0, blocksIn(bytes.length))).subarray(0, bytes.length)));
    await files.verify(ID);
  });

test('an out-of-line value that has moved to another segment is read from there after a restart', async () => {
  const { files, open } = await stored();
  await addRun(files, 5, 0);
  await files.kept.save();
  writeFileSync(files.kept.pathsOf(5)[0], '');
  await addRun(files, 6, 0);
  await files.kept.save();
  assert.deepEqual(await read(await open(), 60, 0, 3), valuesFrom(0, 3));
});

test('a segment that only stays because its index was damaged is not compacted', async () => {
  const { files: before, open } = await stored();
  writeFileSync(before.folder.pathOf('0000000000000005.index'), 'damaged');
  const files = await open();
  await addRun(files, 5, 0);
  renameSync(...files.kept.pathsOf(5));
  await files.kept.sweep();
  await files.remove(60);
  await files.kept.sweep();
  assert.deepEqual(files.kept.victims(), []);
});

test('an index file that has the name of another segment counts as damaged', async () => {
  const { files, open } = await stored();
  await addRun(files, 5, 0);
  await files.kept.save();
  renameSync(...files.kept.pathsOf(5));
  renameSync(files.folder.pathOf('0000000000000005.index'), files.folder.pathOf('0000000000000006.index'));
  const again = await open();
  await again.store(60, piecesOf(valuesFrom(0, 3)));
  await again.kept.sweep();
  assert.ok(existsSync(again.kept.pathsOf(5)[1]));
  assert.deepEqual(await read(again, 60, 0, 3), valuesFrom(0, 3));
});

test('S27: an unrelated error in resizing the reserve does not hide that the disk is full', async (context) => {
  const { folder } = (await stored()).files;
  let code: string | null = null;
  context.mock.method(addon(), 'allocate', async () => {
    if (code !== null) throw Object.assign(new Error(code), { code });
  });
  const answers: boolean[] = [];
  for (code of ['IO_ERROR', 'NO_SPACE', 'IO_ERROR', null]) answers.push(await folder.reserve(4096));
  assert.deepEqual(answers, [true, false, false, true]);
});

test('a blob that is removed while its file is being renamed is not registered without a file', async (context) => {
  const { files, path } = await stored();
  const { finish } = NewFile.prototype;
  let removed: Promise<void> | undefined;
  context.mock.method(NewFile.prototype, 'finish', async function (this: NewFile, to: string) {
    await finish.call(this, to);
    removed = files.remove(ID);
  });
  await files.store(ID, piecesOf(RECORDS));
  await removed;
  assert.deepEqual([files.find(ID), existsSync(path)], [undefined, false]);
});
