/**
 * The list of all scenarios, and those scenarios that have no file of their own. Most end with `workload.check()`,
 * which verifies that new workers rebuild a state that explains every acknowledged answer.
 */

import { hashOf } from '../../../src/node/machine/code.ts';
import { blobFileName } from '../../../src/storage/blobs/blob-files.ts';
import { demand } from '../violation.ts';
import { archive, archivedDataBlobs, archiveGaps, archiveLosses, archiveRetention } from './archive-scenarios.ts';
import { bodies } from './body-scenario.ts';
import { bursts } from './burst-scenario.ts';
import { busyDataBlobs, missedDataBlobs, slowNewcomer } from './catch-up-scenarios.ts';
import { chunkedSnapshots, chunksOnSmallDisks, copiedChunks } from './chunk-scenarios.ts';
import { agedSnapshot, clocks, foundersClock, loneClock, restorersClock } from './clock-scenarios.ts';
import { SNAPSHOT_LOG_BYTES } from './cluster.ts';
import { changingArchiveWorkers, coldBehindSnapshots, coldDataBlobs, unsharedFolder } from './cold-scenario.ts';
import { logContract } from './contract-scenario.ts';
import { Process } from './edges/process.ts';
import { epochs, heldRestore } from './epoch-scenarios.ts';
import { fleetAct, fleetLife } from './fleet-scenarios.ts';
import { frozenSnapshots } from './frozen-scenario.ts';
import { gatheredLog } from './gathering-scenario.ts';
import { healthy } from './healthy-scenario.ts';
import { copiedCluster, oldArchive, rivalWriters, slowLog } from './history-scenarios.ts';
import { heldLogs, placedShard } from './hold-scenarios.ts';
import { idleWorkers } from './idle-scenario.ts';
import { POISON, sourceOf } from './ledger.ts';
import {
  bulkLogs,
  keptSegments,
  lostDataBlobs,
  namedLogs,
  outOfLineValues,
  scatteredOutOfLineValues,
} from './log-scenarios.ts';
import {
  grownNode,
  heldDeploy,
  imageOfOnlyVoter,
  mislistedNode,
  movedNodes,
  movedWhileGrowing,
  silentFormerAddresses,
  stalledExchange,
  wipedNode,
} from './node-scenarios.ts';
import { jobQueue } from './queue-scenario.ts';
import {
  abandonedNewcomers,
  halfCopiedNewcomer,
  replacedHosts,
  returningNode,
  rolledBackMajority,
} from './reconciler-scenarios.ts';
import { coldExport, survivorAhead, survivorBehind } from './recovery-scenarios.ts';
import {
  divergedReplay,
  hiddenDifference,
  nodeUpgrade,
  replayedCodeUpgrade,
  restoredReplay,
  uncheckedTail,
} from './replay-scenarios.ts';
import { lateSkip, missedCodeUpgrade, reusedAddress, sharedPorts } from './restart-scenarios.ts';
import { rollback } from './rollback-scenario.ts';
import { rollouts } from './rollout-scenario.ts';
import {
  foreignDataBlobs,
  lastHolder,
  lossAndGap,
  lostSegments,
  partialRestore,
  repairedDataBlobs,
  repairedHistory,
  tiering,
  unarchivedLoss,
  unmountedShare,
} from './scrub-scenarios.ts';
import { blankDisksInShard, shardKeptSegments, shardQuotas, shardReplacements, shards } from './shard-scenarios.ts';
import { busySmallState } from './small-state-scenario.ts';
import {
  begin,
  disturb,
  dropLog,
  exportSnapshot,
  FLAWS,
  logOn,
  objectsOn,
  PROGRESS,
  ROUND,
  replaceScribe,
  restoreExport,
  rotAt,
  rotObjects,
  sicken,
  snapshot,
  writeWithinBounds,
} from './stage.ts';
import { costlyCommands, fatalEntry, roughStarts, slowCopiers } from './start-scenarios.ts';
import { failingTimers } from './timer-scenarios.ts';
import { typedDeploys } from './typed-deploy-scenario.ts';
import { commandOf } from './workload.ts';
import type { World } from './world.ts';
import { nearReads, spares, zoneLoss } from './zone-scenarios.ts';

const MEBIBYTE = 1024 * 1024;
const QUORUM = 2;
const contentOf = (id: number): Buffer => Buffer.alloc(1 + ((id * 377_717) % MEBIBYTE), `data blob ${id} `);

/**
 * The power fails at any moment while data blobs are written directly, without named logs. Then they fill the disks.
 */
async function dataBlobs(world: World): Promise<void> {
  const { cluster, workload, random } = await begin(world, { ballastBytes: 0 });
  const { contacts, scribes } = cluster;
  const store = cluster.operator
    .load('net/rpc/data-blobs.js')
    .openDataBlobStore(contacts, () => ({ ...contacts, quorum: QUORUM }));
  const stored: number[] = [];
  let last = 0;
  /** Resolves with the code of the error, or null. */
  const write = (id = ++last): Promise<string | null> =>
    store.write(id, [contentOf(id)]).then(
      () => {
        stored.push(id);
        return null;
      },
      ({ code }) => code,
    );
  const allAre = (holds: (held: number) => boolean): Promise<boolean> =>
    world.until(60_000, () => scribes.every(({ node }) => node !== null && holds(node.status().dataBlobs.held)));

  for (let cut = 0; cut < 6; cut++) {
    await allAre(() => true);
    const writing = write();
    await (cut % 2 === 0 ? writing : world.sleep(random.integer(0, 12)));
    for (const scribe of scribes) cluster.kill(scribe);
    await writing;
    for (const id of stored) {
      const copies = scribes.map((scribe) => cluster.diskOf(scribe).blobs.files.get(blobFileName(id))?.bytes);
      const whole = copies.filter((bytes) => bytes?.subarray(0, contentOf(id).length).equals(contentOf(id)));
      demand(whole.length >= QUORUM, 'lost-data-blob', () => `data blob ${id} is on ${whole.length} disks`);
    }
    cluster.startAll();
  }
  await allAre(() => true);
  for (const id of stored)
    demand(
      contentOf(id).equals(await store.read(id, 0, contentOf(id).length)),
      'lost-data-blob',
      () => `data blob ${id} differs`,
    );

  for (const disk of scribes.map((scribe) => cluster.diskOf(scribe)))
    disk.capacityBytes = disk.usedBytes + disk.fileBytes + 16 * MEBIBYTE;
  let refusal: string | null = null;
  while (refusal === null) refusal = await write();
  demand(refusal === 'NO_SPACE', 'no-way-out', () => `a full disk answers ${refusal}`);
  await workload.demandWrites(50, 'no-way-out');
  // Not a byte is left now, so the scribes must delete before they can note the catalog.
  const capacities = scribes.map((scribe) => cluster.diskOf(scribe).capacityBytes);
  for (const scribe of scribes) cluster.diskOf(scribe).capacityBytes = 0;
  await store.retain({ index: Number.MAX_SAFE_INTEGER, through: last, live: [], open: [] });
  demand(await allAre((held) => held === 0), 'no-way-out', () => 'a full disk deletes no data blobs');
  for (const [position, scribe] of scribes.entries()) cluster.diskOf(scribe).capacityBytes = capacities[position]!;
  demand((await write()) === null, 'no-way-out', () => 'no data blob is taken after all were deleted');
  store.close();
  await workload.demandWrites(5, PROGRESS);
  await workload.check();
}

/** Crashes, pauses, cut links and power failures, also during snapshots. */
async function crashes(world: World): Promise<void> {
  const stage = await begin(world);
  while (stage.workload.told.length < 2 * ROUND && world.schedule.now < 60_000) {
    if (stage.random.chance(0.4)) void snapshot(stage);
    await world.sleep(stage.random.integer(0, 200));
    await disturb(stage);
  }
  await stage.workload.demandWrites(5, PROGRESS);
  await stage.workload.check();
  const isHealthy = await world.until(30_000, async () => (await stage.cluster.alarms()).length === 0);
  demand(isHealthy, 'unhealthy-after-faults', () => `${world.trace.at(-1)}`);
}

/**
 * The state machine's snapshots lose data beyond some size. They must not replace the log, and an alarm must report it.
 */
async function lossy(world: World): Promise<void> {
  const flawFrom = world.random.pick([3, ROUND + 40]);
  const stage = await begin(world, { flaw: world.random.pick(FLAWS), flawFrom });
  const { cluster, workload, random } = stage;
  await workload.demandWrites(flawFrom + random.pick([10, ROUND + 20]), PROGRESS);
  if (random.chance(0.5)) await workload.rest();
  await snapshot(stage);
  const isTold = await world.until(5000, async () => (await cluster.alarms()).includes('failing-snapshots'));
  if (random.chance(0.5)) {
    // The fixed code cannot be given the state, since that passes through `snapshot` of the flawed one.
    cluster.image = { ...cluster.image, version: 2, flaw: 'none' };
    for (const worker of cluster.workers) cluster.kill(worker);
    cluster.startAll();
    await world.sleep(6000);
  }
  await workload.check();
  demand(isTold, 'healthy-while-snapshots-fail', () => 'status does not find them failing');
}

/** Workers are started with other code: one by one, all at once, or only some of them. */
async function deploys(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, workload, random } = stage;
  const first = cluster.image;
  for (let round = 2; round <= 4; round++) {
    const version = random.pick([1, round, round]);
    const way = random.pick(['rolling', 'rolling', 'at once', 'half', 'files only', 'flawed']);
    const before = cluster.image;
    cluster.image = way === 'flawed' ? { ...first, version: 9, flaw: random.pick(FLAWS) } : { ...first, version };
    world.note(`deploy: ${way} ${JSON.stringify(cluster.image)}`);
    if (way === 'files only') for (const worker of cluster.workers) cluster.install(worker, cluster.image);
    else if (way === 'at once') for (const worker of cluster.workers) cluster.kill(worker);
    else
      for (const worker of way === 'half' ? cluster.workers.slice(0, 1) : cluster.workers) {
        await cluster.stop(worker);
        cluster.startWorker(worker);
        await workload.demandWrites(3, PROGRESS);
      }
    cluster.startAll();
    if (way === 'rolling' || way === 'at once') {
      const isOver = await world.until(60_000, () => workload.told.at(-1)?.answer.includes(`,${version} `) === true);
      demand(isOver, 'deploy-never-ends', () => `version ${version} does not answer`);
    }
    await workload.demandWrites(random.integer(5, 60), PROGRESS);
    if (random.chance(0.5)) await snapshot(stage);
    if (random.chance(0.3)) await disturb(stage);
    if (way === 'flawed') cluster.image = before;
  }
  await workload.check();
}

/** M07: a server or the power fails just when the first worker has obeyed the order to run other code. */
async function codeUpgrades(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, workload } = stage;
  for (let version = 2; version <= 3; version++) {
    cluster.image = { ...cluster.image, version };
    for (const worker of cluster.workers) cluster.kill(worker);
    cluster.startAll();
    const obeyed = new RegExp(`the log names the state machine.*${hashOf(sourceOf(cluster.image))}`);
    const isObeyed = await world.until(60_000, () => world.trace.some((line) => obeyed.test(line)), 2);
    demand(isObeyed, 'deploy-never-ends', () => `version ${version} is not ordered`);
    await disturb(stage);
    await workload.demandWrites(10, PROGRESS);
    const answer = workload.told.at(-1)?.answer ?? '';
    demand(answer.includes(`,${version} `), 'answer-of-other-code', () => `"${answer}" after version ${version}`);
  }
  await workload.check();
}

/**
 * M07: four workers cannot load the code that the log names, so they stop before that entry, and one of them leads. The
 * fifth must come to lead although nobody helps. It deploys their code, and they go on from its snapshot.
 */
async function missingCode(world: World): Promise<void> {
  const { cluster, workload, random } = await begin(world, { onlyOn: 'w1' }, 1);
  for (const worker of cluster.workers) cluster.kill(worker);
  const { onlyOn: _, ...image } = cluster.image;
  cluster.image = { ...image, version: 2 };
  for (let added = 0; added < 4; added++) cluster.startWorker(cluster.addWorker());
  await world.sleep(random.integer(4000, 8000));
  cluster.startAll();
  // A worker that has stopped offers its lead every two election timeouts, and the three others may be asked first.
  await workload.demandWrites(1, 'served-by-nobody', 12_000);
  const areReady = await world.until(60_000, () => cluster.workers.every(({ node }) => node?.whyNotReady() === null));
  demand(areReady, 'stopped-with-code', () => `${cluster.workers.map(({ node }) => node?.whyNotReady())}`);
  await workload.check();
}

/** M06 R33: commands kill every thread that applies them. An operator skips the entry that the workers report. */
async function poison(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, workload, random } = stage;
  const { skipEntry } = cluster.operator.load('ops/operator/control/skip.js');
  const client = await cluster.connect('poisoner');
  const isCured = async (writes: number): Promise<boolean> => {
    const reasons = cluster.workers.map(({ node }) => node?.whyNotReady());
    const index = /skip --index (\d+)/.exec(`${reasons}`)?.[1];
    if (index !== undefined)
      await skipEntry(cluster.contacts, Number(index)).catch((error: unknown) => world.note(`not skipped: ${error}`));
    // A worker that has just started is ready until it comes to the entry, so only writes show that the cure has
    // worked.
    return workload.told.length >= writes && reasons.every((reason) => reason === null);
  };
  for (let round = 0; round < 2; round++) {
    const answer = await client.propose(commandOf(POISON, 4), { deadlineMillis: 2000 }).catch(() => null);
    demand(answer === null, 'poison-answered', () => `at ${answer?.index}`);
    if (random.chance(0.5)) await disturb(stage);
    const writes = workload.told.length + 10;
    const isOver = await world.until(60_000, () => isCured(writes));
    demand(isOver, 'stopped-after-skip', () => `${world.trace.at(-1)}`);
    if (random.chance(0.5)) await snapshot(stage);
  }
  await workload.check();
  // A thread refuses entries after a gap, so only the worker's log shows that such entries were sent to it.
  const gap = world.trace.find((line) => line.includes('the state machine expects index'));
  demand(gap === undefined, 'apply-order', () => `${gap}`);
}

/** The objects rot on every scribe, but in different places, so that a whole copy needs blocks from several scribes. */
async function rot(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 600_000 });
  const { cluster, workload, random } = stage;
  await dropLog(stage);
  await workload.rest();
  await world.sleep(15_000);
  const isStopped = random.chance(0.5);
  if (isStopped) for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  rotObjects(stage);
  // Workers with other code need the bundle from the scribes too.
  cluster.image = { ...cluster.image, version: random.integer(1, 3) };
  cluster.startAll();
  await workload.check();
  const damaged = () => cluster.scribes.filter((it) => objectsOn(cluster, it).some(([, { isCorrupt }]) => isCorrupt));
  const isRepaired = await world.until(60_000, () => damaged().length === 0);
  demand(isRepaired, 'rot-never-repaired', () => `${damaged().map(({ name }) => name)} after a minute`);
}

/** The same block of each snapshot rots on all scribes. The workers have the state, so they can store it again. */
async function lostObjects(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 300_000 });
  const { cluster, workload, random } = stage;
  await dropLog(stage);
  if (random.chance(0.5)) await workload.rest();
  await world.sleep(5000);
  for (const scribe of cluster.scribes)
    for (const [, file] of objectsOn(cluster, scribe)) if (file.bytes.length > 100_000) rotAt(file, 50_000);
  world.note('fault: all snapshots rot');
  await world.sleep(6000);
  demand(await snapshot(stage), 'no-new-snapshot', () => 'the workers have the state');
  await workload.check();
}

/** A learner is paused. Writes and snapshots must not wait for it. */
async function pausedWorker(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, workload, random } = stage;
  await workload.demandWrites(random.integer(20, ROUND), PROGRESS);
  cluster.workers.find(({ node }) => node?.status().role !== 'leader')?.process?.pause();
  await Promise.all([workload.demandWrites(ROUND, 'sick-member-hinders', 8000), dropLog(stage)]);
  await workload.check();
}

/** All kinds of faults overlap. Only progress and the rebuilt state are checked. */
async function mixed(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, workload, random } = stage;
  const first = cluster.image;
  let cure = (): void => {};
  for (let round = 0; round < 8; round++) {
    if (random.chance(0.5)) void snapshot(stage);
    await world.sleep(random.skewed(0, 1000));
    if (random.chance(0.3)) {
      cure();
      cure = sicken(stage, random.pick(cluster.scribes));
    }
    if (random.chance(0.4)) {
      cluster.image = {
        ...first,
        version: random.integer(1, 4),
        flaw: random.chance(0.2) ? random.pick(FLAWS) : 'none',
      };
      world.note(`deploy: ${JSON.stringify(cluster.image)}`);
      for (const worker of random.subset(cluster.workers, 0.8)) cluster.kill(worker);
      cluster.startAll();
      await world.sleep(random.integer(0, 5000));
    }
    await disturb(stage);
  }
  cure();
  await workload.demandWrites(5, PROGRESS);
  await workload.check();
}

/** A program reads the change feed. It is sometimes slow, and resumes where it stopped, a little behind the tail. */
async function feed(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, workload, random } = stage;
  const { committedCommands } = new Process(world, 'reader').load('ops/operator/control/committed-commands.js');
  const { shard: shardNumber, ...contacts } = cluster.scribeContacts;
  const copied: number[] = [];
  let from = 1;
  const copy = async (live: boolean, count: number): Promise<void> => {
    try {
      for await (const { index, command } of committedCommands({ ...contacts, shardNumber, from, live })) {
        copied.push(Buffer.from(command).readUInt32LE());
        from = index + 1;
        if (--count === 0) return;
        if (live && random.chance(0.02)) await world.sleep(600);
      }
    } catch (error) {
      demand(false, 'feed-has-gap', () => `from ${from}: ${error}`);
    }
  };
  // The program is away for longer than its hold lasts, but the scribes' retention still covers what it has missed.
  const fallBehind = async (): Promise<void> => {
    await workload.demandWrites(1, PROGRESS);
    await workload.rest();
    await snapshot(stage);
    await world.sleep(9000);
    workload.write();
  };
  while (copied.length < 2 * ROUND) {
    const isLeft = random.chance(0.15);
    const scribe = random.pick(cluster.scribes).process as Process;
    if (isLeft) world.schedule.after(200, () => Object.assign(scribe, { isCutOff: true }));
    const isFed = await Promise.race([copy(true, 25).then(() => true), world.sleep(40_000)]);
    demand(isFed === true, 'feed-stalls', () => `at ${from}`);
    await world.sleep(200);
    scribe.isCutOff = false;
    await copy(false, -1);
    if (random.chance(0.3)) await fallBehind();
  }
  await workload.rest();
  await copy(false, -1);
  const applied = (await workload.check()).map(([command]) => command);
  demand(`${copied}` === `${applied}`, 'feed-has-gap', () => `${copied.length} copied, ${applied.length} applied`);
}

/** One scribe is slow, stalled, full or silent. Writes go on, and the logs of the others stay bounded. */
async function sick(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 600_000 });
  const { cluster, workload, random } = stage;
  await workload.demandWrites(random.integer(1, ROUND + 20), PROGRESS);
  const scribe = random.pick(cluster.scribes);
  const cure = sicken(stage, scribe);
  await writeWithinBounds(
    stage,
    cluster.scribes.filter((one) => one !== scribe),
  );
  cure();
  // The scribe that was sick must catch up, since it is now needed for a quorum.
  cluster.kill(random.pick(cluster.scribes.filter((one) => one !== scribe)));
  await workload.demandWrites(5, PROGRESS);
  await workload.check();
}

/**
 * The log grows by its bound in less than a second, so any time that a snapshot waits for a slow or silent scribe makes
 * the other scribes' logs longer. Under this load, the logs of a healthy cluster reach a little more than three times
 * the bound.
 */
async function straggler(world: World): Promise<void> {
  const { cluster, workload, random } = await begin(world, { ballastBytes: 600_000 }, 2);
  const [scribe, ...healthy] = cluster.scribes;
  workload.commandBytes = 60 * 1024;
  const writeBounded = async (): Promise<void> => {
    for (const end = workload.told.length + 120; workload.told.length < end; ) {
      await workload.demandWrites(1, 'sick-member-hinders', 3000);
      const bytes = Math.max(...healthy.map((one) => logOn(cluster, one).bytes));
      demand(bytes <= 4.5 * SNAPSHOT_LOG_BYTES, 'log-unbounded', () => `a healthy scribe has ${bytes} bytes of log`);
    }
  };
  cluster.diskOf(scribe!).delayMillis = random.integer(300, 900); // too little to be taken for stalled
  await writeBounded();
  scribe!.process?.pause();
  await writeBounded();
  await workload.check();
}

/** The disks are too small for the log that is allowed. They must keep room for the snapshots that free them. */
async function smallDisks(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 1_200_000 }); // more than is left when no segment fits
  const { cluster, workload, random } = stage;
  for (const scribe of cluster.scribes) cluster.diskOf(scribe).capacityBytes = random.integer(18, 28) * MEBIBYTE;
  cluster.workerOptions = { snapshotLogBytes: 256 * MEBIBYTE };
  workload.commandBytes = random.pick([MEBIBYTE / 4, MEBIBYTE / 2]);
  for (const worker of cluster.workers) cluster.kill(worker);
  cluster.startAll();
  await workload.demandWrites((50 * MEBIBYTE) / workload.commandBytes, 'no-way-out', 120_000);
  await workload.check();
}

/** The cluster is replaced by one that begins with a backup, at the same addresses. */
async function restore(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, workload, random } = stage;
  const old = await cluster.connect('old');
  await workload.demandWrites(random.integer(1, ROUND), PROGRESS);
  await workload.propose(old);
  const backedUp = [...workload.told];
  demand(await snapshot(stage), PROGRESS, () => 'a healthy cluster takes no snapshot');
  await exportSnapshot(stage);
  await workload.demandWrites(10, PROGRESS);
  await workload.rest();
  await restoreExport(stage);
  if (random.chance(0.5)) cluster.image = { ...cluster.image, version: 2 };
  await workload.check(backedUp);
  const lastIndex = Math.max(...workload.told.map(({ index }) => index));
  const { index } = await (await cluster.connect('new')).propose(commandOf(0));
  demand(index > lastIndex, 'another-history', () => `index ${index} was given out before the restore`);
  for (const call of [() => old.read(Buffer.of(0)), () => old.propose(commandOf(0)), () => old.propose(commandOf(0))]) {
    const answer = await call().catch(() => null);
    demand(answer === null, 'another-history', () => 'a client of the old cluster was answered by the new one');
  }
}

/**
 * Every scribe is replaced and stopped, amid deploys, snapshots and crashes. The new scribes must have all code and
 * state.
 */
async function members(world: World): Promise<void> {
  const stage = await begin(world);
  const { cluster, workload, random } = stage;
  if (random.chance(0.5)) await dropLog(stage);
  for (const position of cluster.scribes.keys()) {
    await replaceScribe(stage, position, async (old) => {
      if (random.chance(0.6)) {
        cluster.image = { ...cluster.image, version: random.integer(1, 4) };
        for (const worker of cluster.workers) cluster.kill(worker);
        cluster.startAll();
      }
      if (random.chance(0.3)) cluster.kill(old);
      await world.sleep(random.integer(500, 5000));
      if (random.chance(0.5)) void snapshot(stage);
      await workload.demandWrites(1, PROGRESS);
    });
    if (random.chance(0.3)) await disturb(stage);
  }
  await workload.demandWrites(5, PROGRESS);
  demand(await snapshot(stage), 'no-new-snapshot', () => 'all scribes are replaced');
  cluster.image = { ...cluster.image, version: 5 };
  await workload.check();
}

export const SCENARIOS = {
  healthy,
  crashes,
  lossy,
  deploys,
  codeUpgrades,
  missingCode,
  poison,
  lateSkip,
  slowNewcomer,
  busyDataBlobs,
  missedDataBlobs,
  missedCodeUpgrade,
  nodeUpgrade,
  divergedReplay,
  uncheckedTail,
  hiddenDifference,
  restoredReplay,
  replayedCodeUpgrade,
  reusedAddress,
  sharedPorts,
  clocks,
  loneClock,
  agedSnapshot,
  foundersClock,
  restorersClock,
  rot,
  lostObjects,
  chunkedSnapshots,
  copiedChunks,
  chunksOnSmallDisks,
  feed,
  sick,
  straggler,
  pausedWorker,
  smallDisks,
  restore,
  epochs,
  heldRestore,
  jobQueue,
  bursts,
  failingTimers,
  rollback,
  typedDeploys,
  roughStarts,
  fatalEntry,
  costlyCommands,
  slowCopiers,
  heldLogs,
  logContract,
  bodies,
  gatheredLog,
  idleWorkers,
  placedShard,
  frozenSnapshots,
  busySmallState,
  rollouts,
  members,
  zoneLoss,
  spares,
  nearReads,
  dataBlobs,
  mixed,
  namedLogs,
  lostDataBlobs,
  bulkLogs,
  outOfLineValues,
  keptSegments,
  scatteredOutOfLineValues,
  lostSegments,
  shards,
  shardKeptSegments,
  shardQuotas,
  shardReplacements,
  blankDisksInShard,
  archive,
  archiveGaps,
  archiveLosses,
  copiedCluster,
  rivalWriters,
  slowLog,
  oldArchive,
  archiveRetention,
  archivedDataBlobs,
  repairedHistory,
  repairedDataBlobs,
  lastHolder,
  lossAndGap,
  partialRestore,
  unarchivedLoss,
  tiering,
  unmountedShare,
  foreignDataBlobs,
  coldBehindSnapshots,
  coldDataBlobs,
  unsharedFolder,
  changingArchiveWorkers,
  coldExport,
  survivorAhead,
  survivorBehind,
  wipedNode,
  stalledExchange,
  grownNode,
  imageOfOnlyVoter,
  movedNodes,
  heldDeploy,
  movedWhileGrowing,
  silentFormerAddresses,
  mislistedNode,
  replacedHosts,
  abandonedNewcomers,
  returningNode,
  halfCopiedNewcomer,
  rolledBackMajority,
  fleetLife,
  fleetAct,
};
export type ScenarioName = keyof typeof SCENARIOS;
