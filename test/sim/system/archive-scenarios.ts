/**
 * Scenarios in which a cluster archives while its servers and the archive store fail. The checks read the store
 * directly, and do not rely on what the cluster says that it has archived.
 */

import { decodeCatalog, encodeCatalogQuery } from '../../../src/apps/logs/format/queries.ts';
import createNamedLogs from '../../../src/apps/logs/state/machine.ts';
import { type Batch, lastIndex } from '../../../src/core/types.ts';
import { CrashLocation } from '../../../src/node/machine/crash-location.ts';
import { Runner } from '../../../src/node/machine/runner.ts';
import { machineBatch } from '../../../src/node/machine/tasks.ts';
import { Archive } from '../../../src/ops/archive/archive.ts';
import { markKey } from '../../../src/ops/archive/format/names.ts';
import { DAY_MILLIS } from '../../../src/ops/archive/plan/retention.ts';
import { coverAfter, holesOf, spansOf } from '../../../src/ops/archive/plan/spans.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { listingOf } from '../../ops/archive/listing.ts';
import { demand } from '../violation.ts';
import { Cluster, SNAPSHOT_LOG_BYTES } from './cluster.ts';
import { LogWorkload } from './log-workload.ts';
import { begin, disturb, dropLog, PROGRESS, ROUND, type Scene, snapshot } from './stage.ts';
import { commandOf, Workload } from './workload.ts';
import type { World } from './world.ts';

export const ARCHIVE = { url: '/simulated/archive' };
export const LEDGER = { version: 1, hasDigest: false, ballastBytes: 0, flaw: 'none', flawFrom: 0 } as const;

export const archiveOf = ({ world, cluster }: Scene): Archive =>
  new Archive(world.bucket.direct, cluster.file.clusterId);
export const leaderOf = ({ workers }: Cluster) =>
  workers.map(({ node }) => node?.status()).find((it) => it?.role === 'leader');
const endOf = async (scene: Scene): Promise<number> =>
  spansOf(await listingOf(archiveOf(scene))).at(-1)?.last.index ?? 0;

export async function start(
  world: World,
  prepare: (cluster: Cluster) => void = () => {},
  minWorkers = 1,
): Promise<Scene> {
  const random = world.random.fork();
  const cluster = new Cluster(world, LEDGER, random.integer(minWorkers, 4));
  cluster.workerOptions = { archive: ARCHIVE };
  prepare(cluster);
  await cluster.format();
  cluster.startAll();
  return { world, random, cluster };
}

/**
 * Checks after every later put that the archive has no hole, because the whole cluster might be lost at that moment.
 */
export function demandNoHoles(scene: Scene): void {
  scene.world.bucket.stored = (key) =>
    scene.world.spawn(async () => {
      const holes = holesOf(await listingOf(archiveOf(scene)));
      demand(holes.length === 0, 'hole-in-archive', () => `after ${key}: ${JSON.stringify(holes)}`);
    });
}

/** While `meanwhile` runs, the store fails the share `failing` of its requests, and may be slow. */
export async function withFailingStore(
  { world, random }: Scene,
  failing: number,
  meanwhile: () => Promise<void>,
): Promise<void> {
  const { bucket } = world;
  const { maxDelayMillis } = bucket;
  Object.assign(bucket, { failing, maxDelayMillis: random.pick([40, 3000]) });
  world.note(`fault: the store fails ${failing} of its requests, within ${bucket.maxDelayMillis} ms`);
  await meanwhile();
  Object.assign(bucket, { failing: 0, maxDelayMillis });
  world.note('the store is cured');
}

/** Waits until the archive has every committed entry and the newest snapshot. */
export async function demandArchiveCaughtUp(scene: Scene): Promise<void> {
  const { world, cluster } = scene;
  const isLevel = await world.until(60_000, async () => {
    const { commitIndex } = leaderOf(cluster) ?? {};
    const newest = Math.max(...cluster.scribes.map(({ node }) => node?.status().snapshot?.index ?? 0));
    const { lastError, lagMillis, snapshotIndex = -1 } = archiveStats(leaderOf(cluster))?.progress ?? {};
    return lastError === null && lagMillis === 0 && snapshotIndex >= newest && (await endOf(scene)) === commitIndex;
  });
  demand(isLevel, 'archive-stalls', () => JSON.stringify(archiveStats(leaderOf(cluster))));
}

/** Checks that each learner puts a mark into the archive, which it does some seconds after its start. */
async function demandMarks(scene: Scene): Promise<void> {
  const areThere = await scene.world.until(10_000, async () => {
    for (const status of scene.cluster.workers.flatMap(({ node }) => node?.status() ?? []))
      if (status.role !== 'leader' && !(await archiveOf(scene).has(markKey(status.incarnation)))) return false;
    return true;
  });
  demand(areThere, 'archive-stalls', () => 'a worker that follows has left no mark');
}

/** The batches after an entry, each with the data blobs that its segment names. */
async function* batchesAfter(archive: Archive, index: number): AsyncGenerator<[Batch, readonly number[]], void> {
  let last = index;
  for (const name of coverAfter((await listingOf(archive)).segments, index)) {
    const { batches, dataBlobs } = await archive.getSegment(name);
    for (const batch of batches) {
      if (batch.firstIndex <= last) continue;
      last = lastIndex(batch);
      yield [batch, dataBlobs];
    }
  }
}

/**
 * Checks that the archive has every acknowledged command after entry `index`, readable snapshots, and all their code.
 */
export async function demandCommands(scene: Scene, { told, commandBytes }: Workload, index: number): Promise<void> {
  const archive = archiveOf(scene);
  const batches: Batch[] = [];
  for await (const [batch] of batchesAfter(archive, index)) batches.push(batch);
  for (const one of told.filter((it) => it.index > index)) {
    const { bytes = [] } = batches.find((batch) => lastIndex(batch) >= one.index) ?? {};
    demand(
      Buffer.from(bytes).includes(commandOf(one.command, commandBytes)),
      'not-archived',
      () => `entry ${one.index}`,
    );
  }
  const { snapshots, bundles } = await listingOf(archive);
  const codes = batches.flatMap(({ codeUpgrade }) => codeUpgrade?.to ?? []);
  for (const name of snapshots) {
    const { snapshot, blocks } = await archive.getSnapshot(name);
    for await (const _ of blocks());
    codes.push(snapshot.code!);
  }
  for (const { hash } of codes) demand(bundles.has(hash), 'not-archived', () => `the code ${hash}`);
}

/**
 * Scribes must keep the entries that the archive lacks, even through their own restarts. Each new leader must continue
 * the archive where the previous leader stopped.
 */
export async function archive(world: World): Promise<void> {
  const scene = await start(world);
  const { random, cluster } = scene;
  const workload = new Workload(cluster);
  demandNoHoles(scene);
  workload.write();
  await workload.demandWrites(20, PROGRESS);
  const { index } = workload.told.at(-1)!;
  await world.sleep(2000);
  demand((await endOf(scene)) >= index, 'archive-lags', () => `entry ${index} is not there after 2 s`);
  await withFailingStore(scene, 1, async () => {
    await workload.demandWrites(2 * ROUND, 'store-hinders', 20_000);
    await disturb(scene);
    await workload.demandWrites(ROUND / 2, PROGRESS);
    const isTold = await world.until(15_000, async () => (await cluster.alarms()).includes('late-archive'));
    demand(isTold, 'healthy-while-archive-fails', () => 'no alarm');
  });
  await withFailingStore(scene, random.pick([0, 0.1]), async () => {
    for (let round = 0; round < 2; round++) await disturb(scene);
  });
  await workload.rest();
  await demandArchiveCaughtUp(scene);
  await demandCommands(scene, workload, 0);
  await dropLog({ ...scene, workload });
  await demandArchiveCaughtUp(scene);
  await demandMarks(scene);
  await world.sleep(5000); // the leader may still owe a state hash to a worker that has just started
  const { puts } = world.bucket;
  await world.sleep(10_000);
  demand(world.bucket.puts === puts, 'idle-uploads', () => `${world.bucket.puts - puts} puts`);
}

/** The archive is turned on late. Then the store fails for longer than the scribes can keep their logs. */
export async function archiveGaps(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 0 });
  const { cluster, workload, random } = stage;
  await dropLog(stage);
  const isDiskSmall = random.chance(0.5);
  cluster.workerOptions = { archive: ARCHIVE };
  if (!isDiskSmall) cluster.scribeOptions = { maxUnarchivedBytes: SNAPSHOT_LOG_BYTES };
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  cluster.startAll();
  await workload.demandWrites(20, PROGRESS);
  demand(await world.until(20_000, async () => (await endOf(stage)) > 0), 'archive-stalls', () => 'it never begins');
  await withFailingStore(stage, 1, async () => {
    const end = await endOf(stage);
    for (const disk of isDiskSmall ? cluster.scribes.map((it) => cluster.diskOf(it)) : [])
      disk.capacityBytes = disk.usedBytes + 4 * SNAPSHOT_LOG_BYTES;
    const isDropped = () => cluster.scribes.every(({ node }) => (node?.status().logStart.index ?? 0) > end + ROUND);
    demand(await world.until(120_000, isDropped), 'log-unbounded', () => 'the scribes wait for the archive');
    // The leader still has the dropped entries in memory, so it must be restarted for a gap to arise.
    for (const worker of cluster.workers) cluster.kill(worker);
    cluster.startAll();
    await workload.demandWrites(20, 'store-hinders');
  });
  await workload.rest();
  await demandArchiveCaughtUp(stage);
  const spans = spansOf(await listingOf(archiveOf(stage)));
  await demandCommands(stage, workload, spans.at(-1)!.first.index);
  await workload.check();
  const gaps = () => JSON.stringify(archiveStats(leaderOf(cluster))?.progress?.gaps);
  const expected = JSON.stringify([{ from: spans[0]!.last.index + 1, to: (spans[1]?.first.index ?? 0) - 1 }]);
  demand(await world.until(20_000, () => gaps() === expected), 'gap-not-told', () => `${gaps()}, not ${expected}`);
  demand((await cluster.alarms()).includes('archive-gap'), 'gap-not-told', () => 'no alarm');
  const isCauseLogged = world.trace.some((line) => line.includes('the archive must resume at a snapshot'));
  demand(isCauseLogged, 'gap-not-told', () => 'no log line gives the cause');
}

/**
 * The store is rolled back to an older copy, and later emptied. Puts still succeed, so the leader must read to notice.
 */
export async function archiveLosses(world: World): Promise<void> {
  const scene = await start(world);
  const { random, cluster } = scene;
  const { objects } = world.bucket;
  const workload = new Workload(cluster);
  workload.commandBytes = 100;
  const write = async (): Promise<void> => {
    workload.write();
    await workload.demandWrites(10, PROGRESS);
    await workload.rest();
    await world.sleep(15_000);
    await demandArchiveCaughtUp(scene);
  };
  await write();
  for (const copy of [new Map(objects), new Map<string, Buffer>()]) {
    await write();
    objects.clear();
    for (const [key, bytes] of copy) objects.set(key, bytes);
    if (random.chance(0.5)) {
      for (const worker of cluster.workers) cluster.kill(worker);
      cluster.startAll();
    }
    await write();
    await demandCommands(scene, workload, 0);
  }
  await cluster.workers[0]!.node!.takeSnapshot({ compact: true });
  await write();
  objects.clear();
  const isTold = await world.until(60_000, async () => (await cluster.alarms()).includes('lost-history'));
  demand(isTold, 'gap-not-told', () => 'the archive has lost what no scribe has, and nothing shows it');
}

/**
 * A cluster writes a little on each of five days, with a retention of two days. No snapshot is requested from outside.
 */
export async function archiveRetention(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { archive: { ...ARCHIVE, retentionDays: 2 } };
  });
  const { cluster } = scene;
  const workload = new Workload(cluster);
  workload.commandBytes = 100;
  const firstOfDay: number[] = [];
  for (let day = 0; day < 5; day++) {
    workload.write();
    await workload.demandWrites(10, PROGRESS);
    firstOfDay.push(workload.told.at(-10)!.index);
    await workload.rest();
    await world.sleep(70_000);
    await demandArchiveCaughtUp(scene);
    for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
    world.jumpedMillis += DAY_MILLIS;
    if (day < 4) cluster.startAll();
  }
  const spans = spansOf(await listingOf(archiveOf(scene)));
  const { index } = spans[0]!.first;
  demand(spans.length === 1 && index < firstOfDay[3]!, 'not-archived', () => JSON.stringify(spans));
  demand(index >= firstOfDay[1]! - 1, 'archive-unbounded', () => `it begins at ${index}; days began at ${firstOfDay}`);
  await demandCommands(scene, workload, index);
}

/** Data blobs are merged and trimmed while the store fails. The archive must still allow a restore to every entry. */
export async function archivedDataBlobs(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    const flushing = { flushBytes: 64 * 1024, flushMillis: 500 };
    cluster.workerOptions = { archive: ARCHIVE, machine: cluster.operator.load('logs.js').NAMED_LOGS, flushing };
  });
  const { cluster } = scene;
  const workload = new LogWorkload(cluster);
  demandNoHoles(scene);
  await workload.write();
  await workload.demandWrites(200 * 1024, PROGRESS);
  for (const failing of [1, 0.1])
    await withFailingStore(scene, failing, async () => {
      await workload.demandWrites(300 * 1024, 'store-hinders');
      await snapshot(scene);
      await disturb(scene);
    });
  await workload.rest();
  await world.sleep(3000);
  await demandArchiveCaughtUp(scene);
  const live = await demandDataBlobs(archiveOf(scene));
  const held = () => cluster.scribes.map(({ node }) => node?.status().dataBlobs.held ?? 0);
  const isBounded = await world.until(30_000, () => held().every((count) => count <= live));
  demand(isBounded, 'data-blobs-unbounded', () => `${held()} data blobs are held, ${live} are live`);
}

/** Replays the archive, and checks after each batch that the live data blobs are stored. Returns their final number. */
async function demandDataBlobs(archive: Archive): Promise<number> {
  const { snapshots, dataBlobs: stored } = await listingOf(archive);
  const machine = createNamedLogs();
  const runner = new Runner(machine, new CrashLocation());
  let run = 0;
  let before: readonly number[] = [];
  for await (const [batch, named] of batchesAfter(archive, 0)) {
    const { section, ...place } = machineBatch(batch, false);
    const batches = [{ ...place, sectionBytes: section?.length ?? null }];
    runner.apply({ kind: 'apply', run: ++run, batches, bytes: section ?? new Uint8Array(0) });
    const { live, open } = decodeCatalog(machine.read(encodeCatalogQuery()));
    // The values of an open data blob are in the archived log itself.
    const closed = live.filter((id) => !open.includes(id));
    const demandAmong = (ids: readonly number[], listed: readonly number[]): void => {
      const lacking = [...ids.filter((id) => !listed.includes(id)), ...listed.filter((id) => !stored.has(id))];
      demand(lacking.length === 0, 'not-archived', () => `data blobs ${lacking} at entry ${lastIndex(batch)}`);
    };
    const added = closed.filter((id) => !before.includes(id));
    demandAmong(added, named);
    for (const name of snapshots.filter(({ index }) => index === lastIndex(batch)))
      demandAmong(live, (await archive.getSnapshot(name)).dataBlobs.live);
    before = closed;
  }
  demand(stored.size > before.length, 'not-archived', () => 'no data blob has died, so this run shows nothing');
  return before.length;
}
