/** Scenarios for named logs, whose records are flushed, merged and trimmed while servers fail. */
import { type Catalog, decodeCatalog, encodeCatalogQuery } from '../../../src/apps/logs/format/queries.ts';
import { blobFileName, idOfFile } from '../../../src/storage/blobs/blob-files.ts';
import { demand } from '../violation.ts';
import { Cluster, type Scribe } from './cluster.ts';
import { SEGMENT_BYTES } from './edges/disk.ts';
import { KEPT_FOR_GOOD, LogWorkload } from './log-workload.ts';
import { disturb, PROGRESS, replaceScribe, rotAt, type Scene, snapshot } from './stage.ts';
import type { World } from './world.ts';

const KIBIBYTE = 1024;
/** A placeholder for the traits of the ledger, which workers with named logs do not run. */
const NO_LEDGER = { version: 1, hasDigest: false, ballastBytes: 0, flaw: 'none', flawFrom: 0 } as const;

interface LogStage extends Scene {
  readonly workload: LogWorkload;
  catalog(): Promise<Catalog>;
  /**
   * Early data blobs with records that are never trimmed. Such a blob can disappear only by being merged into another.
   */
  readonly early: readonly number[];
}

async function begin(world: World, hasOutOfLineValues = false): Promise<LogStage> {
  const random = world.random.fork();
  const flushing = { flushBytes: random.pick([64, 256]) * KIBIBYTE, flushMillis: random.pick([500, 2000]) };
  const cluster = new Cluster(world, NO_LEDGER, random.integer(1, 4));
  cluster.workerOptions = { machine: cluster.operator.load('logs.js').NAMED_LOGS, flushing };
  await cluster.format();
  cluster.startAll();
  const workload = new LogWorkload(cluster, hasOutOfLineValues);
  await workload.write();
  await workload.demandWrites(100 * KIBIBYTE, PROGRESS);
  const client = await cluster.connect('catalog');
  const catalog = async () => decodeCatalog(await client.read(encodeCatalogQuery(), { deadlineMillis: 90_000 }));
  const hasKeptRecords = (id: number): boolean =>
    cluster.scribes.some((it) => cluster.diskOf(it).blobs.files.get(blobFileName(id))?.bytes.includes(KEPT_FOR_GOOD));
  await world.until(10_000, async () => (await catalog()).live.some(hasKeptRecords));
  const early = (await catalog()).live.filter(hasKeptRecords);
  return { world, random, cluster, workload, catalog, early };
}

const dataBlobsOn = (cluster: Cluster, scribe: Scribe) =>
  [...cluster.diskOf(scribe).blobs.files].filter(([name]) => typeof idOfFile(name) === 'number');

/** Data blobs take seconds to become durable, on some disks longer than on others, and then the power fails. */
async function cutPowerWhileFlushing({ world, random, cluster }: Scene): Promise<void> {
  const folders = cluster.scribes.map((scribe) => cluster.diskOf(scribe).blobs);
  for (const folder of folders) folder.syncMillis = random.pick([300, 1500, 3000]);
  await world.sleep(random.integer(1000, 4000));
  world.note('fault: power, while data blobs are slow');
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  for (const folder of folders) folder.syncMillis = 0;
  cluster.startAll();
}

/** Each data blob rots on all scribes but one. Returns a function that tells which corrupt copies are still there. */
function rotDataBlobs({ world, random, cluster }: Scene): () => string[] {
  const copies = cluster.scribes.flatMap((scribe) =>
    dataBlobsOn(cluster, scribe).map(([name, file]) => ({ scribe, name, file })),
  );
  const keepers = new Map(copies.map(({ name }) => [name, random.pick(copies.filter((it) => it.name === name))]));
  const corrupt = copies.filter((copy) => copy !== keepers.get(copy.name));
  for (const { file } of corrupt) file.bytes[random.integer(0, file.bytes.length)]! ^= 1;
  world.note(`fault: rot in ${corrupt.length} copies of ${keepers.size} data blobs`);
  return () =>
    corrupt
      .filter(({ scribe, name, file }) => cluster.diskOf(scribe).blobs.files.get(name) === file)
      .map(({ scribe, name }) => `${scribe.name}/${name}`);
}

/**
 * Checks that no record is lost, that records were flushed and merged, and that deleting the logs frees their space.
 */
async function check({ world, cluster, workload, catalog, early }: LogStage): Promise<void> {
  await workload.check();
  await workload.demandRetention();
  const isFlushed = await world.until(10_000, async () => (await catalog()).tailBytes === 0);
  demand(isFlushed, 'never-flushed', () => 'records are still in memory');
  const { dataBlobs } = await catalog();
  const isMerged = early.some((id) => !dataBlobs.some((dataBlob) => dataBlob.id === id));
  demand(isMerged, 'never-merged', () => `all of the data blobs ${early} are still in use`);
  await demandSpaceBack(world, cluster, workload);
}

async function demandSpaceBack(world: World, cluster: Cluster, workload: LogWorkload): Promise<void> {
  await workload.deleteAll();
  const left = () =>
    cluster.scribes.flatMap((scribe) =>
      [...dataBlobsOn(cluster, scribe), ...cluster.diskOf(scribe).kept.files].map(([name]) => name),
    );
  demand(await world.until(60_000, () => left().length === 0), 'data-blobs-never-deleted', () => `${left()}`);
}

/** Crashes, pauses, cut links and power failures, also while data blobs are written. */
export async function namedLogs(world: World): Promise<void> {
  const stage = await begin(world);
  const { random, workload } = stage;
  for (let round = 0; round < 4; round++) {
    if (random.chance(0.4)) void snapshot(stage);
    await (round % 2 === 0 ? disturb(stage) : cutPowerWhileFlushing(stage));
    await workload.demandWrites(random.integer(30, 150) * KIBIBYTE, PROGRESS);
  }
  await check(stage);
}

/** Every scribe is replaced, and the old one stops at once. Then the data blobs rot, except for one copy of each. */
export async function lostDataBlobs(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, random, workload } = stage;
  await replaceScribe(stage, random.integer(0, cluster.scribes.length), async (old) => {
    if (random.chance(0.5)) cluster.kill(old);
    await workload.demandWrites(200 * KIBIBYTE, PROGRESS);
  });
  await disturb(stage);
  await workload.demandWrites(100 * KIBIBYTE, PROGRESS);
  // Merging would soon write all records anew, and hide it if new scribes did not get the old data blobs.
  await workload.rest();
  await workload.demandRetention();
  for (const position of cluster.scribes.keys()) await replaceScribe(stage, position, () => world.sleep(1000));
  // A scribe reads all its data blobs when it starts.
  for (const scribe of cluster.scribes) cluster.kill(scribe);
  const stillCorrupt = rotDataBlobs(stage);
  await workload.check();
  const isRepaired = await world.until(60_000, () => stillCorrupt().length === 0);
  demand(isRepaired, 'rot-never-repaired', () => `${stillCorrupt()} after a minute`);
  await check(stage);
}

const keptOn = (cluster: Cluster, scribe: Scribe) =>
  [...cluster.diskOf(scribe).kept.files.values()].filter(({ bytes }) => bytes.length > 0);

/** Large appends among small ones, while servers fail, the log is dropped, and a scribe is replaced. */
export async function outOfLineValues(world: World): Promise<void> {
  const stage = await begin(world, true);
  const { cluster, random, workload } = stage;
  for (let round = 0; round < 4; round++) {
    if (random.chance(0.5)) void snapshot(stage);
    await (round % 2 === 0 ? disturb(stage) : cutPowerWhileFlushing(stage));
    await workload.demandWrites(random.integer(100, 600) * KIBIBYTE, PROGRESS);
  }
  await replaceScribe(stage, random.integer(0, cluster.scribes.length), async (old) => cluster.kill(old));
  await workload.check();
  await workload.demandRetention();
  await demandSpaceBack(world, cluster, workload);
}

const KEPT = { records: 16, recordBytes: 200 * KIBIBYTE };

/**
 * Out-of-line values stay in kept segments when the log is dropped. One scribe misses some values, and the power fails.
 * Half of the data blobs are deleted, so that the segments are compacted, and another scribe's copies rot. In the end,
 * either of these two scribes must be able to serve all remaining records alone.
 */
export async function keptSegments(world: World): Promise<void> {
  const random = world.random.fork();
  const cluster = new Cluster(world, NO_LEDGER, random.integer(1, 3));
  // a data blob for each record, so the leader merges none
  const flushing = { flushBytes: 32 * KIBIBYTE, flushMillis: 500 };
  cluster.workerOptions = {
    retainLogBytes: 0,
    machine: cluster.operator.load('logs.js').NAMED_LOGS,
    flushing,
  };
  await cluster.format();
  cluster.startAll();
  const scene = { world, random, cluster };
  const workload = new LogWorkload(cluster);
  const [absent, unlucky] = cluster.scribes as [Scribe, Scribe];
  const recordAt = (index: number): Buffer => Buffer.alloc(KEPT.recordBytes, `#${index};`);
  const logs = await workload.connect('writer');
  const demandRecords = async (when: string): Promise<void> => {
    let count = 0;
    const read = async (): Promise<void> => {
      for await (const { bytes } of logs.log('stays').read()) if (recordAt(count + 1).equals(bytes)) count++;
    };
    const error = await read().catch(String);
    demand(count === KEPT.records, 'record-lost', () => `${count} records are right ${when}: ${error}`);
  };
  for (let index = 1; index <= KEPT.records; index++) {
    if (index === KEPT.records / 2) cluster.kill(absent);
    for (const log of ['stays', 'goes']) await logs.log(log).append(recordAt(index));
  }
  await snapshot(scene);
  await cutPowerWhileFlushing(scene);
  await demandRecords('after the log was dropped');
  const rewritten = dataBlobsOn(cluster, unlucky).length;
  demand(
    rewritten === 0 && keptOn(cluster, unlucky).length > 0,
    'out-of-line-values-written-again',
    () => `${rewritten} data blobs have files`,
  );

  for (const file of keptOn(cluster, unlucky).slice(0, 2))
    for (const share of [0.1, 0.3]) rotAt(file, Math.floor(share * SEGMENT_BYTES));
  await logs.log('goes').delete();
  await cutPowerWhileFlushing(scene);
  const bound = 1.25 * KEPT.records * KEPT.recordBytes + SEGMENT_BYTES / 2;
  const used = () =>
    cluster.scribes.map((scribe) => cluster.diskOf(scribe)).map((disk) => disk.fileBytes - disk.reservedBytes);
  demand(await world.until(60_000, () => Math.max(...used()) <= bound), 'never-compacted', () => `${used()} bytes`);
  const survivor = random.pick([absent, unlucky]);
  // The status does not show rot that has not been read yet. If the scribe is never repaired, the read below fails.
  await world.until(20_000, () => {
    const dataBlobs = survivor.node?.status().dataBlobs;
    const hasAll =
      dataBlobs !== undefined && dataBlobs.held >= KEPT.records && dataBlobs.missing + dataBlobs.damaged === 0;
    return hasAll && !keptOn(cluster, survivor).some(({ isCorrupt }) => isCorrupt);
  });
  for (const scribe of cluster.scribes.filter((it) => it !== survivor))
    for (const file of [...keptOn(cluster, scribe), ...dataBlobsOn(cluster, scribe).map(([, it]) => it)])
      file.bytes.fill(0);
  await demandRecords(`on ${survivor.name} alone`);
  await logs.log('stays').delete();
  await demandSpaceBack(world, cluster, workload);
}

const BULK = { logs: ['a', 'b', 'c'], records: 40, recordBytes: 15 * KIBIBYTE };
const bulkRecord = (log: string, index: number): Buffer => Buffer.alloc(BULK.recordBytes, `${log}#${index};`);

/**
 * A worker must send each record at most three times to each scribe, and not to readers, who fetch it from the
 * scribes. Neither rot nor a firewall in front of the scribes may change what a reader gets.
 */
export async function bulkLogs(world: World): Promise<void> {
  const random = world.random.fork();
  const flushing = { flushBytes: 1024 * KIBIBYTE, flushMillis: 500 };
  const cluster = new Cluster(world, NO_LEDGER, 1);
  const machine = cluster.operator.load('logs.js').NAMED_LOGS;
  cluster.workerOptions = { machine, flushing, snapshotLogBytes: 0 };
  await cluster.format();
  cluster.startAll();
  const workload = new LogWorkload(cluster);
  const writer = await workload.connect('writer', 1);
  for (let index = 1; index <= BULK.records; index++) {
    await Promise.all(BULK.logs.map((log) => writer.log(log).append(bulkRecord(log, index))));
    await world.sleep(random.integer(0, 400));
  }
  await world.sleep(2000);
  const readAs = async (name: string): Promise<void> => {
    const reader = await workload.connect(name);
    for (const log of BULK.logs) {
      let count = 0;
      for await (const { bytes } of reader.log(log).read())
        demand(bulkRecord(log, ++count).equals(bytes), 'record-changed', () => `${log}#${count} for ${name}`);
      demand(count === BULK.records, 'record-lost', () => `${name} reads ${count} records of ${log}`);
    }
  };
  const demandSentTo = (name: string, maxShare: number): void => {
    const sent = world.network.carried.get(`${cluster.workers[0]!.name} ${name}`) ?? Number.NaN;
    const share = sent / (BULK.logs.length * BULK.records * BULK.recordBytes);
    demand(share <= maxShare, 'bytes-sent-again', () => `the worker has sent ${name} ${share} times the records`);
  };
  await readAs('reader');
  demandSentTo('reader', 0.05);
  // A scribe gets each record in the log, when it is flushed, and when its extent is merged.
  for (const { name } of cluster.scribes) demandSentTo(name, 3.1);
  rotDataBlobs({ world, random, cluster });
  await readAs('unlucky');
  for (const { name } of cluster.scribes) world.network.part(name, 'outsider');
  await readAs('outsider');
}

const SCATTERED = { logs: 600, records: 3, recordBytes: 15 * KIBIBYTE };

/**
 * A busy client spreads small appends over so many logs that they travel as out-of-line values. Servers fail while
 * those values are merged.
 */
export async function scatteredOutOfLineValues(world: World): Promise<void> {
  const cluster = new Cluster(world, NO_LEDGER, 2);
  cluster.workerOptions = { retainLogBytes: 0, machine: cluster.operator.load('logs.js').NAMED_LOGS };
  await cluster.format();
  cluster.startAll();
  const scene = { world, random: world.random.fork(), cluster };
  const logs = await new LogWorkload(cluster).connect('writer');
  const names = Array.from({ length: SCATTERED.logs }, (_, number) => `log-${number}`);
  const recordOf = (log: string, index: number): Buffer => Buffer.alloc(SCATTERED.recordBytes, `${log}#${index};`);
  for (let index = 1; index <= SCATTERED.records; index++)
    await Promise.all(names.map((log) => logs.log(log).append(recordOf(log, index))));
  const hasOutOfLineValues = () => cluster.scribes.some((scribe) => cluster.diskOf(scribe).kept.files.size > 0);
  demand(await world.until(5000, hasOutOfLineValues), 'no-out-of-line-values', () => 'no scribe has marked a segment');
  await snapshot(scene);
  await cutPowerWhileFlushing(scene);
  await disturb(scene);
  for (const log of names.filter(() => scene.random.chance(0.2))) {
    let count = 0;
    for await (const { bytes } of logs.log(log).read())
      demand(recordOf(log, ++count).equals(bytes), 'record-changed', () => `${log}#${count}`);
    demand(count === SCATTERED.records, 'record-lost', () => `${log} has ${count} records`);
  }
}
