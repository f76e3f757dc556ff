/** Scenarios for snapshots that are stored in chunks. The checks read the disks, and not the scribes' status. */

import { pathToFileURL } from 'node:url';
import type { MachineType } from '../../../src/machine.ts';
import { chunkKey, parseChunkKey } from '../../../src/ops/archive/format/names.ts';
import { blobFileName } from '../../../src/storage/blobs/blob-files.ts';
import { chunksOf, idOfSnapshot } from '../../../src/wire/objects.ts';
import type { Snapshot } from '../../../src/wire/snapshot.ts';
import { hashOfPiece, unpackHashes } from '../../../src/wire/snapshot-index.ts';
import { listingOf } from '../../ops/archive/listing.ts';
import { changed, chunkOf, contentOf, pageOf } from '../../wire/pieces.ts';
import { SNAPSHOT } from '../../wire/samples.ts';
import { demand } from '../violation.ts';
import { ARCHIVE, archiveOf, demandArchiveCaughtUp, LEDGER, leaderOf, start } from './archive-scenarios.ts';
import { Cluster, type Scribe } from './cluster.ts';
import { Process } from './edges/process.ts';
import { STORE_FAULTS } from './edges/store.ts';
import type { SystemMutant } from './mutants.ts';
import { recoverFrom } from './recovery-scenarios.ts';
import {
  disturb,
  exportSnapshot,
  objectsOn,
  PROGRESS,
  replaceScribe,
  restoreExport,
  type Scene,
  snapshot as takeSnapshot,
} from './stage.ts';
import type { World } from './world.ts';

const MEBIBYTE = 1024 * 1024;
const QUORUM = 2;
/** The state has 3 MiB. So a change of a third of its pages makes a new chunk, and a smaller change makes none. */
const PAGES = 48;
const CUTS = 12;

/** Whether a disk has the label, the index and every chunk of the snapshot. */
function isOn(cluster: Cluster, scribe: Scribe, snapshot: Snapshot): boolean {
  const { files } = cluster.diskOf(scribe).blobs;
  const has = (id: string, bytes: number, digest: string): boolean =>
    chunkOf(files.get(blobFileName(id))?.bytes.subarray(0, bytes) ?? Buffer.alloc(0)).digest === digest;
  const id = idOfSnapshot(snapshot);
  return (
    files.has(`${id}.label`) &&
    has(id, snapshot.chunked!.indexBytes, snapshot.digest) &&
    chunksOf(snapshot).every(({ digest, bytes }) => has(digest, bytes, digest))
  );
}

/**
 * The power fails at any step of a series of snapshots, which are written directly, without a worker. Then the disks
 * run full. In the end, no disk may hold more than the last snapshot needs.
 */
export async function chunkedSnapshots(world: World): Promise<void> {
  const random = world.random.fork();
  const cluster = new Cluster(world, LEDGER, 0);
  await cluster.format();
  const { contacts, scribes } = cluster;
  const configuration = { id: { index: 1, term: 1 }, configuration: { scribes: cluster.file.scribes } };
  const writing = new Process(world, 'writer');
  const { SnapshotWriter } = writing.load('net/rpc/snapshot-writer.js');
  const { listSnapshots, markVerified, readSnapshot } = writing.load('net/rpc/snapshots.js');
  /** Every snapshot that may have become verified, oldest first. */
  const stored: { readonly snapshot: Snapshot; readonly pieces: readonly Buffer[] }[] = [];
  let state = Array.from({ length: PAGES }, (_, number) => pageOf(number));
  let index = 1;
  let acknowledged = 0;

  /** Changes about this share of the state, and takes a snapshot. Resolves with the code of the error, or null. */
  const write = async (share: number): Promise<string | null> => {
    const id = { index: ++index, term: 7 };
    const pieces = changed(state, index, () => random.chance(share));
    state = pieces;
    try {
      using writer = await SnapshotWriter.open(contacts, contacts.scribes, QUORUM);
      const reusable = unpackHashes(writer.reusable);
      const hashes = pieces.map(hashOfPiece);
      await writer.add(hashes.map((hash, number) => ({ hash, bytes: reusable.has(hash) ? null : pieces[number]! })));
      const snapshot = await writer.finish({ ...SNAPSHOT, id, configuration });
      await writer.verify();
      stored.push({ snapshot, pieces });
      await markVerified(contacts, contacts.scribes, QUORUM, snapshot, { bytes: 0, millis: 0 });
      world.note(`snapshot ${id.index}: ${JSON.stringify(writer.counts)}`);
      acknowledged = id.index;
      return null;
    } catch (error) {
      world.note(`no snapshot ${id.index}: ${error}`);
      return (error as { code: string }).code;
    }
  };
  const startAll = async (): Promise<void> => {
    cluster.startAll();
    await world.until(60_000, () => scribes.every(({ node }) => node !== null));
  };
  const demandDurable = (): void => {
    const kept = stored.map(({ snapshot }) => snapshot).filter(({ id }) => id.index >= acknowledged);
    const disks = scribes.filter((scribe) => kept.some((snapshot) => isOn(cluster, scribe, snapshot))).length;
    demand(disks >= QUORUM, 'lost-chunk', () => `${disks} disks have all of snapshot ${acknowledged} or a later one`);
  };
  const demandReadable = async (): Promise<void> => {
    const [{ snapshot } = {}] = await listSnapshots(contacts, contacts.scribes);
    const { pieces } = stored.find((one) => one.snapshot.id.index === snapshot?.id.index) ?? {};
    demand(
      pieces !== undefined && snapshot!.id.index >= acknowledged,
      'lost-chunk',
      () => 'the snapshot is not listed',
    );
    const blocks: Uint8Array[] = [];
    try {
      for await (const block of readSnapshot(contacts, contacts.scribes, snapshot!)) blocks.push(block);
    } catch (error) {
      demand(false, 'lost-chunk', () => String(error));
    }
    demand(Buffer.concat(blocks).equals(contentOf(pieces!)), 'lost-chunk', () => 'the snapshot has another content');
  };
  const demandOnlyNewest = async (): Promise<void> => {
    const { snapshot } = stored.at(-1)!;
    const counts = () => scribes.map((scribe) => objectsOn(cluster, scribe).length);
    const isTidy = await world.until(90_000, () => counts().every((count) => count <= chunksOf(snapshot).length + 2));
    demandDurable();
    demand(isTidy, 'chunks-unbounded', () => `${counts()} files for ${chunksOf(snapshot).length} chunks`);
  };

  await startAll();
  demand((await write(0)) === null, PROGRESS, () => 'healthy scribes take no snapshot');
  const since = world.schedule.now;
  await write(0.4);
  const writeMillis = world.schedule.now - since;
  for (let cut = 0; cut < CUTS; cut++) {
    const attempt = write(random.pick([0.05, 0.4, 0.4]));
    // Some cuts come later, while the scribes drop the previous snapshot or fetch what they have missed.
    await world.sleep(random.chance(0.7) ? (writeMillis * random.integer(0, 120)) / 100 : random.skewed(100, 10_000));
    for (const scribe of random.chance(0.5) ? scribes : [random.pick(scribes)]) cluster.kill(scribe);
    await attempt;
    demandDurable();
    await startAll();
    await demandReadable();
  }
  await world.sleep(30_000);
  // The second snapshot gives up the chunks that the first has left mostly dead.
  for (const share of [0.05, 0])
    demand((await write(share)) === null, PROGRESS, () => 'no snapshot is taken after the power cuts');
  await demandOnlyNewest();

  for (const disk of scribes.map((scribe) => cluster.diskOf(scribe))) disk.capacityBytes -= disk.freeBytes - MEBIBYTE;
  const before = state;
  const refusal = await write(1);
  demand(refusal === 'NO_SPACE', 'no-way-out', () => `full disks answer ${refusal}`);
  await demandOnlyNewest();
  state = before;
  // The last snapshot's index may hold almost 1 MiB of pieces, which the next snapshot has to write again.
  for (const scribe of scribes) cluster.diskOf(scribe).capacityBytes += 1.75 * MEBIBYTE;
  demand((await write(0)) === null, 'no-way-out', () => 'an unchanged state does not fit in less than its size');
  await demandOnlyNewest();
  await demandReadable();
}

const LONG = { deadlineMillis: 120_000 };
/** The notes have about 2.5 MiB together. */
const NOTES = 1200;
const NOTEBOOK = `
  const any = { '~standard': { validate: (value) => ({ value }) } };
  export default require("scriptorium/machine").defineMachine({
    name: 'notebook',
    version: 1,
    state: () => ({ notes: new Map() }),
    commands: (command) => ({
      write: command(any, (state, { from, to, edition }) => {
        for (let id = from; id < to; id++) state.notes.set(id, (edition + ' ' + id).padEnd(2200, ' .'));
      }),
    }),
    queries: (query) => ({
      editions: query((state) => [...state.notes.values()].map((note) => Number.parseInt(note)).join()),
    }),
  });`;

/** Starts a cluster with a typed machine whose snapshots have chunks. */
async function openNotebook(world: World, workerOptions: Cluster['workerOptions']) {
  const path = '/simulated/notebook.js';
  world.files.write(path, NOTEBOOK);
  const machine = { module: pathToFileURL(path) };
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { machine, ...workerOptions };
  });
  const { cluster } = scene;
  const user = new Process(world, 'user');
  const connect = async () => user.load('machine.js').machineClient<MachineType>(await cluster.connect(user));
  const { commands } = await connect();
  const editions = new Array<number>(NOTES).fill(0);
  let edition = 0;
  /** Rewrites this share of the notes. Resolves with the state after that. */
  async function write(share: number, ballast = ''): Promise<string> {
    const count = Math.ceil(share * NOTES);
    const from = scene.random.integer(0, NOTES - count + 1);
    const failure = await commands.write!({ from, to: from + count, edition: ++edition, ballast }, LONG).catch(String);
    demand(typeof failure !== 'string', 'no-way-out', () => `edition ${edition}: ${failure}`);
    return editions.fill(edition, from, from + count).join();
  }
  /** Replaces all workers by new ones, which use no archive, and checks their state. */
  async function demandState(expected: string, where: string): Promise<void> {
    for (const worker of cluster.workers) cluster.kill(worker);
    cluster.workerOptions = { machine };
    cluster.startAll();
    const found = await (await connect()).queries.editions!(undefined, LONG).catch(String);
    demand(found === expected, 'answer-not-rebuilt', () => `${where}: ${`${found}`.slice(0, 200)}`);
  }
  await write(1);
  return { ...scene, write, demandState };
}

async function archivedHeads(scene: Scene) {
  const archive = archiveOf(scene);
  return await Promise.all((await listingOf(archive)).snapshots.map((name) => archive.getSnapshot(name)));
}

/**
 * The chunked snapshots of a typed machine go wherever a snapshot goes: into the archive, through its scrubber and its
 * retention, to a new scribe, into a backup, and into clusters that are recovered or restored to earlier moments.
 */
export async function copiedChunks(world: World): Promise<void> {
  const scene = await openNotebook(world, { archive: ARCHIVE });
  const { cluster, random, write, demandState } = scene;
  const { objects } = world.bucket;
  const prefix = `${cluster.file.clusterId}/`;
  const moments: { readonly index: number; readonly state: string }[] = [];
  /** The state in the newest snapshot. */
  let exported = '';
  for (const share of [0.02, 0.02, 0.6, 0.02, 0.6, 0.02]) {
    exported = await write(share);
    if (moments.length > 0 && random.chance(0.3)) await disturb(scene);
    demand(await world.until(60_000, () => takeSnapshot(scene)), PROGRESS, () => 'no snapshot');
    const state = await write(0.01);
    await demandArchiveCaughtUp(scene);
    moments.push({ index: leaderOf(cluster)!.commitIndex, state });
  }
  const heads = await archivedHeads(scene);
  const isShared = heads.some(({ snapshot, chunks }) => chunks.some(({ index }) => index < snapshot.id.index));
  demand(isShared, 'archive-unbounded', () => 'no snapshot shares a chunk with its parent');

  const key = prefix + chunkKey(random.pick(heads.at(-1)!.chunks), 0);
  const sound = objects.get(key)!;
  world.bucket.injectFault(key, random.pick(STORE_FAULTS));
  demand(await world.until(120_000, () => objects.get(key)?.equals(sound) === true), 'rot-never-repaired', () => key);

  const kept = moments.slice(3);
  const base = heads.findLast(({ snapshot }) => snapshot.id.index <= kept[0]!.index)!;
  const { withArchive } = cluster.operator.load('ops/operator/archive/open.js');
  const { prune } = cluster.operator.load('ops/archive/prune.js');
  await withArchive(ARCHIVE, (archive) => prune(archive, { days: 0, nowMillis: base.snapshot.timestampMillis }));
  const named = new Set((await archivedHeads(scene)).flatMap(({ chunks }) => chunks.map(({ digest }) => digest)));
  const stored = new Set([...objects.keys()].flatMap((path) => parseChunkKey(path.slice(prefix.length))?.digest ?? []));
  demand(
    [...named].every((digest) => stored.has(digest)),
    'lost-chunk',
    () => 'retention has deleted a named chunk',
  );
  demand(
    stored.size === named.size,
    'archive-unbounded',
    () => `${stored.size} chunks, of which ${named.size} are named`,
  );

  await replaceScribe(scene, 0, () => world.sleep(1000));
  const [newcomer] = cluster.scribes;
  const hasNewest = () => isOn(cluster, newcomer!, heads.at(-1)!.snapshot);
  demand(await world.until(30_000, hasNewest), 'lost-chunk', () => 'a new scribe does not fetch the chunks');
  await exportSnapshot(scene);

  const killAll = (): void => {
    for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  };
  const { clusterId } = cluster.file;
  killAll();
  await recoverFrom(scene, newcomer!);
  await demandState(moments.at(-1)!.state, 'after a recovery');
  const { restoreFromArchive } = cluster.operator.load('ops/operator/archive/restore.js');
  for (const { index, state } of [kept[0]!, random.pick(kept.slice(1))]) {
    killAll();
    cluster.file = cluster.newFile();
    const homes = [{ scribeId: newcomer!.name, directory: cluster.directoryOf(newcomer!) }];
    const restored = await withArchive({ ...ARCHIVE, clusterId }, (archive) =>
      restoreFromArchive(archive, cluster.file, homes, { until: { index } }),
    );
    demand(restored.snapshotIndex > 0 && restored.warnings.length === 0, 'lost-chunk', () => `${restored.warnings}`);
    cluster.file = restored.cluster;
    await demandState(state, `restored to entry ${index}`);
  }
  await restoreExport(scene);
  await demandState(exported, 'from the backup');
}

/** The disks are too small for the log that is allowed. They must keep room for a snapshot of only new chunks. */
export async function chunksOnSmallDisks(world: World): Promise<void> {
  const { cluster, random, write, demandState } = await openNotebook(world, { snapshotLogBytes: 256 * MEBIBYTE });
  for (const scribe of cluster.scribes) cluster.diskOf(scribe).capacityBytes = random.integer(18, 24) * MEBIBYTE;
  const ballast = '.'.repeat(MEBIBYTE / 2);
  let state = '';
  for (let count = 0; count < 70; count++) {
    state = await write(count % 8 === 0 ? 1 : 0.01, ballast);
    await world.sleep(random.integer(50, 200));
  }
  const hasChunks = world.trace.some((line) => /"chunks":[1-9]/.test(line));
  demand(hasChunks, 'no-way-out', () => 'no snapshot has had chunks, so this run shows nothing');
  await demandState(state, 'in the end');
}

export const CHUNK_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a scribe deletes the chunks of a dropped snapshot, although a later snapshot still names them',
    scenario: 'chunkedSnapshots',
    caughtBy: 'lost-chunk',
    seed: 1,
    patches: [
      {
        file: 'storage/blobs/object-store.js',
        find: 'this.unpin(id);',
        replace: 'for (const digest of this.#pins.get(id) ?? []) await this.files.remove(digest); this.unpin(id);',
      },
    ],
  },
  {
    name: 'a scribe that starts takes the chunks of its snapshots for the remains of an upload',
    scenario: 'chunkedSnapshots',
    caughtBy: 'lost-chunk',
    seed: 1,
    patches: [{ file: 'storage/blobs/object-store.js', find: 'store.#add({', replace: 'store.#objects.set(id, {' }],
  },
  {
    name: 'a scribe keeps the chunks of a dropped snapshot',
    scenario: 'chunkedSnapshots',
    caughtBy: 'chunks-unbounded',
    seed: 1,
    patches: [{ file: 'storage/blobs/object-store.js', find: 'this.unpin(id);', replace: '' }],
  },
  {
    name: "the archive's retention deletes every chunk that was uploaded before its base",
    scenario: 'copiedChunks',
    caughtBy: 'lost-chunk',
    seed: 1,
    patches: [{ file: 'ops/archive/plan/retention.js', find: 'named.has(chunk.digest)', replace: 'false' }],
  },
  {
    name: 'chunks cannot use the space that is reserved for the next snapshot',
    scenario: 'chunksOnSmallDisks',
    caughtBy: 'no-way-out',
    seed: 1,
    patches: [{ file: 'storage/blobs/folder.js', find: 'if (this.reservedBytes === 0)', replace: 'if (true)' }],
  },
];
