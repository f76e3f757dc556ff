/**
 * Scenarios for several shards on the same scribes. Shard 0 runs the ledger. Each other shard is a named machine with
 * its own workers, and runs the ledger or named logs. Every shard's answers are checked as if it were a cluster.
 */
import { ORIGIN } from '../../../src/core/types.ts';
import type { ScriptoriumError } from '../../../src/index.ts';
import type { NamedLog } from '../../../src/logs.ts';
import { isDeletedSublog } from '../../../src/storage/journal.ts';
import { demand } from '../violation.ts';
import type { Cluster, Scribe } from './cluster.ts';
import { Process } from './edges/process.ts';
import { LogWorkload } from './log-workload.ts';
import { begin, disturb, dropLog, logOn, PROGRESS, ROUND, type Scene, type Stage, snapshot } from './stage.ts';
import { Workload } from './workload.ts';
import type { World } from './world.ts';

const KIBIBYTE = 1024;
const MEBIBYTE = 1024 * KIBIBYTE;
const PATIENCE = { deadlineMillis: 90_000 };
/** With commands of this size, a scenario takes no snapshot. */
const SMALL_COMMAND_BYTES = 16;

const machinesOf = ({ operator }: Cluster) => operator.load('ops/operator/control/machines.js');

/** Creates a machine with one shard, and returns the cluster as that shard sees it. Its workers do not run yet. */
async function createShard({ cluster }: Scene, name: string, quotaBytes?: number): Promise<Cluster> {
  const wanted = { name, shards: 1, quotaBytes };
  const { firstShard } = await machinesOf(cluster).createMachine(cluster.contacts, wanted, PATIENCE);
  return cluster.forShard(firstShard, 1);
}

async function startLedger(shard: Cluster): Promise<Workload> {
  shard.startAll();
  const workload = new Workload(shard);
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  return workload;
}

/** Each large record becomes a data blob of its own, and a snapshot lets the scribes drop the whole log. */
function startLogs(shard: Cluster): void {
  const flushing = { flushBytes: 32 * KIBIBYTE, flushMillis: 500 };
  shard.workerOptions = { machine: shard.operator.load('logs.js').NAMED_LOGS, flushing, retainLogBytes: 0 };
  shard.startAll();
}

/** A named log with large records, whose content follows from the shard and the index. */
class LargeRecords {
  count = 0;
  readonly log: NamedLog;
  /** The same log, for calls that are expected to time out. */
  readonly #hasty: NamedLog;
  readonly #shard: number;

  private constructor(shard: number, log: NamedLog, hasty: NamedLog) {
    this.#hasty = hasty;
    this.#shard = shard;
    this.log = log;
  }

  static async start(shard: Cluster): Promise<LargeRecords> {
    startLogs(shard);
    const process = new Process(shard.world, 'writer');
    const client = await shard.connect(process);
    const logWith = (options: typeof PATIENCE) => new (process.load('logs.js').NamedLogs)(client, options).log('large');
    return new LargeRecords(shard.shard, logWith(PATIENCE), logWith({ deadlineMillis: 8000 }));
  }

  async append(log = this.log): Promise<void> {
    await log.append(this.#recordAt(this.count + 1), { at: this.count + 1 });
    this.count++;
  }

  /** Appends until an append fails, or the records have `maxBytes`. Resolves with the size of the records. */
  async fill(maxBytes: number): Promise<number> {
    const { length } = this.#recordAt(0);
    try {
      while (this.count * length < maxBytes) await this.append(this.#hasty);
    } catch (error) {
      if ((error as ScriptoriumError).outcome === undefined) throw error;
    }
    return this.count * length;
  }

  async check(when: string): Promise<void> {
    let right = 0;
    const read = async (): Promise<void> => {
      for await (const { bytes } of this.log.read()) if (this.#recordAt(right + 1).equals(bytes)) right++;
    };
    const error = await read().catch(String);
    const describe = (): string => `shard ${this.#shard} has ${right} of ${this.count} records ${when}: ${error}`;
    demand(right >= this.count, 'record-lost', describe);
  }

  #recordAt(index: number): Buffer {
    return Buffer.alloc(200 * KIBIBYTE, `${this.#shard}#${index};`);
  }
}

/** All servers lose power. Some scribes also lose their commit index of shard 0, which they need not have saved. */
function cutPower({ world, random, cluster }: Scene, shards: readonly Cluster[]): void {
  world.note('fault: power, in all shards');
  for (const server of [...cluster.scribes, ...shards.flatMap(({ workers }) => workers)]) cluster.kill(server);
  for (const scribe of cluster.scribes) if (random.chance(0.7)) logOn(cluster, scribe).commitHint = ORIGIN;
  for (const shard of shards) shard.startAll();
}

async function demandReady({ world, cluster }: Scene): Promise<void> {
  const reasons = () => cluster.scribes.map(({ node }) => (node === null ? 'starting' : node.status().notReady));
  const isReady = await world.until(60_000, () => reasons().every((why) => why === null));
  demand(isReady, PROGRESS, () => `not all scribes are ready: ${reasons()}`);
}

/** Demands that no scribe keeps an entry or a file of a deleted shard. */
async function demandGone({ world, cluster }: Scene, { shard }: Cluster): Promise<void> {
  const keepers = () =>
    cluster.scribes.filter((scribe) => {
      const disk = cluster.diskOf(scribe);
      const log = disk.durable.get(shard);
      return disk.shardBlobs.has(String(shard)) || (log !== undefined && !isDeletedSublog(log.state));
    });
  const isGone = await world.until(30_000, () => keepers().length === 0);
  demand(isGone, 'deleted-shard-stays', () => `${keepers().map(({ name }) => name)} still have shard ${shard}`);
}

/**
 * The life of two machines beside shard 0. They are created while one disk is full, and another scribe crashes between
 * the first two records of a log. All three shards then serve through crashes, pauses and power cuts. One machine is
 * deleted while a scribe is down, and another machine is created.
 */
export async function shards(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 0 }, 1);
  const { cluster, random, workload } = stage;
  // Without snapshots, a scribe that loses its commit index no longer knows of any machine.
  if (random.chance(0.7)) workload.commandBytes = SMALL_COMMAND_BYTES;
  const [full, torn, absent] = cluster.scribes as [Scribe, Scribe, Scribe];
  const fullDisk = cluster.diskOf(full);
  const { capacityBytes } = fullDisk;
  fullDisk.capacityBytes = 0;
  const ledger = await createShard(stage, 'ledger');
  const logs = await createShard(stage, 'logs');
  await world.until(10_000, () => cluster.diskOf(torn).durable.has(logs.shard));
  cluster.kill(torn);
  cluster.diskOf(torn).durable.of(logs.shard).hardState = { term: 0, votedFor: null };
  const all = [cluster, ledger, logs];
  const second = await startLedger(ledger);
  startLogs(logs);
  const third = new LogWorkload(logs, true);
  await third.write();
  await third.demandWrites(50 * KIBIBYTE, PROGRESS);
  fullDisk.capacityBytes = capacityBytes;
  const demandProgress = () =>
    Promise.all([
      workload.demandWrites(5, PROGRESS),
      second.demandWrites(20, PROGRESS),
      third.demandWrites(1, PROGRESS),
    ]);

  for (const shard of [random.pick(all), null]) {
    if (random.chance(0.5)) void snapshot({ ...stage, cluster: random.pick([ledger, logs]) });
    if (shard === null) cutPower(stage, all);
    else await disturb({ ...stage, cluster: shard });
    await demandProgress();
  }
  await third.rest();
  await snapshot({ ...stage, cluster: ledger });
  await second.check();

  cluster.kill(absent);
  await machinesOf(cluster).deleteMachine(cluster.contacts, 'ledger', PATIENCE);
  // The power fails when the first scribe has marked the log as deleted, and has not removed all files yet.
  await world.until(5000, () => isDeletedSublog(cluster.diskOf(full).durable.of(ledger.shard).state), 0.2);
  // The workers of the deleted machine go on calling the scribes.
  cutPower(stage, all);
  await demandGone(stage, ledger);
  cutPower(stage, [cluster, logs]);
  const successor = await startLedger(await createShard(stage, 'sequel'));
  const [lines] = await Promise.all([successor.check(), workload.check(), third.check()]);
  demand(lines.length === successor.told.length, 'deleted-shard-stays', () => `${lines.length} commands`);
  await demandReady(stage);
}

/**
 * The large records of three shards lie in the same segments, and stay there when the logs are dropped. One shard
 * deletes its records, and another is deleted as a whole. The third must keep all of its records, and in the end all
 * space must come back.
 */
export async function shardKeptSegments(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 0 }, 1);
  const { cluster, random, workload } = stage;
  await workload.rest();
  const all = [await createShard(stage, 'stays'), await createShard(stage, 'trims'), await createShard(stage, 'goes')];
  const [stays, trims, goes] = await Promise.all(all.map(LargeRecords.start));
  for (let round = 0; round < 8; round++) for (const records of [stays!, trims!, goes!]) await records.append();
  // The journal gives up a segment only when every shard has dropped its values there.
  for (const shard of all) await snapshot({ ...stage, cluster: shard });
  cutPower(stage, [cluster, ...all]);
  const keptBytes = () => cluster.scribes.map((scribe) => cluster.diskOf(scribe).kept.bytes);
  const areKept = await world.until(30_000, () => Math.min(...keptBytes()) > 0);
  demand(areKept, 'out-of-line-values-written-again', () => `the kept segments have ${keptBytes()} bytes`);

  await trims!.log.delete();
  await world.sleep(random.integer(5000, 15_000));
  await Promise.all([stays!.check('after another shard has deleted its records'), goes!.check('before its deletion')]);
  await machinesOf(cluster).deleteMachine(cluster.contacts, 'goes', PATIENCE);
  for (const worker of all[2]!.workers) cluster.kill(worker);
  await world.sleep(random.skewed(1, 1000));
  cutPower(stage, [cluster, all[0]!, all[1]!]);
  await demandGone(stage, all[2]!);
  await demandReady(stage);
  await stays!.check('after another machine was deleted');
  await stays!.log.delete();
  const isFree = await world.until(60_000, () => Math.max(...keptBytes()) === 0);
  demand(isFree, 'data-blobs-never-deleted', () => `the kept segments still have ${keptBytes()} bytes`);
  await workload.check();
}

const DISK_BYTES = 32 * MEBIBYTE;
const QUOTA_BYTES = 4 * MEBIBYTE;

/**
 * Two shards write without end, one with a quota of its own and one with the default. Shard 0 must not notice. Then
 * another program fills the disks for a while. Deleting records, and raising the quota, let the two shards go on.
 */
export async function shardQuotas(world: World): Promise<void> {
  world.newDiskBytes = DISK_BYTES;
  const stage = await begin(world, { ballastBytes: 0 }, 1);
  const { cluster, workload } = stage;
  await workload.rest();
  const limited = await LargeRecords.start(await createShard(stage, 'limited', QUOTA_BYTES));
  const greedy = await LargeRecords.start(await createShard(stage, 'greedy'));
  await Promise.all([limited.append(), greedy.append()]);
  const [limitedBytes, greedyBytes] = await Promise.all([limited.fill(DISK_BYTES), greedy.fill(DISK_BYTES)]);
  world.note(`the shards have stopped at ${limitedBytes} and ${greedyBytes} bytes`);
  workload.write();
  for (let written = 0; written < 2 * ROUND; written += 10)
    await workload.demandWrites(10, 'shard-harms-another', 3000);
  await workload.rest();
  // A scribe learns that a quota is reached only after the append that has reached it.
  demand(limitedBytes <= 1.5 * QUOTA_BYTES, 'quota-exceeded', () => `${limitedBytes} bytes were acknowledged`);
  demand(greedyBytes > DISK_BYTES / 3, PROGRESS, () => `a shard without a quota has stopped at ${greedyBytes} bytes`);
  const alarms = await cluster.alarms();
  demand(alarms.includes('full-quota'), 'quota-not-shown', () => `the alarms are ${alarms}`);

  const disks = cluster.scribes.map((scribe) => cluster.diskOf(scribe));
  for (const disk of disks) disk.capacityBytes -= disk.freeBytes;
  workload.write();
  await world.sleep(5000);
  for (const disk of disks) disk.capacityBytes = DISK_BYTES;
  await workload.demandWrites(10, PROGRESS, 30_000);
  await workload.rest();
  await Promise.all([limited.check('at its quota'), greedy.check('at its quota')]);
  await greedy.log.delete();
  await machinesOf(cluster).setMachineQuota(cluster.contacts, 'limited', 3 * QUOTA_BYTES, PATIENCE);
  // The append that has timed out may have taken effect since.
  for (let count = 0; count < 10; count++) await limited.log.append(Buffer.alloc(200 * KIBIBYTE));
  await workload.check();
}

/** Starts a scribe on a blank disk, and has shard 0 put it in the place of the scribe at `position`. */
async function replaceInFirstShard({ world, cluster }: Scene, position: number, port: number): Promise<Scribe> {
  const { findLeader, nonVoterAt } = cluster.operator.load('ops/operator/control/members.js');
  const old = cluster.scribes[position] as Scribe;
  const fresh = { name: `${old.name}n`, port, process: null, node: null };
  const { formatNonVoter } = cluster.operator.load('ops/operator/files/cluster-file.js');
  await formatNonVoter(cluster.file, fresh.name, cluster.directoryOf(fresh));
  cluster.startScribe(fresh);
  await world.sleep(500);
  const leader = await findLeader(cluster.contacts, PATIENCE.deadlineMillis);
  const member = await nonVoterAt(`127.0.0.1:${port}`, cluster.contacts, leader.status.configuration);
  world.note(`${fresh.name} replaces ${old.name}`);
  const client = await cluster.connect('replacer');
  await client.changeMembers({ kind: 'replace', scribeId: old.name, member }, PATIENCE);
  await client.close();
  cluster.scribes[position] = fresh;
  return old;
}

/** Three shards with acknowledged writes. The last of them is at rest, and has no worker. */
async function beginWithStoppedShard(
  world: World,
): Promise<Stage & { busy: Workload; idle: Workload; stopped: Cluster }> {
  const stage = await begin(world, { ballastBytes: 0 }, 1);
  const running = await createShard(stage, 'busy');
  const stopped = await createShard(stage, 'idle');
  const [busy, idle] = await Promise.all([startLedger(running), startLedger(stopped)]);
  busy.commandBytes = SMALL_COMMAND_BYTES;
  await idle.rest();
  if (stage.random.chance(0.5)) await snapshot({ ...stage, cluster: stopped });
  for (const worker of stopped.workers) stopped.kill(worker);
  return { ...stage, busy, idle, stopped };
}

/**
 * A rollout replaces every host: one disk is wiped, and the others are given up one by one. The operator only waits for
 * all scribes to be ready. One shard has no worker during the first replacement, and gets one back only if the rollout
 * is stuck. The new scribes learn of the machines from a snapshot.
 */
export async function shardReplacements(world: World): Promise<void> {
  const stage = await beginWithStoppedShard(world);
  const { cluster, random, workload, busy, idle, stopped } = stage;
  await dropLog(stage);
  workload.commandBytes = SMALL_COMMAND_BYTES;
  const isReady = () => cluster.scribes.every(({ node }) => node?.status().notReady === null);
  const wiped = random.integer(0, 2);
  for (const [position, { port }] of [...cluster.scribes].entries()) {
    if (position === wiped) cluster.kill(cluster.scribes[position]!);
    const old = await replaceInFirstShard(stage, position, position === wiped ? port : port + 10);
    if (!(await world.until(8000, isReady))) {
      await busy.demandWrites(5, 'shard-harms-another', 3000);
      stopped.startAll();
      await demandReady(stage);
    }
    cluster.kill(old);
  }
  await Promise.all([workload.check(), busy.check(), idle.check()]);
}

/**
 * While a shard has no worker, two of its three hosts fail one after the other, and shard 0 replaces both. Then the
 * third host fails too. The two blank disks are now a quorum of shard 0, but the other shard must wait for its own
 * voters. When those return, the shard moves to the new disks with all its data.
 */
export async function blankDisksInShard(world: World): Promise<void> {
  const stage = await beginWithStoppedShard(world);
  const { cluster, workload, busy, idle, stopped } = stage;
  workload.commandBytes = SMALL_COMMAND_BYTES;
  const olds: Scribe[] = [];
  for (const position of [0, 1]) {
    const { port } = cluster.scribes[position]!;
    cluster.kill(cluster.scribes[position]!);
    olds.push(await replaceInFirstShard(stage, position, port + 10));
    const { node } = cluster.scribes[position]!;
    const hasFollowed = await world.until(60_000, () => {
      const summary = node?.status().shards?.[0];
      return summary?.state === 'ok' && !summary.isChanging;
    });
    demand(hasFollowed, PROGRESS, () => 'the shard with a worker has not followed the replacement');
  }
  cluster.kill(cluster.scribes[2]!);
  for (const worker of stopped.workers) stopped.startWorker(worker);
  const client = await stopped.connect('prober');
  const state = await client.read(Buffer.of(0), { deadlineMillis: 10_000 }).then(Buffer.from, () => null);
  demand(state === null, 'blank-disk-votes', () => `blank disks have elected a leader, whose state is ${state}`);
  await client.close();
  await busy.demandWrites(5, 'shard-harms-another', 3000);

  for (const old of olds) cluster.startScribe(old);
  cluster.startAll();
  await demandReady(stage);
  for (const server of [...olds, cluster.scribes[2]!]) cluster.kill(server);
  await Promise.all([workload.check(), busy.check(), idle.check()]);
}
