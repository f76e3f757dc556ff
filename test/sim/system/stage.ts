/** The building blocks of scenarios: a cluster under load, and the faults that it can suffer. */
import { crc32 } from 'node:zlib';
import { CLUSTER_SUBLOG } from '../../../src/storage/journal-types.ts';
import type { Random } from '../../../src/tools/stress/random.ts';
import { demand } from '../violation.ts';
import { Cluster, type Scribe, SNAPSHOT_LOG_BYTES } from './cluster.ts';
import type { File } from './edges/folder.ts';
import type { Log } from './edges/log.ts';
import type { Process } from './edges/process.ts';
import { EXPORT_URL } from './edges/store.ts';
import type { Traits } from './ledger.ts';
import { COMMAND_BYTES, Workload } from './workload.ts';
import type { World } from './world.ts';

/** The number of commands that fill the log up to the size that triggers a snapshot. */
export const ROUND = Math.ceil(SNAPSHOT_LOG_BYTES / COMMAND_BYTES);
export const FLAWS = ['loses-first', 'loses-last', 'restores-less', 'throws'] as const;
export const PROGRESS = 'no-progress-after-faults';

/** A running cluster, with all that is needed to inject faults into it. */
export interface Scene {
  readonly world: World;
  readonly random: Random;
  readonly cluster: Cluster;
}

export interface Stage extends Scene {
  readonly workload: Workload;
}

export async function begin(
  world: World,
  traits: Partial<Traits> = {},
  workers?: number,
  prepare?: (cluster: Cluster) => void,
): Promise<Stage> {
  const random = world.random.fork();
  const sound = { version: 1, hasDigest: random.chance(0.5), ballastBytes: random.pick([0, 300_000]) };
  const cluster = new Cluster(
    world,
    { ...sound, flaw: 'none', flawFrom: 0, ...traits },
    workers ?? random.integer(1, 4),
  );
  world.note(`${cluster.workers.length} workers with ${JSON.stringify(cluster.image)}`);
  prepare?.(cluster);
  await cluster.format();
  cluster.startAll();
  const workload = new Workload(cluster);
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  return { world, random, cluster, workload };
}

/** One server crashes, pauses or is cut off for a while, or the power fails everywhere. */
export async function disturb({ world, random, cluster }: Scene): Promise<void> {
  const all = [...cluster.scribes, ...cluster.workers];
  const server = random.pick(all);
  const process = server.process as Process;
  const fault = random.pick(['crash', 'crash', 'pause', 'cut', 'power']);
  world.note(`fault: ${fault} ${fault === 'power' ? '' : server.name}`);
  if (fault === 'pause') process.pause();
  else if (fault === 'cut') process.isCutOff = true;
  else for (const victim of fault === 'power' ? all : [server]) cluster.kill(victim);
  await world.sleep(random.skewed(50, 8000));
  process.resume();
  process.isCutOff = false;
  cluster.startAll();
  await world.sleep(random.integer(0, 3000));
}

/** Has a snapshot taken. Resolves with false if that fails. */
export function snapshot({ world, cluster }: Scene): Promise<boolean> {
  const { takeSnapshot } = cluster.operator.load('ops/operator/control/snapshots.js');
  return takeSnapshot(cluster.contacts).then(
    () => true,
    (error: unknown) => {
      world.note(`no snapshot: ${error}`);
      return false;
    },
  );
}

export const exportSnapshot = ({ cluster }: Scene): Promise<unknown> =>
  cluster.operator.load('ops/operator/archive/export.js').exportSnapshot(cluster.contacts, EXPORT_URL);

/** Ends all servers, and gives the scribes the directories of a new cluster that begins with the export. */
export async function restoreExport({ cluster }: Scene, url = EXPORT_URL): Promise<void> {
  const { withArchive } = cluster.operator.load('ops/operator/archive/open.js');
  const { restoreFromArchive } = cluster.operator.load('ops/operator/archive/restore.js');
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  cluster.file = cluster.newFile();
  const homes = cluster.scribes.map((scribe) => ({ scribeId: scribe.name, directory: cluster.directoryOf(scribe) }));
  cluster.file = (await withArchive({ url }, (it) => restoreFromArchive(it, cluster.file, homes))).cluster;
}

/**
 * Starts a blank scribe and waits for `meanwhile`. Then replaces the scribe at `position` by it, and kills the old one.
 */
export async function replaceScribe(
  { world, cluster }: Scene,
  position: number,
  meanwhile: (old: Scribe) => Promise<void>,
  isAtOldAddress = false,
): Promise<void> {
  const { findLeader, nonVoterAt, completeMembershipChange } = cluster.operator.load('ops/operator/control/members.js');
  const old = cluster.scribes[position] as Scribe;
  const fresh = { name: `${old.name}n`, port: old.port + (isAtOldAddress ? 0 : 10), process: null, node: null };
  if (isAtOldAddress) cluster.kill(old);
  await cluster.operator
    .load('ops/operator/files/cluster-file.js')
    .formatNonVoter(cluster.file, fresh.name, cluster.directoryOf(fresh));
  cluster.startScribe(fresh);
  await meanwhile(old);
  await world.until(5000, () => fresh.node !== null); // the command `members replace` also waits for a starting scribe
  const { contacts } = cluster;
  const leader = await findLeader(contacts);
  const member = await nonVoterAt(`127.0.0.1:${fresh.port}`, contacts, leader.status.configuration);
  world.note(`${fresh.name} replaces ${old.name}`);
  const change = { kind: 'replace', scribeId: old.name, member } as const;
  await completeMembershipChange(contacts, { leader, change, deadlineMillis: 60_000 });
  cluster.kill(old);
  cluster.scribes[position] = fresh;
}

export const logOn = (cluster: Cluster, scribe: Scribe): Log => cluster.diskOf(scribe).durable.of(CLUSTER_SUBLOG);

/** Writes until every scribe has dropped log, so that the state depends on a snapshot. */
export async function dropLog({ world, cluster }: Stage): Promise<void> {
  const isDropped = await world.until(20_000, () => cluster.scribes.every((it) => logOn(cluster, it).start.index > 0));
  demand(isDropped, 'log-unbounded', () => 'a scribe has dropped nothing in 20 s of writes');
}

/** The files of a scribe's snapshots and bundles, including their labels. */
export const objectsOn = (cluster: Cluster, scribe: Scribe): [string, File][] =>
  [...cluster.diskOf(scribe).blobs.files].filter(([name]) => /^[\da-f]{64}\./.test(name));

export function rotAt(file: File, position: number): void {
  file.bytes[position]!++;
  file.isCorrupt = true;
}

/** Damages objects on every scribe. Each block stays whole on one scribe at least, and each label on two. */
export function rotObjects({ world, random, cluster }: Stage): void {
  const salt = random.integer(0, 2 ** 32);
  const unlucky = random.integer(0, 2 * cluster.scribes.length);
  for (const [position, scribe] of cluster.scribes.entries()) {
    for (const [name, file] of objectsOn(cluster, scribe)) {
      const isLabel = name.endsWith('.label');
      for (let at = 40; at < 0.9 * file.bytes.length; at += isLabel ? file.bytes.length / 2 : 100_000) {
        const mayRot = isLabel
          ? position === unlucky
          : position !== crc32(`${name} ${at}`, salt) % cluster.scribes.length;
        if (mayRot && random.chance(0.7)) rotAt(file, at);
      }
    }
    world.note(
      `fault: rot on ${scribe.name} in ${objectsOn(cluster, scribe).filter(([, file]) => file.isCorrupt).length} files`,
    );
  }
}

/** Makes a scribe slow, stalled, full or silent. Returns a function that cures it. */
export function sicken({ world, random, cluster }: Stage, scribe: Scribe): () => void {
  const disk = cluster.diskOf(scribe);
  const process = scribe.process as Process;
  const { capacityBytes } = disk;
  const fault = random.pick(['slow', 'stalled', 'full', 'paused']);
  world.note(`fault: ${scribe.name} is ${fault}`);
  if (fault === 'full')
    disk.capacityBytes = disk.usedBytes + disk.fileBytes + random.integer(0, 10 * SNAPSHOT_LOG_BYTES);
  else if (fault === 'paused') process.pause();
  else disk.delayMillis = fault === 'slow' ? random.integer(500, 5000) : Number.POSITIVE_INFINITY;
  return () => {
    world.note(`${scribe.name} is cured`);
    Object.assign(disk, { capacityBytes, delayMillis: 0 });
    process.resume();
  };
}

/** Twice the bound, and what is written in the seconds in which a leader notices that and a snapshot is taken. */
const MAX_LOG_BYTES = 2.5 * SNAPSHOT_LOG_BYTES;

/** Fills the log several times. Writes never stop, and the logs of these scribes stay bounded. */
export async function writeWithinBounds({ cluster, workload }: Stage, healthy: readonly Scribe[]): Promise<void> {
  for (let written = 0; written < 3 * ROUND; written += 10) {
    await workload.demandWrites(10, 'sick-member-hinders', 3000);
    for (const scribe of healthy) {
      const { bytes } = logOn(cluster, scribe);
      demand(bytes <= MAX_LOG_BYTES, 'log-unbounded', () => `${scribe.name} has ${bytes} bytes of log`);
    }
  }
}
