/**
 * Scenarios for a cluster in three zones: the loss of a zone, spares during network partitions, and reads from nearby.
 */

import { isStable } from '../../../src/core/membership.ts';
import { membersOf } from '../../../src/core/quorum.ts';
import type { WorkerStatus } from '../../../src/index.ts';
import { demand } from '../violation.ts';
import { Cluster, type Scribe, type Server, type Worker } from './cluster.ts';
import { Process } from './edges/process.ts';
import type { Line } from './ledger.ts';
import { disturb, PROGRESS, type Stage, snapshot } from './stage.ts';
import { Workload } from './workload.ts';
import type { World } from './world.ts';

const ZONES = ['x', 'y', 'z'];
const BALLAST_BYTES = 4_000_000;
const AFTER_MILLIS = 8000;
/** Time enough for an election, for links to be given up, and for the wait before a replacement. */
const LONG_MILLIS = 3 * AFTER_MILLIS;

interface Zoned extends Stage {
  /** The first members. */
  readonly voters: readonly Scribe[];
  readonly spares: readonly Scribe[];
}

/**
 * Spreads scribes and workers over the zones in turn. The spares are among the cluster's scribes, so faults hit them
 * too.
 */
async function beginZoned(
  world: World,
  spareZones: readonly string[],
  leaderZones: readonly string[] = [],
  ballastBytes = 0,
) {
  const random = world.random.fork();
  const image = { version: 1, hasDigest: true, ballastBytes, flaw: 'none', flawFrom: 0 } as const;
  const cluster = new Cluster(world, image, 3, random.pick([3, 5]));
  const voters = [...cluster.scribes];
  for (const servers of [voters, cluster.workers])
    for (const [at, server] of servers.entries()) server.options = { zone: ZONES[at % ZONES.length] };
  await cluster.format();
  const spares = spareZones.map((zone, at): Scribe => {
    return { name: `spare${at + 1}`, port: 7151 + at, process: null, node: null, options: { zone } };
  });
  const { formatNonVoter } = cluster.operator.load('ops/operator/files/cluster-file.js');
  for (const spare of spares) await formatNonVoter(cluster.file, spare.name, cluster.directoryOf(spare));
  cluster.scribes.push(...spares);
  const addresses = spares.map(({ port }) => `127.0.0.1:${port}`);
  if (spares.length > 0) cluster.workerOptions = { spares: addresses, replaceAfterMillis: AFTER_MILLIS };
  for (const [at, worker] of cluster.workers.entries())
    worker.options = { ...worker.options, leaderZone: leaderZones[at] };
  cluster.startAll();
  const workload = new Workload(cluster);
  workload.commandBytes = random.pick([64, 4096]);
  workload.write();
  await workload.demandWrites(40, PROGRESS);
  return { world, random, cluster, workload, voters, spares } satisfies Zoned;
}

const zoneOf = (server: Server<unknown>): string | undefined => server.options?.zone;

const leaderOf = ({ cluster }: Stage): WorkerStatus | undefined =>
  cluster.workers
    .flatMap(({ node }) => node?.status() ?? [])
    .filter(({ role }) => role === 'leader')
    .sort((one, other) => other.term - one.term)[0];

const isNamed = (stage: Stage, { name }: Scribe): boolean => {
  const leader = leaderOf(stage);
  return leader !== undefined && membersOf(leader.configuration).some(({ scribeId }) => scribeId === name);
};

const isSettled = (stage: Stage): boolean => {
  const leader = leaderOf(stage);
  return leader !== undefined && isStable(leader.configuration) && leader.commitIndex >= leader.configuration.index;
};

function partition({ world }: Stage, one: readonly Server<unknown>[], other: readonly Server<unknown>[]): void {
  world.note(`fault: ${one.map(({ name }) => name)} | ${other.map(({ name }) => name)}`);
  for (const left of one) for (const right of other) world.network.part(left.name, right.name);
}

/** Destroys servers permanently. They are removed from the cluster's lists, so that nothing restarts them. */
function destroy({ cluster, random }: Stage, victims: readonly Server<unknown>[]): void {
  const isSilent = random.chance(0.5);
  for (const victim of victims) {
    if (isSilent && victim.process !== null) victim.process.isCutOff = true;
    else cluster.kill(victim);
    for (const list of [cluster.scribes, cluster.workers] as Server<unknown>[][])
      if (list.includes(victim)) list.splice(list.indexOf(victim), 1);
  }
}

async function loseZone(stage: Stage, zone: string): Promise<void> {
  const { cluster, workload, world } = stage;
  world.note(`fault: zone ${zone} is lost`);
  destroy(
    stage,
    [...cluster.scribes, ...cluster.workers].filter((server) => zoneOf(server) === zone),
  );
  await workload.demandWrites(10, 'zone-loss-stops-service', 30_000);
  await workload.check();
}

/**
 * Leadership must move to the preferred zone, and must not flap if the workers disagree on that zone. Then a zone is
 * lost.
 */
export async function zoneLoss(world: World): Promise<void> {
  const preferred = world.random.pick(ZONES);
  const agree = world.random.chance(0.6);
  // Each worker would hand leadership to the next one.
  const stage = await beginZoned(world, [], agree ? ZONES.map(() => preferred) : ['y', 'z', 'x']);
  const { random, cluster } = stage;
  if (random.chance(0.5)) await disturb(stage);
  const isPlaced = await world.until(60_000, () => isSettled(stage) && (!agree || leaderOf(stage)?.zone === preferred));
  demand(isPlaced, 'leader-outside-its-zone', () => `${leaderOf(stage)?.workerId} leads`);
  const term = leaderOf(stage)?.term;
  await world.sleep(15_000);
  demand(leaderOf(stage)?.term === term, 'leadership-flaps', () => `term ${term}, then ${leaderOf(stage)?.term}`);
  const alarms = `${await cluster.alarms()}`;
  demand(alarms === (agree ? '' : 'leader-zone'), 'wrong-alarms', () => alarms);
  if (random.chance(0.5)) void snapshot(stage);
  await world.sleep(random.integer(0, 300));
  await loseZone(stage, random.chance(0.5) ? preferred : random.pick(ZONES));
}

async function demandNoReplacement(stage: Zoned, invariant: string): Promise<void> {
  const isUsed = await stage.world.until(LONG_MILLIS, () => stage.spares.some((spare) => isNamed(stage, spare)));
  demand(!isUsed, invariant, () => JSON.stringify(leaderOf(stage)?.configuration));
}

async function demandReplacement(stage: Zoned, dead: Scribe): Promise<void> {
  const isOver = await stage.world.until(90_000, () => isSettled(stage) && !isNamed(stage, dead));
  demand(isOver, 'dead-scribe-stays', () => JSON.stringify(leaderOf(stage)?.spares));
}

/** What may happen to the first scribe, of zone x. There is a spare in zone y, and then one in zone x. */
const MISHAPS: Readonly<Record<string, (stage: Zoned, first: Scribe, fitting: Scribe) => Promise<void>>> = {
  async 'dies, and comes back when it is replaced'(stage, first) {
    stage.cluster.kill(first);
    if (stage.random.chance(0.5)) {
      await stage.world.sleep(stage.random.integer(AFTER_MILLIS, AFTER_MILLIS + 2000));
      for (const worker of stage.random.subset(stage.cluster.workers, 0.6)) stage.cluster.kill(worker);
      for (const worker of stage.cluster.workers) if (worker.process === null) stage.cluster.startWorker(worker);
    }
    await demandReplacement(stage, first);
  },
  async 'is cut off from the leader only'(stage, first) {
    const leading = stage.cluster.workers.filter(({ name }) => name === leaderOf(stage)?.workerId);
    partition(stage, [first], leading);
    await demandNoReplacement(stage, 'living-scribe-replaced');
  },
  async 'dies while another one comes and goes'(stage, first) {
    const other = stage.voters[1] as Scribe;
    stage.cluster.kill(first);
    stage.world.spawn(async () => {
      for (const end = stage.world.schedule.now + LONG_MILLIS - 5000; stage.world.schedule.now < end; ) {
        partition(stage, [other], stage.cluster.workers);
        await stage.world.sleep(3500);
        stage.world.network.heal();
        await stage.world.sleep(1500);
      }
    });
    await demandNoReplacement(stage, 'replaced-in-a-partition');
  },
  async 'is away with its zone'(stage) {
    const all = [...stage.cluster.scribes, ...stage.cluster.workers];
    const isAway = (server: Server<unknown>): boolean => zoneOf(server) === 'x';
    partition(
      stage,
      all.filter(isAway),
      all.filter((server) => !isAway(server)),
    );
    await stage.world.sleep(LONG_MILLIS);
  },
  async 'dies, and so does the spare that joins'(stage, first, fitting) {
    const { cluster, world, random } = stage;
    cluster.diskOf(fitting).delayMillis = 3000;
    cluster.kill(first);
    demand(await world.until(60_000, () => isNamed(stage, fitting)), 'dead-scribe-stays', () => 'no spare joins');
    cluster.kill(fitting);
    cluster.diskOf(fitting).delayMillis = 0;
    const leading = cluster.workers.find(({ name }) => name === leaderOf(stage)?.workerId);
    if (leading !== undefined && random.chance(0.5)) cluster.kill(leading);
    const isUndone = await world.until(60_000, () => isSettled(stage) && !isNamed(stage, fitting));
    demand(isUndone, 'change-never-ends', () => JSON.stringify(leaderOf(stage)?.configuration));
  },
  async 'is in random partitions'(stage) {
    const { cluster, world, random } = stage;
    const all = [...cluster.scribes, ...cluster.workers];
    for (let round = 0; round < 3; round++) {
      const apart = random.chance(0.6) ? [random.pick(stage.voters)] : random.subset(all, 0.3);
      const rest = all.filter((server) => !apart.includes(server));
      partition(stage, apart, random.chance(0.7) ? rest : random.subset(rest, 0.6));
      // Often just as long as it takes for a replacement to begin.
      await world.sleep(random.integer(AFTER_MILLIS, AFTER_MILLIS + 6000));
      if (random.chance(0.5)) await disturb(stage);
      if (random.chance(0.7)) world.network.heal();
    }
  },
};

/** Whatever the spares were used for, the cluster must then survive the loss of any zone. */
export async function spares(world: World): Promise<void> {
  const stage = await beginZoned(world, ['y', 'x']);
  const { cluster, random, workload, voters } = stage;
  const [name, mishap] = random.pick(Object.entries(MISHAPS));
  world.note(`s1 ${name}`);
  if (random.chance(0.5)) await snapshot(stage);
  await mishap(stage, voters[0] as Scribe, stage.spares[1] as Scribe);
  world.network.heal();
  cluster.startAll();
  await workload.demandWrites(40, PROGRESS);
  demand(await world.until(60_000, () => isSettled(stage)), 'change-never-ends', () => 'all servers are back');
  await loseZone(stage, random.pick(['x', 'y', 'y', 'z']));
}

/**
 * A new worker must read its snapshot in its own zone. A client must query a worker of its zone, until that worker
 * fails.
 */
export async function nearReads(world: World): Promise<void> {
  const stage = await beginZoned(world, [], ['x', 'x', 'x'], BALLAST_BYTES);
  const { cluster, workload, random } = stage;
  await world.until(30_000, () => leaderOf(stage)?.zone === 'x');
  demand(await snapshot(stage), PROGRESS, () => 'a healthy cluster takes no snapshot');
  await world.sleep(2000);
  const worker = cluster.workers[random.integer(1, 3)] as Worker;
  const zone = zoneOf(worker);
  cluster.kill(worker);
  world.network.carried.clear();
  cluster.startWorker(worker);
  await world.until(30_000, () => worker.node?.whyNotReady() === null);
  const nearBytes = cluster.scribes
    .filter((scribe) => zoneOf(scribe) === zone)
    .reduce((sum, { name }) => sum + (world.network.carried.get(`${name} ${worker.name}`) ?? 0), 0);
  demand(nearBytes > 0.9 * BALLAST_BYTES, 'read-from-afar', () => `${nearBytes} bytes of the snapshot were near`);

  const { Client } = new Process(world, 'reader').load('node/client/client.js');
  const client = await Client.connect({ workers: [`127.0.0.1:${cluster.workers[0]?.port}`], zone });
  const read = async (times: number): Promise<void> => {
    for (let count = 0; count < times; count++) {
      const last = workload.told.at(-1)?.command;
      const lines: Line[] = JSON.parse(Buffer.from(await client.read(Buffer.of(0))).toString());
      demand(
        lines.some(([command]) => command === last),
        'stale-read',
        () => `command ${last} is missing`,
      );
      await world.sleep(200);
    }
  };
  await read(10);
  const before = worker.node?.metrics.reads ?? 0;
  await read(10);
  const served = (worker.node?.metrics.reads ?? 0) - before;
  demand(served >= 10, 'read-from-afar', () => `${worker.name} has served ${served} of 10 reads`);
  if (random.chance(0.5)) destroy(stage, [worker]);
  else partition(stage, [worker], [...cluster.scribes, ...cluster.workers]);
  await read(10);
  await client.close();
  world.network.heal();
  await workload.check();
}
