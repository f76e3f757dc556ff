/** Scenarios in which a new or returning scribe must catch up with writers that do not wait for it. */
import { blobFileName } from '../../../src/storage/blobs/blob-files.ts';
import { demand } from '../violation.ts';
import type { Scribe } from './cluster.ts';
import type { SystemMutant } from './mutants.ts';
import { begin, replaceScribe, type Stage } from './stage.ts';
import type { World } from './world.ts';

const MEBIBYTE = 1024 * 1024;
const NEVER_CATCHES_UP = 'scribe-never-catches-up';
const HINDERS = 'sick-member-hinders';

const isSlowed = ({ cluster }: Stage): boolean =>
  cluster.workers.some(({ node }) => node?.status().alarms?.some(({ code }) => code === 'slow-catch-up'));

/** Demands that for `seconds` no alarm is raised, and that the writers get most of their usual 19 commands a second. */
async function demandFullSpeed(stage: Stage, seconds: number): Promise<void> {
  const { world, workload } = stage;
  const before = workload.told.length;
  demand(!(await world.until(1000 * seconds, () => isSlowed(stage))), HINDERS, () => 'writes are slowed');
  const writes = workload.told.length - before;
  demand(writes >= 12 * seconds, HINDERS, () => `${writes} writes in ${seconds} s`);
}

/**
 * The link to a new scribe is slower than the writers, so the leader must slow the writers until the scribe votes. It
 * must do the same when that scribe returns after a crash, but not while the scribe is merely slow, or is stalled.
 */
export async function slowNewcomer(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 0 }, 1, (it) => (it.workerOptions = { snapshotLogBytes: 0 }));
  const { cluster, workload } = stage;
  workload.commandBytes = 80_000;
  world.network.bytesPerMilliTo.set('s3n', 1200);
  await workload.demandWrites(30, HINDERS);
  const failure = await replaceScribe(stage, 2, async () => {}).catch((error: unknown) => error);
  demand(failure === undefined, NEVER_CATCHES_UP, () => String(failure));
  const scribe = cluster.scribes[2] as Scribe;
  await world.sleep(2000);
  await demandFullSpeed(stage, 10);

  cluster.kill(scribe);
  await world.sleep(2000);
  cluster.startAll();
  demand(await world.until(15_000, () => isSlowed(stage)), NEVER_CATCHES_UP, () => 'writes are not slowed');
  cluster.diskOf(scribe).delayMillis = Number.POSITIVE_INFINITY;
  demand(await world.until(15_000, () => !isSlowed(stage)), HINDERS, () => 'writes are slowed for a stalled scribe');
  await demandFullSpeed(stage, 3);
  cluster.diskOf(scribe).delayMillis = 0;
  const isLevel = () => (scribe.node?.status().durableIndex ?? 0) >= workload.told.at(-20)!.index;
  demand(await world.until(90_000, isLevel), NEVER_CATCHES_UP, () => 'the voter that has returned stays behind');
  await workload.check();
}

/** Returns a function that writes one more data blob to the first three scribes, and resolves with its id. */
function dataBlobWriter({ cluster }: Stage): (bytes: number) => Promise<number> {
  const { contacts } = cluster;
  const store = cluster.operator
    .load('net/rpc/data-blobs.js')
    .openDataBlobStore(contacts, () => ({ ...contacts, quorum: 2 }));
  let last = 0;
  return async (bytes) => {
    const id = ++last;
    await store.write(id, [Buffer.alloc(bytes, `data blob ${id} `)]);
    return id;
  };
}

/** Data blobs are written faster than a new scribe can sync them one at a time. The scribe must still come to vote. */
export async function busyDataBlobs(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 0 }, 1);
  const { cluster, workload } = stage;
  await workload.rest();
  const write = dataBlobWriter(stage);
  let last = 0;
  let isWriting = true;
  world.spawn(async () => {
    for (; isWriting; await world.sleep(60)) last = await write(10_000);
  });
  await world.sleep(5000);
  const before = last;
  const slowSyncs = async (): Promise<void> => {
    cluster.diskOf({ name: 's3n' } as Scribe).blobs.syncMillis = 100;
  };
  const failure = await replaceScribe(stage, 2, slowSyncs).catch((error: unknown) => error);
  isWriting = false;
  demand(failure === undefined, NEVER_CATCHES_UP, () => String(failure));
  const { files } = cluster.diskOf(cluster.scribes[2] as Scribe).blobs;
  for (let id = 1; id <= before; id++)
    demand(files.has(blobFileName(id)), 'lost-data-blob', () => `the new voter lacks data blob ${id}`);
}

/** A voter has missed large data blobs. It fetches them from a single donor, at more than half the link's speed. */
export async function missedDataBlobs(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 0 }, 1);
  const { cluster, workload } = stage;
  const [, other, scribe] = cluster.scribes as [Scribe, Scribe, Scribe];
  const count = 5;
  const bytes = 9 * MEBIBYTE;
  const bytesPerMilli = 1_000_000;
  await workload.rest();
  cluster.kill(scribe);
  const write = dataBlobWriter(stage);
  for (let written = 0; written < count; written++) await write(bytes);
  cluster.kill(other);
  world.network.bytesPerMilliTo.set(scribe.name, bytesPerMilli);
  cluster.startScribe(scribe);
  await world.until(10_000, () => (scribe.node?.status().dataBlobs.missing ?? 0) > 0, 1);
  const held = () => scribe.node?.status().dataBlobs.held;
  const isDone = await world.until((2 * count * bytes) / bytesPerMilli, () => held() === count, 1);
  demand(isDone, NEVER_CATCHES_UP, () => `it has ${held()} of ${count} data blobs`);
}

const mutant = (
  name: string,
  scenario: SystemMutant['scenario'],
  caughtBy: string,
  patch: SystemMutant['patches'][0],
) => ({ name, scenario, caughtBy, seed: 1, patches: [patch] }) as SystemMutant;
const THROTTLE = 'node/worker/proposals/catch-up-throttle.js';
const REPAIR = 'node/scribe/blobs/repair.js';

export const CATCH_UP_MUTANTS: readonly SystemMutant[] = [
  mutant('writes are not slowed for a scribe that cannot catch up', 'slowNewcomer', NEVER_CATCHES_UP, {
    file: THROTTLE,
    find: "throttle.limit(limit, 'catchUp');",
    replace: 'throttle;',
  }),
  mutant('writes are slowed for every slow voter', 'slowNewcomer', HINDERS, {
    file: THROTTLE,
    find: 'commitBefore === null || !isLinked || isJoining',
    replace: 'true',
  }),
  mutant('a scribe fetches one data blob at a time', 'busyDataBlobs', NEVER_CATCHES_UP, {
    file: REPAIR,
    find: 'DATA_BLOBS_AT_ONCE = 4',
    replace: 'DATA_BLOBS_AT_ONCE = 1',
  }),
  mutant('a joining scribe may lack only one data blob', 'busyDataBlobs', NEVER_CATCHES_UP, {
    file: REPAIR,
    find: 'SHORT_ROUND_MILLIS = 1000',
    replace: 'SHORT_ROUND_MILLIS = -1',
  }),
  mutant('a voter fetches missing data blobs with a rate limit', 'missedDataBlobs', NEVER_CATCHES_UP, {
    file: REPAIR,
    find: 'isMissing || options.isJoining()',
    replace: 'options.isJoining()',
  }),
  mutant('concurrent fetches overload their donor', 'missedDataBlobs', NEVER_CATCHES_UP, {
    file: REPAIR,
    find: '{ onLost, shared }',
    replace: '{ onLost }',
  }),
];
