/**
 * Scenarios in which the archive store loses, truncates or damages objects, or denies access. The checks read the store
 * and the scribes' disks directly.
 */

import { logsStats } from '../../../src/apps/logs/server/status.ts';
import { Archive } from '../../../src/ops/archive/archive.ts';
import { dataBlobKey } from '../../../src/ops/archive/format/names.ts';
import { isFault, orFault } from '../../../src/ops/archive/reading.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { verifyArchive } from '../../../src/ops/operator/archive/verify.ts';
import { idOfFile } from '../../../src/storage/blobs/blob-files.ts';
import { demand } from '../violation.ts';
import { ARCHIVE, leaderOf, start } from './archive-scenarios.ts';
import type { Scribe } from './cluster.ts';
import { STORE_FAULTS } from './edges/store.ts';
import { LogWorkload } from './log-workload.ts';
import { exportSnapshot, PROGRESS, replaceScribe, rotAt, type Scene, snapshot } from './stage.ts';
import { Workload } from './workload.ts';
import type { World } from './world.ts';

const KIBIBYTE = 1024;
const RECORDS = 48;
const recordOf = (index: number): Buffer => Buffer.alloc(8 * KIBIBYTE, `${index};`);
const succeeds = (call: Promise<unknown>): Promise<boolean> =>
  call.then(
    () => true,
    () => false,
  );

function toolsOf({ world, cluster }: Scene) {
  const archive = new Archive(world.bucket.direct, cluster.file.clusterId);
  const progress = () => archiveStats(leaderOf(cluster))?.progress;
  const soon = async (invariant: string, what: string, holds: () => boolean | Promise<boolean>): Promise<void> => {
    demand(await world.until(60_000, holds, 1000), invariant, () => `not so: ${what}; ${JSON.stringify(progress())}`);
    world.note(what);
  };
  return {
    archive,
    progress,
    soon,
    keysIn: (folder: string) => [...world.bucket.objects.keys()].filter((key) => key.includes(`/${folder}/`)).sort(),
    isWhole: async () => (await verifyArchive(archive)).isWhole,
    level: () => soon('archive-stalls', 'all is archived', () => progress()?.lagMillis === 0),
    told: (code: string) =>
      soon('healthy-while-archive-fails', code, async () => (await cluster.alarms()).includes(code)),
    restartWorkers(): void {
      for (const worker of cluster.workers) cluster.kill(worker);
      cluster.startAll();
    },
  };
}

/** A cluster with one log in a few data blobs, and an archive without tiering. */
async function startWithDataBlobs(world: World, minWorkers: number) {
  const scene = await start(
    world,
    (cluster) => {
      const flushing = { flushBytes: 64 * KIBIBYTE, flushMillis: 500 };
      cluster.workerOptions = {
        archive: ARCHIVE,
        machine: cluster.operator.load('logs.js').NAMED_LOGS,
        flushing,
      };
    },
    minWorkers,
  );
  const { cluster } = scene;
  const tools = toolsOf(scene);
  const log = (await new LogWorkload(cluster).connect('user', 1)).log('orders');
  const filesOn = (scribe: Scribe) =>
    [...cluster.diskOf(scribe).blobs.files].filter(([name]) => typeof idOfFile(name) === 'number');
  return {
    ...scene,
    ...tools,
    log,
    filesOn,
    held: () => cluster.scribes.map((scribe) => filesOn(scribe).length),
    squeeze(...scribes: Scribe[]): void {
      for (const disk of scribes.map((scribe) => cluster.diskOf(scribe)))
        disk.capacityBytes += 576 * KIBIBYTE - disk.freeBytes - disk.reservedBytes;
    },
    async write(): Promise<void> {
      for (let index = 1; index <= RECORDS; index++) await log.append(recordOf(index));
      await world.sleep(3000);
      await tools.level();
    },
    async read(): Promise<void> {
      let index = 0;
      for await (const { bytes } of log.read())
        demand(recordOf(++index).equals(bytes), 'record-changed', () => `${index}`);
      demand(index === RECORDS, 'record-lost', () => `the log ends at ${index}`);
    },
  };
}

/**
 * A scribe may delete a data blob only if tiering is on, its disk is full, and the store's copy is good at that moment.
 */
export async function tiering(world: World): Promise<void> {
  const stage = await startWithDataBlobs(world, 2);
  const { cluster, random, archive, soon, told, held, keysIn, progress, squeeze } = stage;
  const { bucket } = world;
  const stays = async (counts: readonly number[], why: string): Promise<void> => {
    const hasChanged = await world.until(7000, () => `${held()}` !== `${counts}`);
    demand(!hasChanged, 'copy-given-up', () => `${why}, yet the scribes have ${held()} data blobs`);
  };
  await stage.write();
  const admin = await cluster.connect('admin');
  const [all = 0] = held();
  const first = Math.min(...stage.filesOn(cluster.scribes[0]!).map(([name]) => Number(idOfFile(name))));
  const firstKey = keysIn('packs').find((key) => Number(key.slice(-16)) === first)!;

  bucket.forbidden = cluster.workers.find(({ node }) => node?.status().role !== 'leader')!.name;
  squeeze(cluster.scribes[2]!);
  await told('unreachable-archive');
  await admin.changeMembers({ kind: 'archive', archive: { ...ARCHIVE, tiering: true } });
  await stays([all, all, all], 'a worker cannot read the store');

  await archive.putDataBlob(first, [Buffer.alloc((await archive.getDataBlob(first)).length)]);
  bucket.forbidden = null;
  await stays([all, all, all], 'the store has other bytes');
  bucket.injectFault(firstKey, random.pick(STORE_FAULTS));
  await soon(
    'no-way-out',
    'only the full scribe has given its data blobs up',
    () => `${held()}` === `${[all, all, 0]}`,
  );

  // These data blobs are marked as cold by now, but that mark must not replace a new verification.
  bucket.stored = (key) => key.includes('/packs/') && bucket.injectFault(key, random.pick(STORE_FAULTS));
  for (const key of keysIn('packs')) bucket.stored(key);
  squeeze(...cluster.scribes);
  await stays([all, all, 0], 'the store spoils all data blobs');
  await told('damaged-archive');
  bucket.stored = () => {};
  await soon('no-way-out', 'all have given their data blobs up', () => Math.max(...held()) === 0);

  const copy = bucket.objects.get(firstKey)!;
  bucket.injectFault(firstKey, random.pick(STORE_FAULTS));
  demand(!(await succeeds(stage.read())), 'record-changed', () => 'a lost data blob was read');
  await told('lost-data-blob');
  for (const scribe of cluster.scribes) cluster.diskOf(scribe).capacityBytes = 2 ** 40;
  const snapshots = keysIn('snapshots').length;
  await stage.log.setRetention({});
  await soon(PROGRESS, 'a snapshot is taken', () => snapshot(stage));
  await world.sleep(4000);
  demand(
    keysIn('snapshots').length === snapshots,
    'not-archived',
    () => 'a snapshot is archived without its data blob',
  );
  const turnOff = () => succeeds(admin.changeMembers({ kind: 'archive', archive: null }));
  demand(!(await turnOff()), 'copy-given-up', () => 'the archive is off before all data blobs are back');

  const ending = random.pick(['with tiering', 'without tiering', 'as a copy']);
  world.note(`the last data blob comes back ${ending}`);
  if (ending === 'without tiering') await admin.changeMembers({ kind: 'archive', archive: ARCHIVE });
  bucket.objects.set(firstKey, copy);
  if (ending === 'as a copy') {
    cluster.workerOptions = { ...cluster.workerOptions, archive: { readOnly: true } };
    stage.restartWorkers();
  } else {
    const isArchived = () => keysIn('snapshots').length > snapshots && progress()?.scrub?.lostDataBlobs === 0;
    await soon('archive-stalls', 'the snapshot is archived', isArchived);
  }
  await soon('no-way-out', 'the archive is off', turnOff);
  await soon('no-way-out', 'the status shows no cold bytes', () => !logsStats(leaderOf(cluster))?.storage?.coldBytes);
  demand(
    Math.min(...held()) === all,
    'copy-given-up',
    () => `without an archive the scribes have ${held()} data blobs`,
  );
  bucket.objects.clear();
  await stage.read();
}

/**
 * The archive's network share is unmounted for a while. The empty mount point must never get the only copy of a blob.
 */
export async function unmountedShare(world: World): Promise<void> {
  const stage = await startWithDataBlobs(world, 1);
  const { cluster, soon, told, held, squeeze } = stage;
  const { objects } = world.bucket;
  await stage.write();
  await soon(PROGRESS, 'a snapshot is taken', () => snapshot(stage));
  await (await cluster.connect('admin')).changeMembers({ kind: 'archive', archive: { ...ARCHIVE, tiering: true } });
  squeeze(...cluster.scribes.slice(1));
  await soon('no-way-out', 'one scribe has data blobs', () => held().filter(Boolean).length === 1);
  world.bucket.failing = 1;
  demand(
    !(await succeeds(exportSnapshot(stage))),
    'record-lost',
    () => 'data blobs that may lack their ends are exported',
  );
  world.bucket.failing = 0;
  squeeze(...cluster.scribes);
  await soon('no-way-out', 'all have given their data blobs up', () => Math.max(...held()) === 0);

  const share = new Map(objects);
  objects.clear();
  stage.restartWorkers();
  for (const scribe of cluster.scribes) cluster.diskOf(scribe).capacityBytes = 2 ** 40;
  const scratch = (await new LogWorkload(cluster).connect('other', 1)).log('scratch');
  for (const log of [stage.log, scratch]) {
    for (let index = 1; index <= 8; index++) await log.append(recordOf(index));
    await world.sleep(2000);
  }
  // While the archive lags, only a dead data blob on a full disk makes a scribe heed a newer catalog.
  await scratch.delete();
  squeeze(...cluster.scribes);
  const hasLeft = await world.until(10_000, () => Math.min(...held()) === 0);
  demand(!hasLeft, 'copy-given-up', () => 'data blobs were left to the folder below the share');
  await told('failing-archive');

  // A leader with a read-only archive depends on the store just as much.
  const { workerOptions } = cluster;
  cluster.workerOptions = { ...workerOptions, archive: { readOnly: true } };
  stage.restartWorkers();
  await world.sleep(3000);
  await told('lost-data-blob');
  world.bucket.failing = 1;
  await told('failing-archive');
  world.bucket.failing = 0;

  objects.clear();
  for (const [key, bytes] of share) objects.set(key, bytes);
  cluster.workerOptions = workerOptions;
  stage.restartWorkers();
  await soon('no-way-out', 'the data blobs have gone to the share', () => Math.max(...held()) === 0);
}

/**
 * The data blobs of a copied cluster rot. The original's archive has different blobs with the same ids, which must not
 * be used.
 */
export async function foreignDataBlobs(world: World): Promise<void> {
  const stage = await startWithDataBlobs(world, 1);
  const { cluster, archive } = stage;
  await stage.write();
  await stage.soon(PROGRESS, 'a snapshot is taken', () => snapshot(stage));
  cluster.workerOptions = { ...cluster.workerOptions, archive: { readOnly: true } };
  stage.restartWorkers();
  for await (const { id } of archive.lister().dataBlobs()) {
    const text = Buffer.from(await archive.getDataBlob(id)).toString('latin1');
    await archive.putDataBlob(id, [Buffer.from(text.replaceAll('1;1;1;', '0;0;0;'), 'latin1')]);
  }
  for (const [, file] of cluster.scribes.flatMap(stage.filesOn)) rotAt(file, 100);
  await stage.told('read-only-archive');
  demand(
    !(await succeeds(stage.log.read()[Symbol.asyncIterator]().next())),
    'record-changed',
    () => "another's records are read",
  );
  demand(!(await succeeds(exportSnapshot(stage))), 'record-changed', () => "another's records are exported");
}

/**
 * Without tiering, the archive and the scribes repair each other's data blobs, and a full disk deletes no data blob.
 */
export async function repairedDataBlobs(world: World): Promise<void> {
  const stage = await startWithDataBlobs(world, 1);
  const { cluster, random, archive, soon, held, keysIn } = stage;
  const { bucket } = world;
  // The power fails while a store that writes in place has half a data blob.
  bucket.stored = (cut) => {
    if (!cut.includes('/packs/')) return;
    bucket.injectFault(cut, 'cut');
    stage.restartWorkers();
    const id = Number(cut.slice(-16));
    bucket.stored = () =>
      world.spawn(async () => {
        if (!isFault(await orFault(archive.getDataBlob(id)))) return;
        for await (const name of archive.lister().segments())
          demand(
            !(await archive.getSegment(name)).dataBlobs.includes(id),
            'not-archived',
            () => `half of data blob ${id} counts`,
          );
      });
  };
  await stage.write();
  bucket.stored = () => {};

  const before = `${held()}`;
  const disk = cluster.diskOf(cluster.scribes[0]!);
  disk.capacityBytes += 512 * KIBIBYTE - disk.freeBytes;
  const ids = stage.filesOn(cluster.scribes[0]!).map(([name]) => idOfFile(name));
  for (const key of keysIn('packs'))
    if (ids.includes(Number(key.slice(-16)))) bucket.injectFault(key, random.pick(STORE_FAULTS));
  await world.sleep(3000);
  await soon('never-repaired', 'the archive is whole', stage.isWhole);
  demand(`${held()}` === before, 'copy-given-up', () => `without tiering the scribes have ${held()} data blobs`);
  disk.capacityBytes = 2 ** 40;

  for (const [, file] of cluster.scribes.flatMap(stage.filesOn)) rotAt(file, 100);
  await stage.read();
  await soon('never-repaired', 'the scribes are whole', () =>
    cluster.scribes.flatMap(stage.filesOn).every(([, file]) => !file.isCorrupt),
  );

  // The newest pass gets 200 more data blobs to read. It may read two objects a second, and has saved up for 30 s at
  // most.
  const extra = Array.from({ length: 200 }, (_, at) => 1_000_000 + at);
  for (const id of extra) await archive.putDataBlob(id, [recordOf(id)]);
  const { segments } = await archive.lister().generationAt();
  await archive.putSegment({ ...(await archive.getSegment(segments.at(-1)!)), dataBlobs: extra });
  let reads = 0;
  bucket.read = (key) => {
    if (key.includes('/packs/') && extra.includes(Number(key.slice(-16)))) reads++;
  };
  await soon('never-repaired', 'a pass has reached them', () => reads > 0);
  await world.sleep(9000);
  demand(reads >= 18 && reads <= 2 * (30 + 10) + 1, 'scrub-unbounded', () => `${reads} objects are read within 10 s`);
}

/** One scribe alone still has the cold data blobs. It may leave only when the store's copies are good. */
export async function lastHolder(world: World): Promise<void> {
  const stage = await startWithDataBlobs(world, 1);
  const { cluster, random, soon, held, keysIn } = stage;
  const { bucket } = world;
  await stage.write();
  const admin = await cluster.connect('admin');
  await admin.changeMembers({ kind: 'archive', archive: { ...ARCHIVE, tiering: true } });
  const [leaver, ...others] = cluster.scribes as [Scribe, ...Scribe[]];
  stage.squeeze(...others);
  await soon('no-way-out', 'one scribe has data blobs', () => held().filter(Boolean).length === 1);

  bucket.stored = (key) => key.includes('/packs/') && bucket.injectFault(key, random.pick(STORE_FAULTS));
  for (const key of keysIn('packs')) bucket.stored(key);
  const remove = () => admin.changeMembers({ kind: 'remove', scribeId: leaver.name }, { deadlineMillis: 60_000 });
  for (const leave of [remove, () => replaceScribe(stage, 0, () => world.sleep(1000))]) {
    const answer = await leave().then(() => 'the last good copies have left', String);
    demand(answer.includes('could not be verified'), 'copy-given-up', () => answer);
  }
  bucket.stored = () => {};
  await remove();
  cluster.kill(leaver);
  await stage.read();
}

/**
 * All scribes lose a live data blob before it is archived, with or without a gap in the archive. The archive must go
 * on, name the data blob, and restore the later records.
 */
async function archiveAfterLoss(world: World, hasGap: boolean): Promise<void> {
  const stage = await startWithDataBlobs(world, 1);
  const { cluster, random, soon, told, level, progress } = stage;
  await stage.log.append(recordOf(1));
  await level();
  world.bucket.failing = 1;
  for (let index = 2; index <= RECORDS; index++) await stage.log.append(recordOf(index));
  await world.sleep(3000);
  await soon(PROGRESS, 'a snapshot is taken', () => snapshot(stage));
  if (hasGap) {
    cluster.scribeOptions = { maxUnarchivedBytes: 0 };
    for (const scribe of cluster.scribes) await cluster.stop(scribe);
    cluster.startAll();
    const compact = () => succeeds(cluster.workers[0]!.node!.takeSnapshot({ compact: true }));
    await soon(PROGRESS, 'the log is compacted', compact);
  }
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  const [name] = stage.filesOn(cluster.scribes[0]!).at(-2)!;
  // A scribe that still has the log would build an absent data blob again.
  const isAbsent = hasGap && random.chance(0.5);
  for (const { blobs } of cluster.scribes.map((scribe) => cluster.diskOf(scribe))) {
    if (isAbsent) blobs.files.delete(name);
    else rotAt(blobs.files.get(name)!, 100);
    blobs.sync();
  }
  world.bucket.failing = 0;
  cluster.startAll();
  await stage.log.append(recordOf(RECORDS + 1));
  await level();
  await told('lost-data-blob');
  const key = dataBlobKey(Number(idOfFile(name)));
  demand(progress()!.scrub!.fault!.includes(key), 'healthy-while-archive-fails', () => `${key} is not named`);
  demand(progress()!.gaps.length === Number(hasGap), 'gap-not-told', () => JSON.stringify(progress()));

  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  const { withArchive } = cluster.operator.load('ops/operator/archive/open.js');
  const { restoreFromArchive } = cluster.operator.load('ops/operator/archive/restore.js');
  const restore = (withoutLostDataBlobs: boolean) => {
    cluster.file = cluster.newFile();
    const homes = cluster.scribes.map((scribe) => ({ scribeId: scribe.name, directory: cluster.directoryOf(scribe) }));
    return withArchive(ARCHIVE, (it) => restoreFromArchive(it, cluster.file, homes, { withoutLostDataBlobs }));
  };
  demand(!(await succeeds(restore(false))), 'record-lost', () => 'a restore is silent about the lost data blob');
  cluster.file = (await restore(true)).cluster;
  cluster.startAll();
  const log = (await new LogWorkload(cluster).connect('heir')).log('orders');
  const { lastIndex } = await log.status();
  demand(lastIndex === RECORDS + 1, 'record-lost', () => `the restored log ends at ${lastIndex}`);
}

export const unarchivedLoss = (world: World): Promise<void> => archiveAfterLoss(world, false);
export const lossAndGap = (world: World): Promise<void> => archiveAfterLoss(world, true);

/**
 * A cluster is restored without one data blob. It must serve the rest, report the loss, and be healthy after a trim
 * past it.
 */
export async function partialRestore(world: World): Promise<void> {
  const stage = await startWithDataBlobs(world, 1);
  const { cluster, random, soon } = stage;
  await stage.write();
  // Without a snapshot, the new scribes would make the data blob again from the log.
  await soon(PROGRESS, 'a snapshot is taken', () => snapshot(stage));
  await soon('archive-stalls', 'it is archived', () => stage.keysIn('snapshots').length > 0);
  const ids = stage.filesOn(cluster.scribes[0]!).map(([name]) => idOfFile(name));
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  world.bucket.injectFault(
    stage.keysIn('packs').filter((key) => ids.includes(Number(key.slice(-16))))[1]!,
    random.pick(STORE_FAULTS),
  );
  const { withArchive } = cluster.operator.load('ops/operator/archive/open.js');
  const { restoreFromArchive } = cluster.operator.load('ops/operator/archive/restore.js');
  cluster.file = cluster.newFile();
  const homes = cluster.scribes.map((scribe) => ({ scribeId: scribe.name, directory: cluster.directoryOf(scribe) }));
  const restored = await withArchive(ARCHIVE, (it) =>
    restoreFromArchive(it, cluster.file, homes, { withoutLostDataBlobs: true }),
  );
  cluster.file = restored.cluster;
  cluster.startAll();

  const { isWhole, level, told } = toolsOf(stage);
  const log = (await new LogWorkload(cluster).connect('heir')).log('orders');
  await log.append(recordOf(RECORDS + 1), { at: RECORDS + 1 });
  await told('missing-object');
  const unreadableFrom = async (first: number): Promise<number[]> => {
    const indexes: number[] = [];
    for (let from = first; from <= RECORDS + 1; from++) {
      const found = await log
        .read({ from, limit: 1 })
        [Symbol.asyncIterator]()
        .next()
        .then(
          ({ value }) => (recordOf(from).equals(value!.bytes) ? null : 'other bytes'),
          ({ code, message }) => `${code}: ${message}`,
        );
      if (found === null) continue;
      demand(/^CORRUPT.*data blob/.test(found), 'record-changed', () => `record ${from}: ${found}`);
      indexes.push(from);
    }
    return indexes;
  };
  const lost = await unreadableFrom(1);
  const next = lost.at(-1)! + 1;
  demand(lost[0]! > 1 && next - lost[0]! <= 16, 'record-lost', () => `one data blob has cost the records ${lost}`);

  await log.truncatePrefix(next - 1);
  await level();
  await soon('no-way-out', 'the new archive is whole', isWhole);
  await soon('no-way-out', 'all is well', async () => (await cluster.alarms()).every((code) => code === 'last-worker'));
  await soon(PROGRESS, 'a snapshot is taken', () => snapshot(stage));
  await exportSnapshot(stage);
  demand((await unreadableFrom(next)).length === 0, 'record-lost', () => 'the trim has cost later records');
}

/**
 * The archive's log, snapshots and code are repaired while the scribes still have them. After that, a loss is reported,
 * and a new snapshot covers it.
 */
export async function repairedHistory(world: World): Promise<void> {
  const scene = await start(world);
  const { cluster, random } = scene;
  const { archive, soon, told, level, keysIn, isWhole, progress } = toolsOf(scene);
  const workload = new Workload(cluster);
  workload.commandBytes = 100;
  const writeAround = async (meanwhile: () => Promise<unknown>): Promise<void> => {
    workload.write();
    await workload.demandWrites(5, PROGRESS);
    await world.sleep(2000);
    await meanwhile();
    await world.sleep(3000);
    await workload.rest();
    await level();
  };
  await writeAround(() => snapshot(scene));
  await soon('never-repaired', 'a pass has begun', () => (progress()?.scrub?.passed ?? 0) > 0);
  demand(progress()?.scrub?.repaired === 0, 'idle-uploads', () => 'a good object was written again');
  // The scenario `archiveLosses` covers the loss of the newest objects.
  for (const key of [...keysIn('log').slice(1, -1), ...keysIn('parts'), ...keysIn('bundles')])
    world.bucket.injectFault(key, random.pick(STORE_FAULTS));
  for (const key of keysIn('snapshots')) world.bucket.injectFault(key, 'damage');
  await soon(
    'never-repaired',
    'the archive is whole',
    async () => (await isWhole()) && progress()?.scrub?.fault === null,
  );

  // Without their pointers, these losses would look like retention.
  await writeAround(() => snapshot(scene));
  const oldest = [keysIn('log')[0]!, keysIn('snapshots')[0]!];
  for (const key of oldest) world.bucket.injectFault(key, 'lose');
  // A segment's key has its last and its first index. The segment that replaces a lost one may end at another entry.
  const beginsTheLog = (key: string): boolean => /\/log\/\d+-0*1-/.test(key);
  await soon(
    'never-repaired',
    'the oldest objects are back',
    () => keysIn('log').some(beginsTheLog) && world.bucket.objects.has(oldest[1]!),
  );

  // The scribes drop the log up to a snapshot, which lies in the middle of a segment.
  const leader = () => cluster.workers.find(({ node }) => node?.status().role === 'leader')!.node!;
  await writeAround(() => leader().takeSnapshot({ compact: true }));
  await soon('log-unbounded', 'the log is dropped', () =>
    cluster.scribes.every(({ node }) => node?.status().logStart.index === progress()?.snapshotIndex),
  );
  for (const key of keysIn('log')) world.bucket.injectFault(key, 'damage');
  await told('damaged-archive');
  await soon(
    'never-repaired',
    'the newest entry can be restored',
    async () => (await verifyArchive(archive)).spans.at(-1)?.last.index === leaderOf(cluster)?.commitIndex,
  );

  world.bucket.stored = (key) => key.includes('/bundles/') && world.bucket.injectFault(key, random.pick(STORE_FAULTS));
  for (const key of keysIn('bundles')) world.bucket.stored(key);
  await writeAround(() => snapshot(scene));
  demand(progress()?.snapshotIndex === 0, 'not-archived', () => 'a snapshot counts as archived without its code');
  world.bucket.stored = () => {};
  await soon('never-repaired', 'the snapshot counts again', () => progress()!.snapshotIndex > 0);
}

/** The store loses every other new segment, while data blobs die as fast as they come. */
export async function lostSegments(world: World): Promise<void> {
  const { log, progress, soon, isWhole, keysIn, write } = await startWithDataBlobs(world, 1);
  await write();
  const seen = new Set<string>();
  world.bucket.stored = (key) => {
    if (key.includes('/log/') && !seen.has(key) && seen.add(key).size % 2 === 0) world.bucket.objects.delete(key);
  };
  for (let round = 0; round < 16; round++) {
    await log.truncatePrefix((await log.append(recordOf(round))) - 1);
    await world.sleep(1000);
  }
  world.bucket.stored = () => {};
  await soon('not-archived', 'the archive is whole', async () => progress()?.lagMillis === 0 && (await isWhole()));
  await soon('not-archived', 'no gap is told', () => progress()?.gaps.length === 0);
  demand(keysIn('snapshots').length === 0, 'needless-gap', () => 'the archive has begun anew at a snapshot');
}
