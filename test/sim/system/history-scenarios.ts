/**
 * Scenarios for two promises of an archive: it holds only one history, even if copies of its cluster run, and using it
 * takes no more requests as it grows old.
 */

import { ScriptoriumError } from '../../../src/base/errors.ts';
import { lastIndex } from '../../../src/core/types.ts';
import { keyOf } from '../../../src/ops/archive/format/names.ts';
import { firstOf } from '../../../src/ops/archive/lister.ts';
import { DAY_MILLIS } from '../../../src/ops/archive/plan/retention.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { SNAPSHOT_SEGMENTS } from '../../../src/ops/archive/service/uploader.ts';
import { encodeNoopBatch } from '../../../src/wire/batch/batch.ts';
import { demand } from '../violation.ts';
import {
  ARCHIVE,
  archiveOf,
  demandArchiveCaughtUp,
  demandCommands,
  demandNoHoles,
  leaderOf,
  start,
} from './archive-scenarios.ts';
import { Cluster } from './cluster.ts';
import { millisOf, OldStore } from './edges/old-store.ts';
import type { SystemMutant } from './mutants.ts';
import { PROGRESS, type Scene, snapshot } from './stage.ts';
import { Workload } from './workload.ts';
import type { World } from './world.ts';

const ONE_HISTORY = 'two-histories';
const AGELESS = 'cost-of-age';

/** Makes a copy of the cluster from its current disks, on a separate network. */
function copyOf({ world, cluster }: Scene, site: string): Cluster {
  const copy = new Cluster(world, cluster.image, 1, cluster.scribes.length, `${site}/`);
  copy.file = cluster.file;
  for (const scribe of cluster.scribes) world.disks.set(copy.directoryOf(scribe), cluster.diskOf(scribe).copy());
  return copy;
}

function killAll(cluster: Cluster): void {
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
}

async function write(workload: Workload, count = 5): Promise<void> {
  workload.commandBytes = 100;
  workload.write();
  await workload.demandWrites(count, PROGRESS);
  await workload.rest();
}

async function demandAlarm(cluster: Cluster, code: string): Promise<void> {
  const isTold = await cluster.world.until(30_000, async () => (await cluster.alarms()).includes(code), 2000);
  demand(isTold, ONE_HISTORY, () => `${cluster.site || 'the original'} has no alarm ${code}`);
}

/**
 * Runs a copy of a cluster. The copy must accept writes, and raise the alarm `code` that says why it does not archive.
 */
async function runCopy(copy: Cluster, code: string, writes?: number): Promise<void> {
  copy.startAll();
  await write(new Workload(copy), writes);
  await demandAlarm(copy, code);
  killAll(copy);
}

function verified({ world, cluster: { operator, file } }: Scene) {
  const { Archive } = operator.load('ops/archive/archive.js');
  return operator
    .load('ops/operator/archive/verify.js')
    .verifyArchive(new Archive(world.bucket.direct, file.clusterId));
}

async function demandHistoryOf(scene: Scene, workload: Workload): Promise<void> {
  const { isWhole, faults } = await verified(scene);
  demand(isWhole, ONE_HISTORY, () => faults.join());
  await demandArchiveCaughtUp(scene);
  await demandCommands(scene, workload, 0);
}

/** The store fails the puts and gets that `isRefused` picks. Call it before any server starts. */
function refuse({ bucket }: World, isRefused: (process: string, key: string) => boolean): void {
  const storeOf = bucket.storeOf.bind(bucket);
  const refusal = () => Promise.reject(new ScriptoriumError('STORE_FAILED', 'the simulated store refuses'));
  bucket.storeOf = (owner) => {
    const store = storeOf(owner);
    return {
      ...store,
      put: (key, ...rest) => (isRefused(owner.name, key) ? refusal() : store.put(key, ...rest)),
      get: (key, ...rest) => (isRefused(owner.name, key) ? refusal() : store.get(key, ...rest)),
    };
  };
}

async function quiet(world: World): Promise<[Scene, Workload]> {
  const scene = await start(world);
  const workload = new Workload(scene.cluster);
  await write(workload);
  await demandArchiveCaughtUp(scene);
  return [scene, workload];
}

/** Copies of the cluster start while the original is idle, and while it is down. No copy may write to the archive. */
export async function copiedCluster(world: World): Promise<void> {
  const [scene, workload] = await quiet(world);
  const { cluster, random } = scene;
  const beside = copyOf(scene, 'beside');
  if (random.chance(0.5)) beside.workerOptions = cluster.workerOptions;
  await runCopy(beside, 'other-history');
  await demandHistoryOf(scene, workload);
  killAll(cluster);
  await runCopy(beside, 'other-history');

  const harmless = copyOf(scene, 'harmless');
  const { puts } = world.bucket;
  harmless.addWorker();
  harmless.workerOptions = { archive: { ...ARCHIVE, readOnly: true } };
  await runCopy(harmless, 'read-only-archive', 100);
  demand(world.bucket.puts === puts, ONE_HISTORY, () => 'a read-only copy has written');

  // The copy's log stays longer than the original's, so only a comparison of entries shows that the histories differ.
  cluster.startAll();
  await write(workload);
  await demandArchiveCaughtUp(scene);
  killAll(cluster);
  harmless.workerOptions = {};
  await runCopy(harmless, 'other-history');
  cluster.startAll();
  await write(workload);
  await demandHistoryOf(scene, workload);
}

/** An object of another history appears. Later a copy takes the archive while the original cannot reach it. */
export async function rivalWriters(world: World): Promise<void> {
  let isBarred = false;
  refuse(world, (process) => isBarred && !process.startsWith('rival/'));
  const [scene, workload] = await quiet(world);
  const { cluster } = scene;
  const archive = archiveOf(scene);
  const last = (await archive.getSegment((await archive.lister().generationAt()).segments.at(-1)!)).batches.at(-1)!;
  const other = encodeNoopBatch({ ...last, firstIndex: lastIndex(last), timestampMillis: last.timestampMillis + 1 });
  const name = await archive.putSegment({ batches: [other], dataBlobs: [] });
  await demandAlarm(cluster, 'other-history');
  demand(!(await verified(scene)).isWhole, ONE_HISTORY, () => 'verify finds nothing');
  await archive.delete([keyOf(name)]);
  await write(workload);
  await demandHistoryOf(scene, workload);

  const copy = copyOf(scene, 'rival');
  const rival = [{ ...scene, cluster: copy }, new Workload(copy)] as const;
  isBarred = true;
  copy.startAll();
  await write(rival[1]);
  await demandArchiveCaughtUp(rival[0]);
  await write(workload);
  isBarred = false;
  await demandAlarm(cluster, 'other-history');
  await world.sleep(3000);
  await write(rival[1]);
  await demandHistoryOf(...rival);
}

/** The store takes everything but segments while a snapshot is taken. */
export async function slowLog(world: World): Promise<void> {
  let isStuck = false;
  refuse(world, (_, key) => isStuck && key.includes('/log/'));
  const [scene, workload] = await quiet(world);
  demandNoHoles(scene);
  isStuck = true;
  await write(workload);
  demand(await snapshot(scene), PROGRESS, () => 'no snapshot');
  await world.sleep(5000);
  isStuck = false;
  await demandHistoryOf(scene, workload);
}

/**
 * The leader must limit the segments between two snapshots. Every use of such an archive must be cheap after five
 * years.
 */
export async function oldArchive(world: World): Promise<void> {
  const [scene] = await quiet(world);
  const { cluster, random } = scene;
  killAll(cluster);
  world.jumpedMillis += SNAPSHOT_SEGMENTS * 1000;
  cluster.startAll();
  const client = await cluster.connect('load');
  await client.proposeSyntheticBatch(Array(SNAPSHOT_SEGMENTS).fill(Buffer.alloc(1)), { deadlineMillis: 60_000 });
  const hasSnapshot = () => (archiveStats(leaderOf(cluster))?.progress?.snapshotIndex ?? 0) > 0;
  demand(await world.until(30_000, hasSnapshot), AGELESS, () => 'no snapshot ends the generation');
  await client.close();
  killAll(cluster);

  const { operator } = cluster;
  const generations = Math.ceil((5 * 365.25 * 86_400) / SNAPSHOT_SEGMENTS);
  const end = generations * SNAPSHOT_SEGMENTS - 1;
  const old = random.integer(10, generations - 10) * SNAPSHOT_SEGMENTS - 2;
  const store = new OldStore(cluster.file.clusterId, end, SNAPSHOT_SEGMENTS);
  const archive = new (operator.load('ops/archive/archive.js').Archive)(store, cluster.file.clusterId);
  const demandCheap = async (what: string, expected: unknown, work: () => Promise<unknown>): Promise<void> => {
    store.lists = 1; // a command has first asked which clusters there are
    store.listed = () => demand(store.lists <= 20, AGELESS, () => `${what} takes over 20 list requests`);
    const found = await work();
    world.note(`${what}: ${store.lists} list requests`);
    demand(found === expected, 'not-archived', () => `${what} gives ${found}, not ${expected}`);
  };

  const { restoreFromArchive } = operator.load('ops/operator/archive/restore.js');
  for (const [until, index] of [
    [undefined, end],
    [{ millis: millisOf(old) }, old],
  ] as const)
    await demandCheap(`a restore of entry ${index}`, index, async () => {
      cluster.file = cluster.newFile();
      const homes = [{ scribeId: 's1', directory: cluster.directoryOf(cluster.scribes[0]!) }];
      return (await restoreFromArchive(archive, cluster.file, homes, { until })).reached.index;
    });
  await demandCheap('a new leader', end, async () => {
    const { findEnd } = operator.load('ops/archive/service/end.js');
    return (await findEnd(archive, 0, new AbortController().signal)).id.index;
  });
  await demandCheap('the change feed', old + 3, async () => {
    const { batches } = await operator.load('ops/operator/archive/history.js').historyFrom(archive, old + 3, 0);
    return (await firstOf(batches()[Symbol.asyncIterator]()))?.firstIndex;
  });
  await demandCheap('retention', true, async () => {
    const options = { days: 1, nowMillis: millisOf(SNAPSHOT_SEGMENTS) + DAY_MILLIS };
    return (await operator.load('ops/archive/prune.js').prune(archive, options)).deletedObjects > SNAPSHOT_SEGMENTS;
  });
  const begun = new Error('it has begun to read');
  const progress = (): never => {
    throw begun;
  };
  await demandCheap('the beginning of verify', begun, () =>
    operator
      .load('ops/operator/archive/verify.js')
      .verifyArchive(archive, { progress })
      .catch((error) => error),
  );
  await demandCheap('the beginning of replay', begun, () =>
    operator
      .load('ops/operator/archive/history.js')
      .historyOfOneCode(archive, undefined, progress)
      .catch((error) => error),
  );
}

const WRITER_LOCK = 'ops/archive/service/writer-lock.js';

export const HISTORY_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a leader does not wait for the holder of the writer lock',
    scenario: 'copiedCluster',
    caughtBy: ONE_HISTORY,
    seed: 1,
    patches: [{ file: WRITER_LOCK, find: "holder === '' && !this.#wasRefused", replace: 'true' }],
  },
  {
    name: 'the holder of the writer lock answers without a new entry',
    scenario: 'copiedCluster',
    caughtBy: ONE_HISTORY,
    seed: 1,
    patches: [{ file: WRITER_LOCK, find: 'this.#scribes.extend();', replace: '' }],
  },
  {
    name: 'a leader goes on with any archive that is no longer than its log',
    scenario: 'copiedCluster',
    caughtBy: ONE_HISTORY,
    seed: 1,
    patches: [{ file: WRITER_LOCK, find: 'own.term === term &&', replace: 'true ||' }],
  },
  {
    name: 'a leader trusts its writer lock for ever',
    scenario: 'rivalWriters',
    caughtBy: ONE_HISTORY,
    seed: 1,
    patches: [{ file: WRITER_LOCK, find: 'systemClock.now() >= this.#trustedUntil', replace: 'false' }],
  },
  {
    name: 'a leader does not look for objects of others',
    scenario: 'rivalWriters',
    caughtBy: ONE_HISTORY,
    seed: 1,
    patches: [{ file: WRITER_LOCK, find: 'systemClock.now() >= this.#scanAt', replace: 'false' }],
  },
  {
    name: 'readers do not compare objects that overlap',
    scenario: 'rivalWriters',
    caughtBy: ONE_HISTORY,
    seed: 1,
    patches: [{ file: 'ops/operator/archive/overlaps.js', find: '!agree(one, other)', replace: 'false' }],
  },
  {
    name: 'snapshots are listed from the first',
    scenario: 'oldArchive',
    caughtBy: AGELESS,
    seed: 1,
    patches: [{ file: 'ops/archive/lister.js', find: '(await firstOf(pointers)) ?? 0', replace: '0' }],
  },
  {
    name: 'a snapshot is archived before its log',
    scenario: 'slowLog',
    caughtBy: 'hole-in-archive',
    seed: 1,
    patches: [{ file: 'ops/archive/service/uploader.js', find: 'id.index <= (this.#index ?? 0)', replace: 'true' }],
  },
];
