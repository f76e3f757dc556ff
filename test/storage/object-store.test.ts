/** Tests `ObjectStore`, which keeps a scribe's snapshots and bundles, on a real disk with damage and restarts. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { verifyBlobs } from '../../src/ops/operator/offline/offline-data-blobs.ts';
import { BlobFiles, blobFileName } from '../../src/storage/blobs/blob-files.ts';
import { ObjectStore } from '../../src/storage/blobs/object-store.ts';
import { type Pieces, pieceBytesOf, piecesOf } from '../../src/wire/blob.ts';
import { descriptorOf, idOfSnapshot, type Verification } from '../../src/wire/objects.ts';
import type { Chunk } from '../../src/wire/snapshot.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { chunkedOf, chunkOf } from '../wire/pieces.ts';
import { blocksNamed, damage, snapshotOf } from './objects.ts';

const BLOCKS = blocksNamed('the state');
const verificationAt = (verifiedMillis: number): Verification => ({
  verifiedMillis,
  retention: { bytes: verifiedMillis, millis: 0 },
});
const idAt = (index: number): string => idOfSnapshot(snapshotOf(index, BLOCKS));
const indexesIn = ({ all }: ObjectStore) => all.map(({ snapshot }) => snapshot!.id.index).sort();

async function open(directory = temporaryDirectory()) {
  const store = await ObjectStore.open(await BlobFiles.open(directory, 'c1'.repeat(16)));
  await store.recover();
  const put = (
    index: number,
    verification: Verification | null = null,
    pieces: Pieces = piecesOf(Buffer.concat(BLOCKS)),
  ) => store.store('snapshot', pieces, () => ({ descriptor: descriptorOf(snapshotOf(index, BLOCKS)), verification }));
  const restart = (): Promise<{ store: ObjectStore }> => store.settled().then(() => open(directory));
  return { directory, store, folder: store.files.folder, put, restart };
}

test('a restart finds exactly the objects that were stored concurrently and not dropped', async () => {
  const { store, put, restart, folder } = await open();
  await Promise.all([50, 60, 70, 70].map((index) => put(index, verificationAt(1))));
  store.drop(idAt(60));
  assert.deepEqual(indexesIn((await restart()).store), [50, 70]);
  assert.equal(readdirSync(folder.pathOf()).length, 4);
});

test('several callers may wait for the deletions at the same time', async () => {
  const { store, put, folder } = await open();
  await put(50, verificationAt(1));
  store.drop(idAt(50));
  await Promise.all([store.settled(), store.settled()]);
  assert.deepEqual(readdirSync(folder.pathOf()), []);
});

test('a label that is deleted while a tool reads the folder does not count as damaged', async (context) => {
  const { directory, store, put } = await open();
  for (const index of [50, 60]) await put(index, verificationAt(1));
  const files = await BlobFiles.open(directory, store.files.folder.clusterId);
  const listed = await files.folder.names();
  context.mock.method(files.folder, 'names', async () => listed, { times: 1 });
  store.drop(idAt(50));
  await store.settled();
  const read = await ObjectStore.open(files);
  assert.deepEqual([indexesIn(read), [...read.unknown]], [[60], []]);
});

test('verification reports a missing file of a snapshot, and a missing snapshot at the start of the log', async () => {
  const { directory, folder, put } = await open();
  await put(50, verificationAt(1));
  const faultsWithLogAfter = async (index: number) =>
    (await verifyBlobs(directory, { ...folder, scribeId: 'a' }, new Map([[0, index]]))).damaged;
  assert.deepEqual(await faultsWithLogAfter(50), []);
  assert.deepEqual(await faultsWithLogAfter(60), ['snapshot-at-60']);
  rmSync(folder.pathOf(blobFileName(idAt(50))));
  assert.deepEqual(await faultsWithLogAfter(50), [idAt(50)]);
});

test('a snapshot is offered only once its verification is durable, and the newest verification wins', async () => {
  const { store, put, restart } = await open();
  await put(50);
  const marking = store.markVerified(idAt(50), verificationAt(2));
  assert.equal(store.newest, null);
  await Promise.all([
    marking,
    store.markVerified(idAt(50), verificationAt(3)),
    store.markVerified(idAt(50), verificationAt(1)),
  ]);
  assert.deepEqual((await restart()).store.find(idAt(50))?.verification, verificationAt(3));
});

test('markVerified fails with RANGE_GONE for a snapshot that is not stored', async () => {
  const { store, put } = await open();
  await put(50);
  await assert.rejects(store.markVerified(idAt(60), verificationAt(1)), { code: 'RANGE_GONE' });
});

test('snapshots that are never verified do not pile up', async () => {
  const { store, put } = await open();
  for (const index of [50, 60, 70]) await put(index);
  assert.deepEqual(indexesIn(store), [60, 70]);
  await store.markVerified(idAt(70), verificationAt(1));
  assert.deepEqual(indexesIn(store), [70]);
});

test('P24: an upload that fails or does not match its description leaves no file behind', async () => {
  const { put, folder } = await open();
  function* failing() {
    yield* piecesOf(Buffer.alloc(2_000_000));
    throw new Error('the link has ended');
  }
  await assert.rejects(put(50, null, failing()), /the link has ended/);
  await assert.rejects(put(50, null, piecesOf(BLOCKS[0]!)), { code: 'BAD_SNAPSHOT' });
  assert.deepEqual(readdirSync(folder.pathOf()), []);
});

test('P24: a restart deletes the files of an interrupted upload', async () => {
  const { put, restart, folder } = await open();
  await put(50);
  rmSync(folder.pathOf(`${idAt(50)}.label`));
  writeFileSync(folder.pathOf('7.unfinished'), 'half');
  await restart();
  assert.deepEqual(readdirSync(folder.pathOf()), []);
});

test('S09: a snapshot with one damaged block', async (context) => {
  const { directory, store, put, restart } = await open();
  await put(50, verificationAt(1));
  damage(directory, BLOCKS[1]!);
  await context.test('the store stops offering the snapshot once the damage is found', async () => {
    await assert.rejects(store.files.verify(idAt(50)), { code: 'CORRUPT' });
    assert.deepEqual([store.newest, store.atStart(50)?.id.index], [null, 50]);
  });
  await context.test('the intact blocks stay readable', async () => {
    await store.files.read([{ id: idAt(50), block: 0, blocks: 64 }]);
  });
  await context.test('a new copy repairs the snapshot and keeps its verification', async () => {
    await put(50);
    await store.files.verify(idAt(50));
    assert.equal((await restart()).store.newest?.id.index, 50);
  });
});

test('S09: a label with one damaged copy stays readable, and scrubbing repairs it', async () => {
  const { put, restart, folder } = await open();
  await put(50, verificationAt(1));
  const path = folder.pathOf(`${idAt(50)}.label`);
  const sound = readFileSync(path);
  writeFileSync(path, Buffer.from(sound).fill(0, 40, 50));
  assert.equal((await restart()).store.newest?.id.index, 50);
  await folder.scrub();
  assert.deepEqual(readFileSync(path), sound);
});

test('S09: scrubbing restores a label that is ruined while its scribe runs, but no label that was deleted', async (context) => {
  const { store, put, restart, folder } = await open();
  for (const index of [50, 60]) await put(index, verificationAt(1));
  const path = folder.pathOf(`${idAt(60)}.label`);
  const sound = readFileSync(path);
  const listed = await folder.names();
  store.drop(idAt(50));
  // The first folder has written the label, and the second has only read it.
  for (const running of [folder, (await restart()).store.files.folder]) {
    writeFileSync(path, Buffer.alloc(sound.length));
    context.mock.method(running, 'names', async () => listed, { times: 1 });
    await running.scrub();
    assert.deepEqual(readFileSync(path), sound);
    assert.equal(await running.sizeOf(`${idAt(50)}.label`), null);
  }
});

test('S09: an object whose label is unreadable is kept as unknown instead of being deleted as unfinished', async () => {
  const { put, restart, folder } = await open();
  await put(50, verificationAt(1));
  const path = folder.pathOf(`${idAt(50)}.label`);
  writeFileSync(path, Buffer.alloc(statSync(path).size));
  const { store } = await restart();
  assert.deepEqual([store.all, [...store.unknown], store.files.ids], [[], [idAt(50)], [idAt(50)]]);
});

test('S27: a snapshot is written into the reserved file, and frees the space that it does not need', async () => {
  const { store, put, folder } = await open();
  assert.ok(await folder.reserve(2 ** 22));
  const reserve = statSync(folder.pathOf('RESERVE'));
  assert.ok(reserve.blocks * 512 >= 2 ** 22);
  await put(50);
  const { ino, size } = statSync(folder.pathOf(blobFileName(idAt(50))));
  assert.deepEqual([ino, size < 2 ** 20, folder.reservedBytes], [reserve.ino, true, 0]);
  await store.files.verify(idAt(50));
});

// Snapshots in chunks. Each letter stands for a chunk with one piece.

const pieceOf = (letter: string): Buffer => Buffer.alloc(5000, `<chunk ${letter}>`);
const chunksNamed = (letters: string): Chunk[] => [...letters].map((letter) => chunkOf(pieceOf(letter)));
const lettersIn = async (store: ObjectStore): Promise<string> => {
  await store.settled();
  const names = readdirSync(store.files.folder.pathOf());
  return [...'abc'].filter((letter) => names.includes(blobFileName(chunksNamed(letter)[0]!.digest))).join('');
};
const putChunk = (store: ObjectStore, letter: string): Promise<void> =>
  store.storeChunk(chunksNamed(letter)[0]!, piecesOf(pieceOf(letter)));

/** Stores the chunks `fresh`, and then a verified snapshot that names the chunks `named`. Resolves with its id. */
async function putChunked(store: ObjectStore, index: number, named: string, fresh = named): Promise<string> {
  const pieces = [...named].map(pieceOf);
  const made = chunkedOf(
    snapshotOf(index, []),
    pieces,
    pieces.map((piece) => [piece]),
  );
  const label = { descriptor: descriptorOf(made.snapshot), verification: verificationAt(1) };
  store.pin(made, chunksNamed(named));
  try {
    for (const letter of fresh) await putChunk(store, letter);
    await store.store('snapshot', piecesOf(made.index), () => label);
  } finally {
    store.unpin(made);
  }
  return idOfSnapshot(made.snapshot);
}

test('a chunk stays for exactly as long as a snapshot names it, also across a restart', async () => {
  const opened = await open();
  const first = await putChunked(opened.store, 50, 'ab');
  const second = await putChunked(opened.store, 60, 'bc', 'c');
  const { store } = await opened.restart();
  assert.equal(await lettersIn(store), 'abc');
  store.drop(first);
  assert.equal(await lettersIn(store), 'bc');
  store.drop(second);
  assert.equal(await lettersIn(store), '');
});

test('a pin saves a chunk whose deletion is already queued', async () => {
  const { store } = await open();
  store.pin('first', chunksNamed('ab'));
  for (const letter of 'ab') await putChunk(store, letter);
  store.unpin('first');
  store.pin('second', chunksNamed('b'));
  assert.equal(await lettersIn(store), 'b');
});

test('a snapshot is refused if one of its chunks was deleted or found damaged in the meantime', async () => {
  const { directory, store } = await open();
  store.drop(await putChunked(store, 50, 'a'));
  await store.settled();
  await assert.rejects(putChunked(store, 60, 'ab', 'b'), { code: 'RANGE_GONE' });
  assert.deepEqual([store.all, await lettersIn(store)], [[], '']);
  await putChunked(store, 70, 'a');
  damage(directory, pieceOf('a'));
  await assert.rejects(store.files.verify(chunksNamed('a')[0]!.digest), { code: 'CORRUPT' });
  await assert.rejects(putChunked(store, 80, 'ab', 'b'), { code: 'RANGE_GONE' });
  assert.equal(store.newest, null);
  await putChunk(store, 'a');
  assert.deepEqual([indexesIn(store), store.verified[0]?.isWhole], [[70], true]);
});

test('P24: a restart deletes the chunks of an interrupted snapshot', async () => {
  const { store, restart } = await open();
  await putChunked(store, 50, 'a');
  store.pin('an upload', chunksNamed('b'));
  await putChunk(store, 'b');
  assert.equal(await lettersIn((await restart()).store), 'a');
});

test('S09: chunks that an unreadable label may name are kept until that label is given up', async () => {
  const opened = await open();
  const id = await putChunked(opened.store, 50, 'ab');
  writeFileSync(opened.folder.pathOf(`${id}.label`), 'unreadable');
  const { store } = await opened.restart();
  assert.equal(await lettersIn(store), 'ab');
  store.drop(id);
  assert.equal(await lettersIn(store), '');
});

test('S27: a chunk takes only its own size from the reserve', async () => {
  const { store, folder } = await open();
  assert.ok(await folder.reserve(2 ** 22));
  await putChunk(store, 'a');
  const left = 2 ** 22 - pieceBytesOf(2);
  assert.deepEqual([statSync(folder.pathOf('RESERVE')).size, folder.reservedBytes], [left, left]);
});
