/** Named logs in a simulated cluster: their records are packed, merged and trimmed while servers fail. */
import { type Catalog, decodeCatalog, encodeCatalogQuery } from '../../../src/apps/logs/format/queries.ts';
import { idOfFile, packFileName } from '../../../src/storage/packs/pack-files.ts';
import { demand } from '../violation.ts';
import { Cluster, type Scribe } from './cluster.ts';
import { KEPT_FOR_GOOD, LogWitness } from './log-witness.ts';
import { disturb, PROGRESS, replaceScribe, type Scene, snapshot } from './stage.ts';
import type { World } from './world.ts';

const KIBIBYTE = 1024;
/** Workers with named logs do not run it. */
const NO_LEDGER = { version: 1, hasDigest: false, ballastBytes: 0, flaw: 'none', flawFrom: 0 } as const;

interface LogStage extends Scene {
  readonly witness: LogWitness;
  catalog(): Promise<Catalog>;
  /** Early packs with records that nobody trims. They can go only if those are merged into another. */
  readonly early: readonly number[];
}

async function begin(world: World): Promise<LogStage> {
  const random = world.random.fork();
  const packing = { packBytes: random.pick([64, 256]) * KIBIBYTE, packMillis: random.pick([500, 2000]) };
  const cluster = new Cluster(world, NO_LEDGER, random.integer(1, 4));
  cluster.workerOptions = { machine: { ...cluster.operator.load('logs.js').NAMED_LOGS, options: { packing } } };
  await cluster.format();
  cluster.startAll();
  const witness = new LogWitness(cluster);
  await witness.write();
  await witness.demandWrites(100 * KIBIBYTE, PROGRESS);
  const client = await cluster.connect('catalog');
  const catalog = async () => decodeCatalog(await client.read(encodeCatalogQuery(), { deadlineMillis: 90_000 }));
  const hasKeptRecords = (id: number): boolean =>
    cluster.scribes.some((it) => cluster.diskOf(it).packs.files.get(packFileName(id))?.bytes.includes(KEPT_FOR_GOOD));
  await world.until(10_000, async () => (await catalog()).live.length > 0);
  const early = (await catalog()).live.filter(hasKeptRecords);
  return { world, random, cluster, witness, catalog, early };
}

const packsOn = (cluster: Cluster, scribe: Scribe) =>
  [...cluster.diskOf(scribe).packs.files].filter(([name]) => idOfFile(name) !== null);

/** Packs take seconds to become durable, on some disks longer than on others, and then the power fails. */
async function cutPowerWhilePacking({ world, random, cluster }: Scene): Promise<void> {
  const folders = cluster.scribes.map((scribe) => cluster.diskOf(scribe).packs);
  for (const folder of folders) folder.syncMillis = random.pick([300, 1500, 3000]);
  await world.sleep(random.integer(1000, 4000));
  world.note('fault: power, while packs are slow');
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  for (const folder of folders) folder.syncMillis = 0;
  cluster.startAll();
}

/** Each pack rots on all scribes but one. Returns a function that tells which corrupt copies are still there. */
function rotPacks({ world, random, cluster }: Scene): () => string[] {
  const copies = cluster.scribes.flatMap((scribe) =>
    packsOn(cluster, scribe).map(([name, file]) => ({ scribe, name, file })),
  );
  const keepers = new Map(copies.map(({ name }) => [name, random.pick(copies.filter((it) => it.name === name))]));
  const corrupt = copies.filter((copy) => copy !== keepers.get(copy.name));
  for (const { file } of corrupt) file.bytes[random.integer(0, file.bytes.length)]! ^= 1;
  world.note(`fault: rot in ${corrupt.length} copies of ${keepers.size} packs`);
  return () =>
    corrupt
      .filter(({ scribe, name, file }) => cluster.diskOf(scribe).packs.files.get(name) === file)
      .map(({ scribe, name }) => `${scribe.name}/${name}`);
}

/** The promise; and that the records were packed and merged, and their space comes back when the logs are deleted. */
async function judge({ world, cluster, witness, catalog, early }: LogStage): Promise<void> {
  await witness.judge();
  await witness.demandRetention();
  const isPacked = await world.until(10_000, async () => (await catalog()).tailBytes === 0);
  demand(isPacked, 'never-packed', () => 'records are still in memory');
  const { packs } = await catalog();
  const isMerged = early.some((id) => !packs.some((pack) => pack.id === id));
  demand(isMerged, 'never-merged', () => `all of the packs ${early} are still in use`);
  await witness.deleteAll();
  const left = () => cluster.scribes.flatMap((scribe) => packsOn(cluster, scribe).map(([name]) => name));
  demand(await world.until(60_000, () => left().length === 0), 'packs-never-deleted', () => `${left()}`);
}

/** Crashes, pauses, cut links and power failures, also while packs are written. */
export async function namedLogs(world: World): Promise<void> {
  const stage = await begin(world);
  const { random, witness } = stage;
  for (let round = 0; round < 4; round++) {
    if (random.chance(0.4)) void snapshot(stage);
    await (round % 2 === 0 ? disturb(stage) : cutPowerWhilePacking(stage));
    await witness.demandWrites(random.integer(30, 150) * KIBIBYTE, PROGRESS);
  }
  await judge(stage);
}

/** Every scribe is replaced and gone at once. Then the packs rot, and one good copy of each remains. */
export async function lostPacks(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, random, witness } = stage;
  await replaceScribe(stage, random.integer(0, cluster.scribes.length), async (old) => {
    if (random.chance(0.5)) cluster.kill(old);
    await witness.demandWrites(200 * KIBIBYTE, PROGRESS);
  });
  await disturb(stage);
  await witness.demandWrites(100 * KIBIBYTE, PROGRESS);
  // Merging would soon write all records anew, and hide it if new scribes did not get the old packs.
  await witness.rest();
  await witness.demandRetention();
  for (const position of cluster.scribes.keys()) await replaceScribe(stage, position, () => world.sleep(1000));
  // A scribe reads all its packs when it starts, and otherwise only every few hours.
  for (const scribe of cluster.scribes) cluster.kill(scribe);
  const stillCorrupt = rotPacks(stage);
  await witness.judge();
  const isRepaired = await world.until(60_000, () => stillCorrupt().length === 0);
  demand(isRepaired, 'rot-never-repaired', () => `${stillCorrupt()} after a minute`);
  await judge(stage);
}

const BULK = { logs: ['a', 'b', 'c'], records: 40, recordBytes: 20 * KIBIBYTE };
const bulkRecord = (log: string, index: number): Buffer => Buffer.alloc(BULK.recordBytes, `${log}#${index};`);

/** A worker sends each large record once to each scribe, and to no reader. Neither rot nor a firewall changes what is read. */
export async function bulkLogs(world: World): Promise<void> {
  const random = world.random.fork();
  const packing = { packBytes: 1024 * KIBIBYTE, packMillis: 500 };
  const cluster = new Cluster(world, NO_LEDGER, 1);
  const machine = { ...cluster.operator.load('logs.js').NAMED_LOGS, options: { packing } };
  cluster.workerOptions = { machine, snapshotLogBytes: 0 };
  await cluster.format();
  cluster.startAll();
  const witness = new LogWitness(cluster);
  const writer = await witness.connect('writer');
  for (let index = 1; index <= BULK.records; index++) {
    await Promise.all(BULK.logs.map((log) => writer.log(log).append(bulkRecord(log, index))));
    await world.sleep(random.integer(0, 400));
  }
  await world.sleep(2000);
  const readAs = async (name: string): Promise<void> => {
    const reader = await witness.connect(name);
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
  for (const { name } of cluster.scribes) demandSentTo(name, 1.1);
  rotPacks({ world, random, cluster });
  await readAs('unlucky');
  for (const { name } of cluster.scribes) world.network.part(name, 'outsider');
  await readAs('outsider');
}
