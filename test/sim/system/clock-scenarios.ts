/**
 * P34: scenarios in which wall clocks are wrong, singly or all together. They observe the log's time through the
 * timestamps of records, and through what expires.
 */
import { DAY_MILLIS } from '../../../src/ops/archive/plan/retention.ts';
import { spansOf } from '../../../src/ops/archive/plan/spans.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { listingOf } from '../../ops/archive/listing.ts';
import { demand } from '../violation.ts';
import { archiveOf, demandArchiveCaughtUp, leaderOf, start } from './archive-scenarios.ts';
import { Cluster, type Server } from './cluster.ts';
import type { SystemMutant } from './mutants.ts';
import { begin, exportSnapshot, restoreExport, snapshot } from './stage.ts';
import type { World } from './world.ts';

const WEEKS = 21 * DAY_MILLIS;
/** The workers learn within this time that a clock has jumped. */
const NOTICE_MILLIS = 400;

/** A quiet cluster with a named log that keeps its records for a week. */
async function startTimed(world: World, scribes: number) {
  const image = { version: 1, hasDigest: false, ballastBytes: 0, flaw: 'none', flawFrom: 0 } as const;
  const cluster = new Cluster(world, image, 2, scribes);
  const { NAMED_LOGS, NamedLogs } = cluster.operator.load('logs.js');
  cluster.workerOptions = { machine: NAMED_LOGS };
  await cluster.format();
  cluster.startAll();
  await world.sleep(1000);
  const log = new NamedLogs(await cluster.connect(cluster.operator)).log('orders');
  await log.setRetention({ maxAgeMillis: 7 * DAY_MILLIS });

  const stamp = async (): Promise<number> => {
    await log.append(Buffer.of(1));
    let last = 0;
    for await (const { timestampMillis } of log.read()) last = timestampMillis;
    return last;
  };
  const demandRightTime = async (invariant: string): Promise<void> => {
    await world.sleep(NOTICE_MILLIS);
    const before = world.wallMillis;
    const stamped = await stamp();
    const after = world.wallMillis;
    demand(before - 100 <= stamped && stamped <= after + 100, invariant, () => `it is off by ${stamped - after} ms`);
  };
  const demandAlarm = async (isDue: boolean): Promise<void> => {
    const isRight = async () => (await cluster.alarms()).includes('wrong-log-time') === isDue;
    demand(await world.until(3000, isRight, 1000), 'wrong-alarms', () => `${world.trace.at(-1)}`);
  };
  /** Makes the clocks of these servers wrong by `millis`, and all other clocks right. */
  const setWrong = async (servers: readonly Server<unknown>[], millis = 0): Promise<void> => {
    world.clockErrors.clear();
    await world.sleep(NOTICE_MILLIS);
    for (const { name } of servers) world.clockErrors.set(name, millis);
    world.note(`fault: the clocks of [${servers.map(({ name }) => name)}] are off by ${millis} ms`);
  };
  /** Restarts all workers, so that the next leader has only the log and the clocks to go by. */
  const replaceWorkers = (): void => {
    for (const worker of cluster.workers) cluster.kill(worker);
    for (const worker of cluster.workers) cluster.startWorker(worker);
  };
  await demandRightTime('log-time-behind');
  return { cluster, log, stamp, demandRightTime, demandAlarm, setWrong, replaceWorkers };
}

/** One host's clock is wrong by weeks, also while scribes are down. Then all clocks jump forward, and later back. */
export async function clocks(world: World): Promise<void> {
  const random = world.random.fork();
  const timed = await startTimed(world, random.pick([3, 3, 5]));
  const { cluster, log, stamp, demandRightTime, demandAlarm, setWrong, replaceWorkers } = timed;
  const { scribes, workers } = cluster;
  // The workers share the host of a scribe.
  for (const error of [WEEKS, -WEEKS]) {
    await setWrong([random.pick(scribes), ...workers], error);
    await demandRightTime('one-clock-decides');
    replaceWorkers();
    await demandRightTime('one-clock-decides');
  }
  await demandAlarm(false);

  // Only a bare majority is left, and one of its clocks goes wrong.
  await setWrong([]);
  for (const scribe of scribes.slice((scribes.length + 1) / 2)) cluster.kill(scribe);
  world.jumpedMillis += 600_000;
  await demandRightTime('log-time-behind');
  for (const error of [-WEEKS, WEEKS]) {
    await setWrong([scribes[0]!, ...workers], error);
    await world.sleep(2000);
    await demandRightTime('one-clock-decides');
  }
  replaceWorkers();
  demand((await stamp()) <= world.wallMillis, 'one-clock-decides', () => 'a new leader breaks the tie');
  await demandAlarm(true);
  cluster.startAll();
  await demandAlarm(false);
  await demandRightTime('log-time-behind');
  demand((await log.status()).firstIndex === 1, 'record-lost', () => 'it has expired early');

  // The whole cluster has been down for weeks. The new leader's first entry must already have the right time.
  await setWrong([]);
  for (const server of [...scribes, ...workers]) cluster.kill(server);
  world.jumpedMillis += WEEKS;
  cluster.startAll();
  await demandRightTime('log-time-behind');
  const isExpired = await world.until(15_000, async () => (await log.status()).firstIndex > 1);
  demand(isExpired, 'retention-not-kept', () => 'all clocks say that the time is up');

  // All clocks are set back. The log's time must keep advancing, but more slowly, until the clocks have caught up.
  const before = await stamp();
  world.jumpedMillis -= 10_800;
  await demandAlarm(true);
  await world.sleep(10_000);
  const passed = (await stamp()) - before;
  demand(passed >= 9000, 'log-time-stands', () => `${passed} ms have passed`);
  await demandAlarm(false);
}

/** With a single scribe, the log's time needs both the scribe's clock and the leader's. Neither may decide alone. */
export async function loneClock(world: World): Promise<void> {
  const { cluster, stamp, demandRightTime, demandAlarm, setWrong, replaceWorkers } = await startTimed(world, 1);
  for (const servers of [cluster.scribes, cluster.workers]) {
    await setWrong(servers, -WEEKS);
    await demandRightTime('one-clock-decides');
    await setWrong(servers, WEEKS);
    await demandRightTime('one-clock-decides');
    replaceWorkers();
    await demandRightTime('one-clock-decides');
    await demandAlarm(true);
  }
  await setWrong([]);
  await stamp();
  world.jumpedMillis += 600_000;
  await demandRightTime('log-time-behind');
  await demandAlarm(false);
}

/**
 * A worker's clock is behind and a scribe's is ahead. The log before a snapshot must still be kept for its full
 * retention.
 */
export async function agedSnapshot(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 0 }, 1);
  const { cluster, workload } = stage;
  await workload.rest();
  cluster.workerOptions = { retainLogMillis: 10_000 };
  cluster.kill(cluster.workers[0]!);
  world.clockErrors.set('w1', -WEEKS).set('s1', WEEKS);
  cluster.startAll();
  await world.until(10_000, () => snapshot(stage));
  const dropped = () => cluster.scribes.filter(({ node }) => node!.status().logStart.index > 0).map(({ name }) => name);
  await world.sleep(5000);
  demand(dropped().length === 0, 'one-clock-decides', () => `${dropped()} have dropped their log`);
  demand(await world.until(30_000, () => dropped().length >= 2), 'log-unbounded', () => `only ${dropped()} have`);
  await workload.check();
}

/** An operator whose clock is ahead restores a backup. */
export async function restorersClock(world: World): Promise<void> {
  const stage = await begin(world, { ballastBytes: 0 }, 1);
  const { cluster, workload } = stage;
  await workload.rest();
  await snapshot(stage);
  await exportSnapshot(stage);
  world.clockErrors.set(cluster.operator.name, WEEKS);
  await restoreExport(stage);
  await workload.check();
  demand(!(await cluster.alarms()).includes('wrong-log-time'), 'one-clock-decides', () => 'the log is ahead');
}

/** An operator whose clock is ahead creates a cluster. The times in its archive must still be the true times. */
export async function foundersClock(world: World): Promise<void> {
  const before = world.wallMillis;
  world.bucket.maxDelayMillis = 500;
  const scene = await start(world, (cluster) => {
    cluster.file = { ...cluster.file, createdMillis: before + WEEKS };
  });
  const isArchived = async (): Promise<boolean> => {
    const { lagMillis = 0, index } = archiveStats(leaderOf(scene.cluster))?.progress ?? {};
    demand(lagMillis < DAY_MILLIS, 'wrong-alarms', () => `the archive is said to lag by ${lagMillis} ms`);
    return Boolean(index);
  };
  await world.until(60_000, isArchived, 50);
  await demandArchiveCaughtUp(scene);
  const { first, last } = spansOf(await listingOf(archiveOf(scene)))[0]!;
  const isRight = before <= first.millis && last.millis <= world.wallMillis;
  demand(isRight, 'one-clock-decides', () => `the archive goes from ${first.millis} to ${last.millis}`);
}

export const CLOCK_MUTANTS: readonly SystemMutant[] = [
  {
    name: "the first entry is stamped by the operator's clock",
    scenario: 'foundersClock',
    caughtBy: 'one-clock-decides',
    seed: 1,
    patches: [
      {
        file: 'ops/operator/files/cluster-file.js',
        find: 'timestampMillis: 0',
        replace: 'timestampMillis: file.createdMillis',
      },
    ],
  },
  {
    name: "a restore stamps its entries by the operator's clock",
    scenario: 'restorersClock',
    caughtBy: 'one-clock-decides',
    seed: 1,
    patches: [
      {
        file: 'ops/operator/archive/restore.js',
        find: 'timestampMillis: lastMillis',
        replace: 'timestampMillis: cluster.createdMillis',
      },
    ],
  },
  {
    name: "the leader's clock decides",
    scenario: 'clocks',
    caughtBy: 'one-clock-decides',
    seed: 1,
    patches: [{ file: 'base/logged-clock.js', find: 'takesOwn ? own : agreed', replace: 'own' }],
  },
  {
    name: 'the scribe that is furthest ahead decides',
    scenario: 'clocks',
    caughtBy: 'one-clock-decides',
    seed: 1,
    patches: [{ file: 'core/quorum.js', find: 'times.at(-needed)', replace: 'times.at(-1)' }],
  },
  {
    name: 'the scribe that is furthest behind counts as right',
    scenario: 'clocks',
    caughtBy: 'wrong-alarms',
    seed: 1,
    patches: [{ file: 'core/quorum.js', find: 'times.at(needed - 1)', replace: 'times.at(0)' }],
  },
  {
    name: 'a single scribe decides alone',
    scenario: 'loneClock',
    caughtBy: 'one-clock-decides',
    seed: 1,
    patches: [{ file: 'core/quorum.js', find: 'clocks.push(ownMillis)', replace: 'void 0' }],
  },
  {
    name: 'a scribe votes before it has told its time',
    scenario: 'clocks',
    caughtBy: 'log-time-behind',
    seed: 1,
    patches: [{ file: 'node/scribe/log.js', find: 'this.#host.timeSignal.tell(this.#links, from)', replace: 'void 0' }],
  },
  {
    name: 'a scribe does not notice that its clock was set',
    scenario: 'clocks',
    caughtBy: 'log-time-behind',
    seed: 1,
    patches: [{ file: 'node/scribe/time-signal.js', find: '< STEP_MILLIS', replace: '< Infinity' }],
  },
  {
    name: 'a log that is ahead stands still',
    scenario: 'clocks',
    caughtBy: 'log-time-stands',
    seed: 1,
    patches: [{ file: 'base/logged-clock.js', find: '(1 - SLEW)', replace: '0' }],
  },
  {
    name: 'a log that is ahead stays so',
    scenario: 'clocks',
    caughtBy: 'wrong-alarms',
    seed: 1,
    patches: [{ file: 'base/logged-clock.js', find: '(1 - SLEW)', replace: '1' }],
  },
  {
    name: "a snapshot's age is the difference of two clocks",
    scenario: 'agedSnapshot',
    caughtBy: 'one-clock-decides',
    seed: 1,
    patches: [
      {
        file: 'node/scribe/retention/log-start.js',
        find: 'now - this.#knownSince.get(verified.id)',
        replace: 'Date.now() - verified.verifiedMillis',
      },
    ],
  },
];
