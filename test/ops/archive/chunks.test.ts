/** Tests chunked snapshots in an archive: what is uploaded, shared, deleted by retention, verified and repaired. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { StoredHistory } from '../../../src/node/worker/built-in-service.ts';
import { Archive } from '../../../src/ops/archive/archive.ts';
import { nameOfSnapshot } from '../../../src/ops/archive/format/contents.ts';
import { chunkKey, parseChunkKey } from '../../../src/ops/archive/format/names.ts';
import { prune } from '../../../src/ops/archive/prune.ts';
import { AT_ONCE, Scrubber } from '../../../src/ops/archive/scrub/scrubber.ts';
import type { Store } from '../../../src/ops/archive/store/store.ts';
import { verifyArchive } from '../../../src/ops/operator/archive/verify.ts';
import type { Chunk } from '../../../src/wire/snapshot.ts';
import { fc } from '../../harness/property.ts';
import { ROOT } from '../../harness/root.ts';
import { blocksIn, type Chunked, chunkedOf, chunkOf, contentOf } from '../../wire/pieces.ts';
import { SNAPSHOT } from '../../wire/samples.ts';
import { damage } from '../operator/archive/archived.ts';
import { allOf } from '../operator/snapshot-sources.ts';
import { CLUSTER, KEY, temporaryArchive } from './archives.ts';

const LETTERS = new Map([...'abcdef'].map((letter) => [letter, Buffer.from(`the piece ${letter}`)]));
const NO_DATA_BLOBS = { through: 0, live: [] };

const describedAt = (index: number) => ({ ...SNAPSHOT, id: { index, term: 7 }, timestampMillis: index, code: null });
const piecesOf = (letters: string): Buffer[] => [...letters].map((letter) => LETTERS.get(letter)!);
/** A snapshot with one chunk for each letter. Its time is its index. */
const snapshotOf = (index: number, letters: string): Chunked =>
  chunkedOf(
    describedAt(index),
    piecesOf(letters),
    piecesOf(letters).map((piece) => [piece]),
  );
const keyOf = (index: number, letter: string): string => chunkKey({ index, ...chunkOf(LETTERS.get(letter)!) }, 0);

/** Uploads a snapshot, and resolves with the number of chunks that had to be read from the scribes. */
async function put(archive: Archive, { snapshot, index, contents }: Chunked): Promise<number> {
  let read = 0;
  await archive.putSnapshot({ snapshot, dataBlobs: NO_DATA_BLOBS }, async function* (chunks) {
    read = chunks.length;
    for (const { digest } of chunks) yield* blocksIn(contents.get(digest)!);
    yield* blocksIn(index);
  });
  return read;
}

const contentIn = async (archive: Archive, { snapshot }: Chunked): Promise<Buffer> =>
  await allOf(await archive.getSnapshot(nameOfSnapshot(snapshot)));
/** Deletes what the newest snapshot up to `index` replaces. */
const pruneTo = (archive: Archive, index: number) => prune(archive, { days: 0, nowMillis: index });
const chunksAmong = (names: readonly string[]): string[] => names.filter((name) => parseChunkKey(name) !== null);

test('a snapshot uploads only the chunks that the previous snapshot lacks, or that the store has lost', async () => {
  const { archive, pathOf, names } = temporaryArchive();
  assert.equal(await put(archive, snapshotOf(10, 'abc')), 3);
  assert.equal(await put(archive, snapshotOf(20, 'adc')), 1);
  rmSync(pathOf(keyOf(10, 'a')));
  assert.equal(await put(archive, snapshotOf(30, 'adc')), 1);
  assert.equal(chunksAmong(names()).length, 4);
  assert.deepEqual(await contentIn(archive, snapshotOf(30, 'adc')), contentOf(piecesOf('adc')));
});

test('a chunk of several parts is encrypted, and read in ranges', async () => {
  const { archive, names } = temporaryArchive(KEY);
  const pieces = [Buffer.alloc(8_000_000, 'dead'), Buffer.alloc(500_000, 'across two parts'), Buffer.from('last')];
  const chunked = chunkedOf(describedAt(10), pieces.slice(1), [pieces]);
  await put(archive, chunked);
  assert.equal(chunksAmong(names()).length, 2);
  assert.ok((await contentIn(archive, chunked)).equals(contentOf(pieces.slice(1))));
  assert.deepEqual((await verifyArchive(archive)).faults, []);
});

test('a chunk with the wrong content is not written, and neither is its snapshot', async () => {
  const { archive, names } = temporaryArchive();
  await put(archive, snapshotOf(10, 'a'));
  const before = names();
  const chunked = snapshotOf(20, 'b');
  const contents = new Map([...chunked.contents.keys()].map((digest) => [digest, LETTERS.get('c')!]));
  await assert.rejects(put(archive, { ...chunked, contents }), { code: 'BAD_SNAPSHOT' });
  assert.deepEqual(names(), before);
});

test('retention deletes exactly the chunks that no remaining snapshot names', async () => {
  const { archive, names } = temporaryArchive();
  await put(archive, snapshotOf(10, 'abc'));
  await put(archive, snapshotOf(20, 'adc'));
  await put(archive, snapshotOf(30, 'abe'));
  await pruneTo(archive, 20);
  const kept = [keyOf(10, 'a'), keyOf(10, 'c'), keyOf(20, 'd'), keyOf(30, 'b'), keyOf(30, 'e')];
  assert.deepEqual(chunksAmong(names()), kept.sort());
  await pruneTo(archive, 30);
  assert.deepEqual(chunksAmong(names()), [keyOf(10, 'a'), keyOf(30, 'b'), keyOf(30, 'e')].sort());
  assert.equal(names().filter((name) => name.startsWith('parents/')).length, 1);
});

test('retention deletes nothing for a snapshot with a damaged chunk', async () => {
  const { archive, pathOf } = temporaryArchive();
  await put(archive, snapshotOf(10, 'ab'));
  await put(archive, snapshotOf(20, 'ac'));
  damage(pathOf(keyOf(20, 'c')));
  const { deletedObjects, damage: found } = await pruneTo(archive, 20);
  assert.deepEqual([deletedObjects, found.length], [0, 1]);
});

/** A store in memory. Each request waits for `turn`, and then takes effect at once. */
function memoryStore(objects: Map<string, Buffer>, turn: () => Promise<unknown> = async () => {}): Store {
  return {
    url: 'memory',
    put: (key, parts) => turn().then(() => void objects.set(key, Buffer.concat(parts))),
    get: (key, { offset, length }) => turn().then(() => objects.get(key)?.subarray(offset, offset + length) ?? null),
    size: (key) => turn().then(() => objects.get(key)?.length ?? null),
    async *list(folder, startAfter = '') {
      await turn();
      const keys = [...objects.keys()].filter((key) => key.startsWith(folder) && key > startAfter).sort();
      yield* keys.map((key) => ({ key, bytes: objects.get(key)!.length, writtenMillis: 0 }));
    },
    folders: async () => [CLUSTER],
    async delete(keys) {
      await turn();
      for (const key of keys) objects.delete(key);
    },
    close() {},
  };
}

/** Lets a test run a job up to any of its requests, and resume it later. */
function pausable(objects: Map<string, Buffer>, job: (archive: Archive) => Promise<unknown>) {
  let allowed = 0;
  let paused = (): void => {};
  const waiting: (() => void)[] = [];
  const turn = async (): Promise<void> => {
    while (allowed === 0)
      await new Promise<void>((resolve) => {
        waiting.push(resolve);
        paused();
      });
    allowed--;
  };
  const ended = job(new Archive(memoryStore(objects, turn), CLUSTER));
  return async (requests: number): Promise<void> => {
    allowed = requests;
    const isPaused = new Promise<void>((resolve) => (paused = resolve));
    for (const resume of waiting.splice(0)) resume();
    await Promise.race([isPaused, ended]);
  };
}

test('uploads by several leaders and runs of retention may overlap in any way', async () => {
  const snapshots = [snapshotOf(20, 'ad'), snapshotOf(30, 'abe'), snapshotOf(40, 'bc')];
  const jobs: readonly ((archive: Archive) => Promise<unknown>)[] = [
    ...snapshots.map((snapshot) => (archive: Archive) => put(archive, snapshot)),
    (archive) => pruneTo(archive, 20),
    (archive) => pruneTo(archive, 30),
    (archive) => pruneTo(archive, 40),
  ];
  const overlap = async (steps: readonly (readonly [job: number, requests: number])[]): Promise<void> => {
    const objects = new Map<string, Buffer>();
    const archive = new Archive(memoryStore(objects), CLUSTER);
    await put(archive, snapshotOf(10, 'abc'));
    const running = jobs.map((job) => pausable(objects, job));
    for (const [job, requests] of steps) await running[job]!(requests);
    for (const run of running.slice(0, -1)) await run(Number.POSITIVE_INFINITY);
    // Only a snapshot that no run of retention has been allowed to replace must be readable.
    const kept = snapshots.slice(steps.some(([job]) => job === 5) ? 2 : 1);
    for (const { snapshot } of kept) await allOf(await archive.getSnapshot(nameOfSnapshot(snapshot)));
    await running[5]!(Number.POSITIVE_INFINITY);
    await pruneTo(archive, 40);
    await contentIn(archive, snapshots[2]!);
    const digests = [...objects.keys()].flatMap((key) => parseChunkKey(key.slice(CLUSTER.length + 1))?.digest ?? []);
    assert.deepEqual(new Set(digests), new Set(snapshots[2]!.contents.keys()));
  };
  const ALL = Number.POSITIVE_INFINITY;
  // The upload of snapshot 30 pauses before each of its requests in turn, while snapshot 20 arrives and replaces 10.
  for (let requests = 1; requests < 14; requests++)
    await overlap([
      [1, requests],
      [0, ALL],
      [3, ALL],
    ]);
  // Snapshot 30 has bypassed 20. A run for snapshot 20 pauses before each of its requests, and one for 40 overtakes it.
  for (let requests = 1; requests < 26; requests++)
    await overlap([
      [1, ALL],
      [0, ALL],
      [2, ALL],
      [3, requests],
      [5, ALL],
    ]);
  // The upload of snapshot 20 ends only after a run for 40 has deleted snapshot 30, which had bypassed it.
  for (let requests = 14; requests < 22; requests++)
    await overlap([
      [0, 2],
      [1, 10],
      [2, 9],
      [0, 1],
      [5, requests],
    ]);
  const step = fc.tuple(fc.nat(jobs.length - 1), fc.integer({ min: 1, max: 20 }));
  await fc.assert(fc.asyncProperty(fc.array(step, { minLength: 6, maxLength: 16 }), overlap), {
    numRuns: 50,
  });
});

test('a damaged or missing chunk', async (context) => {
  const { archive, pathOf } = temporaryArchive();
  const snapshots = [snapshotOf(10, 'abc'), snapshotOf(20, 'adc'), snapshotOf(30, 'aec')];
  for (const snapshot of snapshots) await put(archive, snapshot);
  damage(pathOf(keyOf(10, 'a')));
  rmSync(pathOf(keyOf(10, 'b')));
  rmSync(pathOf(keyOf(10, 'c')));
  const restorable = async (): Promise<number[]> =>
    (await verifyArchive(archive)).spans.map(({ first }) => first.index);

  await context.test('fails the reading and the verification of every snapshot that names it', async () => {
    await assert.rejects(contentIn(archive, snapshots[2]!), { code: 'CORRUPT' });
    assert.deepEqual(await restorable(), []);
  });

  await context.test('is repaired by the scrubber if any snapshot on the scribes still names it', async () => {
    const { contents } = snapshots[2]!;
    async function* chunk({ digest }: Chunk): AsyncGenerator<Uint8Array, void> {
      if (!contents.has(digest)) throw new ScriptoriumError('RANGE_GONE', 'no scribe has this chunk');
      yield contents.get(digest)!;
    }
    const repaired: string[] = [];
    const scrubber = new Scrubber({
      archive,
      scribes: { chunk } as Partial<StoredHistory> as StoredHistory,
      signal: context.signal,
      archivedIndex: () => 30,
      liveDataBlobs: () => new Map(),
      nowMillis: Date.now,
      repaired: (message) => repaired.push(message),
    });
    for await (const _ of scrubber.pass(null, AT_ONCE));
    assert.deepEqual([repaired.length, [...scrubber.faults.keys()]], [2, [keyOf(10, 'b')]]);
    assert.deepEqual(await restorable(), [20, 30]);
  });
});

test('the golden archive with chunks is still written, and can be read', async () => {
  // A line for each object: its name, and its bytes as hex digits.
  const golden = readFileSync(join(ROOT, 'test', 'golden', 'archive', 'chunked-v1.txt'), 'ascii');
  const written = temporaryArchive();
  await put(written.archive, snapshotOf(10, 'ab'));
  await put(written.archive, snapshotOf(20, 'ac'));
  const lines = written.names().map((name) => `${name} ${readFileSync(written.pathOf(name), 'hex')}\n`);
  assert.equal(lines.join(''), golden);
  const { archive, pathOf } = temporaryArchive();
  for (const [name = '', hex = ''] of golden
    .trim()
    .split('\n')
    .map((line) => line.split(' '))) {
    mkdirSync(dirname(pathOf(name)), { recursive: true });
    writeFileSync(pathOf(name), hex, 'hex');
  }
  assert.deepEqual(await contentIn(archive, snapshotOf(20, 'ac')), contentOf(piecesOf('ac')));
});
