/**
 * Scenarios that lose a cluster with named logs and an archive. The new cluster must have every record that survived.
 */
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { demand } from '../violation.ts';
import { ARCHIVE, leaderOf, start, withFailingStore } from './archive-scenarios.ts';
import type { Scribe } from './cluster.ts';
import { LogWorkload } from './log-workload.ts';
import { disturb, exportSnapshot, PROGRESS, restoreExport, type Scene, snapshot } from './stage.ts';
import type { World } from './world.ts';

const KIBIBYTE = 1024;
const SMALL_DISK_BYTES = 6 * KIBIBYTE * KIBIBYTE;
const TIERED = { ...ARCHIVE, tiering: true };
/** Every fourth record is so large that it travels as an out-of-line value. */
const recordOf = (index: number): Buffer => Buffer.alloc((index % 4 === 0 ? 80 : 8) * KIBIBYTE, `record ${index};`);

interface Site extends Scene {
  /** Resolves when so many more records are acknowledged. */
  write(records: number): Promise<void>;
  /** Starts the new cluster. It must have all records, and take more. */
  check(): Promise<void>;
}

async function begin(world: World): Promise<Site> {
  const scene = await start(world, (cluster) => {
    const flushing = { flushBytes: 128 * KIBIBYTE, flushMillis: 500 };
    cluster.workerOptions = { archive: TIERED, machine: cluster.operator.load('logs.js').NAMED_LOGS, flushing };
  });
  const connect = async () => (await new LogWorkload(scene.cluster).connect('client')).log('orders');
  let log = await connect();
  let count = 0;
  async function write(records: number): Promise<void> {
    for (const goal = count + records, end = world.schedule.now + 120_000; count < goal; await world.sleep(20)) {
      const error = await log.append(recordOf(count + 1), { at: count + 1 }).then(
        () => null,
        (cause) => cause,
      );
      if (error === null || error.code === 'INDEX_TAKEN') count++;
      demand(world.schedule.now < end, PROGRESS, () => `${error} at ${count}`);
    }
  }
  async function read(): Promise<void> {
    const found: Uint8Array[] = [];
    const readAll = async (): Promise<void> => {
      for await (const { bytes } of log.read()) found.push(Buffer.from(bytes));
    };
    const error = await readAll().catch(String);
    demand(found.length === count, 'record-lost', () => `${found.length} of ${count} are read: ${error}`);
    for (const [at, bytes] of found.entries())
      demand(recordOf(at + 1).equals(bytes), 'record-changed', () => `record ${at + 1}`);
  }
  async function check(): Promise<void> {
    const { objects } = world.bucket;
    for (const key of objects.keys()) if (!key.startsWith(scene.cluster.file.clusterId)) objects.delete(key);
    scene.cluster.startAll();
    log = await connect();
    await read();
    await write(8);
    await untilArchived(scene);
    await read();
  }
  return { ...scene, write, check };
}

async function untilArchived({ world, cluster }: Scene): Promise<void> {
  const progress = () => archiveStats(leaderOf(cluster))?.progress;
  demand(await world.until(60_000, () => progress()?.lagMillis === 0), 'archive-stalls', () =>
    JSON.stringify(progress()),
  );
}

/** Writes more than the disks hold. */
async function outgrowDisks({ world, cluster, write }: Site): Promise<void> {
  const disks = cluster.scribes.map((scribe) => cluster.diskOf(scribe));
  for (const disk of disks) disk.capacityBytes = SMALL_DISK_BYTES;
  await write(200);
  const through = () => leaderOf(cluster)?.configuration.coldThrough ?? 0;
  demand(await world.until(30_000, () => through() > 0), PROGRESS, () => 'no data blob has left the scribes');
}

/** Recovers a new cluster from the disk of one scribe, and from the archive. */
export async function recoverFrom({ world, cluster }: Scene, survivor: Scribe, capacityBytes?: number) {
  const { planRecovery, recover } = cluster.operator.load('ops/operator/offline/unsafe-recovery.js');
  await world.sleep(5000); // puts of the dead leader may still arrive
  const plan = await planRecovery([cluster.directoryOf(survivor)], false);
  world.note(`recovery: ${JSON.stringify([plan.chosen.tail, plan.through, plan.archive, plan.dataBlobs])}`);
  world.newDiskBytes = capacityBytes ?? world.newDiskBytes;
  cluster.file = await recover(plan, '/simulated/recovered', false, {
    own: capacityBytes === undefined ? undefined : TIERED,
  });
  cluster.scribes.splice(0, cluster.scribes.length, survivor);
  world.disks.set(cluster.directoryOf(survivor), world.disks.get(`/simulated/recovered/${survivor.name}`)!);
  return plan;
}

function killAll({ cluster }: Scene): void {
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
}

/** The old records are only in the archive, and the new ones only on the survivor. */
export async function survivorAhead(world: World): Promise<void> {
  const site = await begin(world);
  const { cluster, random } = site;
  const survivor = random.pick(cluster.scribes);
  await outgrowDisks(site);
  await world.sleep(10_000);
  // Only the archive can make room on full disks. If it is still behind when its store fails, writes are rightly refused.
  // After several gaps, the archive may need ORDER_MILLIS (uploader.ts) for the snapshot at which it resumes.
  await untilArchived(site);
  await withFailingStore(site, 1, async () => {
    await site.write(random.integer(1, 12));
    if (random.chance(0.5)) await snapshot(site);
    await world.sleep(random.integer(200, 1500));
    killAll(site);
  });
  const { archive, dataBlobs } = await recoverFrom(site, survivor, random.pick([undefined, 1.5 * SMALL_DISK_BYTES]));
  await site.check();
  demand(dataBlobs.lost === 0, 'record-lost', () => `the plan calls ${dataBlobs.lost} data blobs lost`);
  demand((archive?.dataBlobs ?? 0) > 0, PROGRESS, () => 'the survivor had all data blobs');
}

/** The survivor has been down for a while, and the archive has what it has missed. */
export async function survivorBehind(world: World): Promise<void> {
  const site = await begin(world);
  const { cluster, random } = site;
  const survivor = random.pick(cluster.scribes);
  await site.write(random.integer(5, 40));
  await disturb(site);
  if (random.chance(0.5)) await snapshot(site);
  await site.write(random.integer(1, 10));
  cluster.kill(survivor);
  await site.write(random.integer(1, 20));
  if (random.chance(0.5) && (await snapshot(site))) await world.sleep(random.integer(0, 20_000));
  await site.write(random.integer(0, 10));
  await untilArchived(site);
  killAll(site);
  const { dataBlobs } = await recoverFrom(site, survivor);
  await site.check();
  demand(dataBlobs.lost === 0, 'record-lost', () => `the plan calls ${dataBlobs.lost} data blobs lost`);
}

/** Old records are only in the archive when a snapshot is exported. Then all but the export is lost. */
export async function coldExport(world: World): Promise<void> {
  const site = await begin(world);
  await outgrowDisks(site);
  demand(await world.until(30_000, () => snapshot(site)), PROGRESS, () => 'no snapshot');
  // Scribes that run out of space may delete data blobs during an export. Its error then says to try again.
  const isExported = (): Promise<boolean> =>
    exportSnapshot(site).then(
      () => true,
      (error) => (error.code === 'SNAPSHOT_REFUSED' ? false : Promise.reject(error)),
    );
  demand(await world.until(30_000, isExported), PROGRESS, () => 'no export');
  await restoreExport(site);
  await site.check();
}
