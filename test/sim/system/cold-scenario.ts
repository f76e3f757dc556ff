/** Scenarios for tiering, in which scribes with small disks delete their copies of data blobs that the archive has. */
import { logsStats } from '../../../src/apps/logs/server/status.ts';
import type { ScriptoriumError } from '../../../src/index.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { idOfFile } from '../../../src/storage/blobs/blob-files.ts';
import { demand } from '../violation.ts';
import { ARCHIVE, leaderOf, start, withFailingStore } from './archive-scenarios.ts';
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

/** The archive's path is a local folder on each worker. It must never get the only copy of a record. */
export async function unsharedFolder(world: World): Promise<void> {
  world.bucket.isApart = true;
  const { cluster } = await start(
    world,
    (cluster) => {
      const flushing = { flushBytes: 128 * KIBIBYTE, flushMillis: 500 };
      cluster.workerOptions = {
        archive: { ...ARCHIVE, tiering: true },
        machine: cluster.operator.load('logs.js').NAMED_LOGS,
        flushing,
      };
    },
    2,
  );
  for (const scribe of cluster.scribes) cluster.diskOf(scribe).capacityBytes = DISK_BYTES;
  const bulk = (await new LogWorkload(cluster).connect('bulk')).log('bulk');
  const isRefused = () =>
    /no data blob leaves.*another folder/.test(archiveStats(leaderOf(cluster))?.progress?.lastError ?? '');
  for (let count = 1; !isRefused(); count++) {
    await codeOf(bulk.append(recordOf(count)));
    await world.sleep(100);
    demand(
      leaderOf(cluster)?.configuration.coldThrough === undefined,
      'record-lost',
      () => 'data blobs are on one disk only',
    );
    demand(count < 1000, PROGRESS, () => 'no data blob is due to leave');
  }
  const isTold = await world.until(20_000, async () => (await cluster.alarms()).includes('failing-archive'));
  demand(isTold, 'healthy-while-archive-fails', () => 'no alarm');
}
