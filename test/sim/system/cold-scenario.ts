/** Scenarios for tiering, in which scribes with small disks delete their copies of data blobs that the archive has. */
import { logsStats } from '../../../src/apps/logs/server/status.ts';
import type { ScriptoriumError } from '../../../src/index.ts';
import { REMEMBERED_MILLIS } from '../../../src/ops/archive/service/access-check.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { idOfFile } from '../../../src/storage/blobs/blob-files.ts';
import { demand } from '../violation.ts';
import { ARCHIVE, LEDGER, leaderOf, start, withFailingStore } from './archive-scenarios.ts';
import { Cluster } from './cluster.ts';
import { LogWorkload } from './log-workload.ts';
import { disturb, PROGRESS, replaceScribe, type Scene } from './stage.ts';
import type { World } from './world.ts';

const KIBIBYTE = 1024;
const DISK_BYTES = 6 * KIBIBYTE * KIBIBYTE;
const RECORD_BYTES = 32 * KIBIBYTE;
const recordOf = (index: number): Buffer => Buffer.alloc(RECORD_BYTES, `bulk ${index};`);

const codeOf = (call: Promise<unknown>): Promise<string | null> =>
  call.then(
    () => null,
    ({ code }: ScriptoriumError) => code,
  );

/** Checks that the store has the newest data blob that is marked as cold. */
function demandArchived({ world, cluster }: Scene): void {
  const stored = new Set([...world.bucket.objects.keys()].map((key) => Number(/\/packs\/(\d+)/.exec(key)?.[1])));
  const through = leaderOf(cluster)?.configuration.coldThrough ?? 0;
  demand(
    through === 0 || stored.has(through),
    'record-lost',
    () => `data blob ${through} is cold, and not in the store`,
  );
}

/** More records are written than the disks hold, while servers and the store fail. No record may be lost. */
export async function coldDataBlobs(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    const flushing = { flushBytes: 128 * KIBIBYTE, flushMillis: 500 };
    cluster.workerOptions = {
      archive: { ...ARCHIVE, tiering: true },
      machine: cluster.operator.load('logs.js').NAMED_LOGS,
      flushing,
    };
  });
  const { cluster, random } = scene;
  const shrinkDisks = (): void => {
    for (const scribe of cluster.scribes) cluster.diskOf(scribe).capacityBytes = DISK_BYTES;
  };
  shrinkDisks();
  const workload = new LogWorkload(cluster);
  const bulk = (await workload.connect('bulk')).log('bulk');
  let count = 0;
  const append = async (): Promise<string | null> => {
    const code = await codeOf(bulk.append(recordOf(count + 1), { at: count + 1 }));
    if (code !== null && code !== 'INDEX_TAKEN') return code;
    count++;
    return null;
  };
  const write = async (bytes: number): Promise<void> => {
    for (const goal = count + bytes / RECORD_BYTES, end = world.schedule.now + 120_000; count < goal; ) {
      const code = await append();
      demand(
        world.schedule.now < end,
        PROGRESS,
        () => `${code} at ${count}: ${logsStats(leaderOf(cluster))?.flushError}`,
      );
      await world.sleep(code === null ? 20 : 250);
    }
  };
  const read = async (limit: number): Promise<void> => {
    let index = 0;
    for await (const { bytes } of bulk.read({ limit }))
      demand(recordOf(++index).equals(bytes), 'record-changed', () => `bulk#${index}`);
    demand(index === limit, 'record-lost', () => `bulk ends at ${index} of ${limit}`);
  };

  await write(DISK_BYTES / 2);
  await disturb(scene);
  await withFailingStore(scene, 1, async () => {
    let refusal: string | null = null;
    while (refusal === null) {
      refusal = await append();
      demandArchived(scene);
      await world.sleep(10);
    }
    world.note(`the disks are full: ${refusal}`);
    demand(
      ['OVERLOADED', 'DEADLINE_BEFORE_SEND'].includes(refusal),
      'no-way-out',
      () => `full disks answer ${refusal}`,
    );
    // A worker that has just started has nothing in its cache.
    for (const worker of cluster.workers) cluster.kill(worker);
    cluster.startAll();
    const code = await codeOf(read(count));
    demand(code !== 'CORRUPT' && code !== 'RANGE_GONE', 'record-lost', () => `without the store, a read is ${code}`);
  });
  await write(DISK_BYTES / 2);
  // The workload starts only now. Against full disks, the retries of its clients would take up most of the run.
  await workload.write();
  await replaceScribe(scene, random.integer(0, cluster.scribes.length), () => write(DISK_BYTES / 8));
  shrinkDisks();
  await disturb(scene);
  await write(DISK_BYTES / 2);

  const client = await cluster.connect('admin');
  const turnOff = () => codeOf(client.changeMembers({ kind: 'archive', archive: null }));
  const move = () => codeOf(client.changeMembers({ kind: 'archive', archive: { url: '/simulated/other' } }));
  await workload.rest();
  await world.sleep(15_000);
  for (const change of [turnOff, move])
    demand((await change()) === 'CHANGE_REFUSED', 'record-lost', () => 'the only copy of cold data blobs was given up');
  const alarms = await cluster.alarms();
  demand(!alarms.some((code) => code.includes('data-blob')), 'cold-data-blobs-missed', () => `${alarms}`);
  await workload.check();
  await read(count);

  await workload.deleteAll();
  await bulk.delete();
  const held = () =>
    cluster.scribes.flatMap((it) =>
      [...cluster.diskOf(it).blobs.files.keys()].filter((name) => typeof idOfFile(name) === 'number'),
    );
  demand(await world.until(60_000, () => held().length === 0), 'data-blobs-never-deleted', () => `${held()}`);
  demand(
    await world.until(10_000, async () => (await turnOff()) === null),
    'no-way-out',
    () => 'the archive must stay',
  );
}

/**
 * Snapshots follow each other faster than a slow store takes them, and the scribes are told to keep no log behind a
 * snapshot. The archive falls behind. Data blobs must still leave the scribes, so that the writes go on.
 */
export async function coldBehindSnapshots(world: World): Promise<void> {
  const { cluster } = await start(world, (cluster) => {
    cluster.workerOptions = {
      archive: { ...ARCHIVE, tiering: true },
      machine: cluster.operator.load('logs.js').NAMED_LOGS,
      flushing: { flushBytes: 128 * KIBIBYTE, flushMillis: 500 },
      snapshotLogBytes: KIBIBYTE * KIBIBYTE,
      retainLogBytes: 0,
      retainLogMillis: 0,
    };
  });
  for (const scribe of cluster.scribes) cluster.diskOf(scribe).capacityBytes = DISK_BYTES;
  world.bucket.maxDelayMillis = world.random.pick([300, 1000, 3000]);
  const bulk = (await new LogWorkload(cluster).connect('bulk')).log('bulk');
  const progress = () => archiveStats(leaderOf(cluster))?.progress;
  const records = (2 * DISK_BYTES) / RECORD_BYTES;
  for (let count = 0, movedAt = world.schedule.now; count < records; ) {
    const code = await codeOf(bulk.append(recordOf(count + 1), { at: count + 1 }));
    if (code === null || code === 'INDEX_TAKEN') [count, movedAt] = [count + 1, world.schedule.now];
    else await world.sleep(250);
    demand(
      world.schedule.now - movedAt < 120_000,
      PROGRESS,
      () => `${code} at ${count}: ${JSON.stringify(progress())}`,
    );
  }
  demand(await world.until(120_000, () => progress()?.lagMillis === 0), PROGRESS, () => JSON.stringify(progress()));
  world.bucket.maxDelayMillis = 10;
  let index = 0;
  for await (const { bytes } of bulk.read())
    demand(recordOf(++index).equals(bytes), 'record-changed', () => `bulk#${index}`);
  demand(index === records, 'record-lost', () => `bulk ends at ${index} of ${records}`);
}

/** Starts a cluster whose scribes have small disks. Only the first `workers` of its three workers run. */
async function startSmall(world: World, workers: number, tiering = true) {
  const cluster = new Cluster(world, LEDGER, 3);
  const flushing = { flushBytes: 128 * KIBIBYTE, flushMillis: 500 };
  const machine = cluster.operator.load('logs.js').NAMED_LOGS;
  cluster.workerOptions = { archive: { ...ARCHIVE, tiering }, machine, flushing };
  await cluster.format();
  for (const scribe of cluster.scribes) {
    cluster.startScribe(scribe);
    cluster.diskOf(scribe).capacityBytes = DISK_BYTES;
  }
  for (const worker of cluster.workers.slice(0, workers)) cluster.startWorker(worker);
  const bulk = (await new LogWorkload(cluster).connect('bulk')).log('bulk');
  const coldThrough = (): number => leaderOf(cluster)?.configuration.coldThrough ?? 0;
  let count = 0;
  /** Appends records until `isDone`. An append fails if the disks are full, and the next one is then tried. */
  const writeUntil = async (what: string, isDone: () => boolean): Promise<void> => {
    for (const end = count + 1000; !isDone(); await world.sleep(100)) {
      demand(count < end, PROGRESS, () => `${what}: ${archiveStats(leaderOf(cluster))?.progress?.lastError}`);
      await codeOf(bulk.append(recordOf(++count)));
    }
  };
  const demandAlarm = async (): Promise<void> => {
    const isTold = await world.until(20_000, async () => (await cluster.alarms()).includes('failing-archive'));
    demand(isTold, 'healthy-while-archive-fails', () => 'no alarm');
  };
  return {
    cluster,
    demandAlarm,
    /** Writes until the leader gives this reason for keeping the data blobs on the scribes. None may become cold. */
    async demandRefusal(reason: RegExp): Promise<void> {
      const before = coldThrough();
      await writeUntil(`no refusal like ${reason}`, () => {
        demand(coldThrough() <= before, 'record-lost', () => 'data blobs are on one disk only');
        const error = archiveStats(leaderOf(cluster))?.progress?.lastError ?? '';
        return error.includes('no data blob leaves') && reason.test(error);
      });
      await demandAlarm();
    },
    /** Writes until a further data blob has become cold. */
    async demandEviction(): Promise<void> {
      const before = coldThrough();
      await writeUntil('no data blob leaves', () => coldThrough() > before);
    },
    async setTiering(isOn: boolean): Promise<void> {
      const admin = await cluster.connect('admin');
      await admin.changeMembers({ kind: 'archive', archive: { ...ARCHIVE, tiering: isOn } });
    },
    running: (isLeader: boolean) =>
      cluster.workers.find(({ node }) => node != null && (node.status().role === 'leader') === isLeader)!,
  };
}

/**
 * The archive's path is a local folder on each of two workers. It must never get the only copy of a record, not even
 * while one worker is away. Only the operator can say that the worker has left for good.
 */
export async function unsharedFolder(world: World): Promise<void> {
  world.bucket.isApart = true;
  const startsWithTiering = world.random.chance(0.5);
  const stage = await startSmall(world, 2, startsWithTiering);
  const { cluster, demandRefusal, running, setTiering } = stage;
  if (startsWithTiering) await demandRefusal(/another folder/);
  else await stage.demandAlarm();
  const away = running(false);
  cluster.kill(away);
  await setTiering(true);
  await demandRefusal(/not connected now/);

  world.note('the two workers take turns, so that the new leader never meets the old one');
  cluster.kill(running(true));
  cluster.startWorker(away);
  await world.until(20_000, () => leaderOf(cluster) !== undefined);
  await demandRefusal(/not connected now/);
  await world.sleep(REMEMBERED_MILLIS + 10_000);
  await demandRefusal(/turn tiering off and on again/);

  await setTiering(false);
  await setTiering(true);
  await stage.demandEviction();
}

/** Each server has a host of its own, and the workers that use the archive's folder come and go. */
export async function changingArchiveWorkers(world: World): Promise<void> {
  world.hasOneHost = false;
  const { cluster, demandRefusal, demandEviction } = await startSmall(world, 1);
  const [, second, third] = cluster.workers;
  await demandRefusal(/may be lost with it/);

  world.note('a second worker shows that the folder is shared, and leaves');
  cluster.startWorker(second!);
  await demandEviction();
  cluster.kill(second!);
  await world.sleep(10_000);
  await demandEviction();

  world.note('a later worker cannot use the folder, and leaves for good');
  world.bucket.forbidden = third!.name;
  cluster.startWorker(third!);
  await world.sleep(10_000);
  cluster.kill(third!);
  await demandRefusal(/not connected now.*forgotten after/);
  await world.sleep(REMEMBERED_MILLIS);
  await demandEviction();
}
