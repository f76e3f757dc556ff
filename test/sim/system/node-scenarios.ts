/** Scenarios for nodes that are given only a directory and a list of peers, as `startNode` does. */
import { demand } from '../violation.ts';
import { addressOf, type Worker } from './cluster.ts';
import { Nodes } from './nodes.ts';
import { disturb, PROGRESS } from './stage.ts';
import { Workload } from './workload.ts';
import type { World } from './world.ts';

function begin(world: World) {
  const cluster = new Nodes(world);
  const first = world.random.integer(0, 3);
  const [a, b, c] = [0, 1, 2].map((at) => cluster.workers[(first + at) % 3]) as [Worker, Worker, Worker];
  return { cluster, workload: new Workload(cluster), a, b, c };
}

/**
 * Three nodes form a cluster amid faults. Of the two that have the newest writes, one loses its disk while the other is
 * down.
 */
export async function wipedNode(world: World): Promise<void> {
  const { cluster, workload, a, b, c } = begin(world);
  cluster.startAll();
  await world.sleep(world.random.integer(0, 500));
  await disturb({ world, random: world.random, cluster });
  await cluster.complete();
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  cluster.kill(c);
  await workload.demandWrites(10, PROGRESS);
  cluster.kill(a);
  cluster.wipe(b);
  for (const node of [b, c]) cluster.startWorker(node);
  await world.sleep(8000);
  await cluster.complete();
  await workload.check();

  // A wiped node that is started without its peers, while they are down, cannot know of them.
  for (const node of [b, c]) cluster.kill(node);
  cluster.wipe(a);
  cluster.startWorker(a, { address: addressOf(a) });
  await world.sleep(5000);
  cluster.kill(a);
  cluster.startWorker(a);
  await world.sleep(3000);
  cluster.startAll();
  await world.sleep(5000);
  demand(cluster.serversOf(a)?.worker === null, 'second-cluster-serves', () => `${a.name} has started its worker`);
  cluster.wipe(a);
  await cluster.complete();
  await workload.check();
}

/**
 * Disks are exchanged one at a time, each as soon as the previous node is ready. While the first blank node copies the
 * log, the disk of a third node stalls, so that the joint configuration cannot be committed.
 */
export async function stalledExchange(world: World): Promise<void> {
  const { cluster, workload, a, b, c } = begin(world);
  await cluster.complete();
  workload.write();
  await workload.demandWrites(20, PROGRESS);
  await workload.rest();
  cluster.wipe(a);
  cluster.startWorker(a);
  const statusOf = (node: Worker) => cluster.serversOf(node)?.scribe?.status();
  demand(await world.until(60_000, () => statusOf(a)?.state === 'joining', 1), PROGRESS, () => 'no scribe is joining');
  cluster.volumeOf(a).delayMillis = 500;
  const isBegun = (): boolean => statusOf(c)!.commitIndex >= statusOf(c)!.configuration.index;
  await world.until(10_000, () => statusOf(c)!.configuration.target !== undefined && isBegun(), 1);
  cluster.volumeOf(c).delayMillis = Number.POSITIVE_INFINITY;
  cluster.volumeOf(a).delayMillis = 0;
  const whyNot = () => cluster.serversOf(a)!.whyNotReady();
  const isJoint = await world.until(20_000, () => statusOf(a)?.configuration.outgoing !== undefined, 1);
  demand(isJoint, PROGRESS, () => `the joint configuration has not reached the blank node: ${whyNot()}`);
  const isEarly = await world.until(10_000, () => whyNot() === null, 5);
  demand(!isEarly, 'ready-too-early', () => `${a.name} is ready while its lost disk still counts`);
  cluster.volumeOf(c).delayMillis = 0;
  demand(await world.until(60_000, () => whyNot() === null, 1), PROGRESS, () => `${whyNot()}`);
  cluster.wipe(b);
  await cluster.complete();
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  await workload.check();
}

/** A cluster of one moves and grows to three. Blank nodes wait for it, and copies of its directory are refused. */
export async function grownNode(world: World): Promise<void> {
  const { cluster, workload, a, b, c } = begin(world);
  // The node begins at an address that will not be in the list of peers.
  const { port } = a;
  cluster.startWorker(Object.assign(a, { port: 7300 }), { address: addressOf(a) });
  workload.write();
  await workload.demandWrites(world.random.pick([5, 150]), PROGRESS);
  await workload.rest();
  cluster.kill(Object.assign(a, { port }));
  const alone = cluster.copyOf(a);
  workload.write();
  const demandIdle = async (invariant: string): Promise<void> => {
    await world.sleep(4000);
    const running = [a, b].filter((node) => cluster.serversOf(node)?.scribe);
    demand(running.length === 0, invariant, () => `the scribe of ${running[0]?.name} runs`);
  };
  for (const node of [b, c]) cluster.startWorker(node);
  await demandIdle('second-cluster-serves');
  cluster.wipe(b, alone);
  cluster.startWorker(b);
  await demandIdle('copy-votes');
  cluster.startWorker(a);
  await cluster.demandFailure([a, b], 'WRONG_IDENTITY', 'copy-votes');
  cluster.kill(a);
  cluster.wipe(b);
  cluster.startAll();
  await world.sleep(world.random.integer(0, 4000));
  await disturb({ world, random: world.random, cluster });
  await cluster.complete();
  await workload.demandWrites(5, PROGRESS);
  cluster.wipe(a, alone);
  cluster.startWorker(a);
  await cluster.demandFailure([a], 'WRONG_IDENTITY', 'copy-votes');
  cluster.wipe(a);
  await cluster.complete();
  await workload.check();
}

/** An image from the time when a node was the only voter boots after the cluster has grown. It must harm only itself. */
export async function imageOfOnlyVoter(world: World): Promise<void> {
  const { cluster, workload, a, b, c } = begin(world);
  cluster.startWorker(a, { address: addressOf(a) });
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  const image = cluster.copyOf(a);
  cluster.kill(a);
  await cluster.complete();
  await workload.demandWrites(5, PROGRESS);
  await workload.rest();
  for (const options of [undefined, { address: addressOf(a) }]) {
    for (const other of [b, c]) world.network.part(a.name, other.name);
    cluster.wipe(a, image);
    cluster.startWorker(a, options);
    await world.sleep(5000);
    // Without its peers, the image cannot know of them, and elects a leader of its own.
    const waits = /does not serve alone/.test(cluster.serversOf(a)?.whyNotReady() ?? '');
    demand(waits || options !== undefined, 'second-cluster-serves', () => `${a.name} does not wait for its peers`);
    world.network.heal();
    await cluster.demandFailure([a], 'WRONG_IDENTITY', 'stale-copy-harms-others');
    workload.write();
    await workload.demandWrites(5, 'stale-copy-harms-others');
    await workload.rest();
  }
  cluster.wipe(a);
  await cluster.complete();
  await workload.check();
}

/**
 * A cluster of one grows while the nodes' lists of peers disagree. Each mistake must be reported, and displace no
 * member.
 */
export async function mislistedNode(world: World): Promise<void> {
  const { cluster, workload, a, b, c } = begin(world);
  const restart = (node: Worker, ...peers: Worker[]): void => {
    cluster.kill(node);
    cluster.startWorker(node, { address: addressOf(node), peers: peers.map(addressOf) });
  };
  const demandAlarm = async (code: string): Promise<void> => {
    const isTold = () => cluster.serversOf(a)?.scribe?.summary.alarms.some((one) => one.code === code) === true;
    demand(await world.until(30_000, isTold), 'mistake-unnoticed', () => `no ${code}`);
  };
  // Node `a` begins at the address that `c` gets later, and keeps the id that it derived from that address.
  const { port } = a;
  restart(Object.assign(a, { port: c.port }));
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  await workload.rest();
  restart(Object.assign(a, { port }));
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  await world.sleep(3000);
  restart(a, b, c);
  restart(b, a, c);
  await demandAlarm('absent-peer');
  await workload.demandWrites(5, PROGRESS);
  restart(a);
  await demandAlarm('unlisted-member');

  cluster.kill(b);
  restart(a);
  await world.until(10_000, () => cluster.serversOf(a) !== undefined);
  let hasReturned = false;
  world.spawn(async () => {
    await a.process!.load('embed/own-code.js').ownCodeRuns(cluster.serversOf(a)!);
    hasReturned = true;
  });
  demand(await world.until(5000, () => hasReturned), PROGRESS, () => 'its start waits for a deploy without a quorum');

  for (const node of [a, b, c]) restart(node, a, b, c);
  // Node `c` joins under another id, because `a` has the id that belongs to the address of `c`.
  await cluster.complete();
  await workload.demandWrites(5, PROGRESS);
  await workload.check();
}

/** Nodes keep their disks while they exchange their addresses or take new ones, also while another node is down. */
export async function movedNodes(world: World): Promise<void> {
  const { cluster, workload, a, b, c } = begin(world);
  const demandAddresses = async (): Promise<void> => {
    await cluster.complete();
    const isRecorded = (node: Worker): boolean => {
      const { configuration, storageUuid } = cluster.serversOf(node)!.scribe!.status();
      return configuration.scribes.some((one) => one.storageUuid === storageUuid && one.address === addressOf(node));
    };
    demand(await world.until(30_000, () => [a, b, c].every(isRecorded)), PROGRESS, () => 'an old address is left');
  };
  /** Kills all nodes, and gives them these ports. */
  const move = (...ports: number[]): void => {
    for (const [at, node] of [a, b, c].entries()) cluster.kill(Object.assign(node, { port: ports[at]! }));
  };
  await cluster.complete();
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  move(
    ...world.random.pick([
      [b.port, a.port, c.port],
      [b.port, c.port, a.port],
    ]),
  );
  await demandAddresses();

  // The only quorum needs `c`, which must copy the log from `a` before the leader can record where `a` is now.
  cluster.kill(c);
  await workload.demandWrites(150, PROGRESS);
  move(c.port, 7302, world.random.pick([7303, b.port]));
  for (const node of [a, c]) cluster.startWorker(node);
  await workload.demandWrites(5, PROGRESS);
  await demandAddresses();

  // A disk goes back in time. The leader fences its scribe, and the node says so.
  const fenced = [a, b].find((node) => cluster.serversOf(node)!.worker!.status().role !== 'leader')!;
  const old = cluster.copyOf(fenced);
  await workload.demandWrites(20, PROGRESS);
  cluster.wipe(fenced, old);
  cluster.startWorker(fenced);
  const saysFenced = (): boolean =>
    cluster.serversOf(fenced)?.whyNotReady()?.startsWith('the leader has fenced') === true &&
    cluster.serversOf(fenced)!.scribe!.summary.alarms.some(({ code }) => code === 'fenced-scribe');
  demand(await world.until(30_000, saysFenced), 'mistake-unnoticed', () => 'the fenced scribe does not say so');
  cluster.wipe(fenced);
  await cluster.complete();

  // Node `a` takes the address of `b`, whose disk is lost. A blank disk starts at the address that `a` has left.
  move(b.port, a.port, c.port);
  cluster.wipe(b);
  await demandAddresses();

  // A copy passes for a move while the original is down. The original is then the second to start.
  await workload.demandWrites(5, PROGRESS);
  cluster.kill(a);
  cluster.wipe(b, cluster.copyOf(a));
  cluster.startWorker(b);
  await workload.demandWrites(5, PROGRESS);
  cluster.startWorker(a);
  await cluster.demandFailure([a], 'WRONG_IDENTITY', 'copy-votes');
  await workload.check();
}

/** Shorter than the time after which an attempt to connect is given up (net/rpc/status-queries.ts). */
const BEFORE_TIMEOUT_MILLIS = 3500;

/**
 * All hosts are lost, and their addresses drop every packet. Two of the disks come back at new addresses, with a newer
 * release of the state machine. The workers must get the snapshot and the earlier code from the scribes that answer,
 * without waiting for an attempt to connect to a former address.
 */
export async function silentFormerAddresses(world: World): Promise<void> {
  const { cluster, workload, a, b, c } = begin(world);
  await cluster.complete();
  workload.write();
  await workload.demandWrites(5, PROGRESS);
  for (const [round, writes] of [0, 150].entries()) {
    await workload.demandWrites(writes, PROGRESS);
    await workload.rest();
    for (const [at, node] of [a, b, c].entries()) {
      cluster.kill(node);
      world.network.silent.add(addressOf(node));
      Object.assign(node, { port: 7300 + 10 * round + at });
    }
    cluster.image = { ...cluster.image, version: cluster.image.version + 1 };
    cluster.startWorker(a);
    await world.sleep(world.random.integer(0, 1000));
    cluster.startWorker(b);
    const workers = () => [a, b].map((node) => cluster.serversOf(node)?.worker);
    demand(await world.until(30_000, () => workers().every(Boolean), 10), PROGRESS, () => 'a worker has not started');
    const whyNot = () => workers().flatMap((worker) => worker!.whyNotReady() ?? []);
    const isPrompt = await world.until(BEFORE_TIMEOUT_MILLIS, () => whyNot().length === 0, 10);
    demand(isPrompt, 'waits-for-former-address', () => whyNot().join('; '));
    await cluster.complete();
    await world.sleep(10_000);
    workload.write();
  }
  await workload.check();
}

/** The only voter moves while a second node is being added, which must then copy the log from the new address. */
export async function movedWhileGrowing(world: World): Promise<void> {
  const { cluster, workload, a, b } = begin(world);
  const { port } = a;
  const startBoth = (): void => {
    for (const node of [a, b]) {
      cluster.kill(node);
      cluster.startWorker(node, { address: addressOf(node), peers: [a, b].map(addressOf) });
    }
  };
  cluster.startWorker(Object.assign(a, { port: 7300 }), { address: addressOf(a) });
  workload.write();
  await workload.demandWrites(150, PROGRESS);
  await workload.rest();
  startBoth();
  const isAdding = () => cluster.serversOf(a)?.scribe?.summary.configuration.target !== undefined;
  demand(await world.until(30_000, isAdding), PROGRESS, () => `${b.name} is not being added`);
  cluster.kill(Object.assign(a, { port }));
  startBoth();
  // The time is too short for the leader to cancel the addition and to begin it anew.
  const isReady = () => cluster.serversOf(b)?.whyNotReady() === null;
  demand(await world.until(30_000, isReady), PROGRESS, () => `${cluster.serversOf(b)?.whyNotReady()}`);
  await workload.check();
}

/** New code is rolled out while one node is down. The deploy waits until that node is back, or is no longer a voter. */
export async function heldDeploy(world: World): Promise<void> {
  const { cluster, workload, a, b, c } = begin(world);
  const statuses = () => [a, b].flatMap((node) => cluster.serversOf(node)?.worker?.status() ?? []);
  const isDeployed = () => statuses().filter(({ code, startedCode }) => code === startedCode).length === 2;
  const restart = (node: Worker, peers: readonly Worker[], more: object = {}): void => {
    cluster.kill(node);
    cluster.startWorker(node, { address: addressOf(node), peers: peers.map(addressOf), ...more });
  };
  const rollOutToTwo = async (version: number): Promise<void> => {
    cluster.image = { ...cluster.image, version };
    for (const node of [a, b]) restart(node, [a, b, c]);
    await workload.demandWrites(5, PROGRESS);
  };
  const demandHeld = async (): Promise<void> => {
    const isTold = () =>
      statuses().some(
        ({ alarms = [], deploy }) =>
          `${deploy?.waitsFor}` === addressOf(c) &&
          alarms.some(({ code, message }) => code === 'held-deploy' && message.includes(addressOf(c))),
      );
    await world.sleep(10_000);
    demand(!isDeployed(), 'deployed-too-early', () => `${c.name} has not been started with the new code`);
    demand(await world.until(30_000, isTold), 'mistake-unnoticed', () => 'no held-deploy');
  };
  const demandDeployed = async (after: string): Promise<void> => {
    const isCalm = () => statuses().every(({ alarms = [] }) => alarms.every(({ code }) => code !== 'held-deploy'));
    await workload.demandWrites(5, PROGRESS);
    demand(await world.until(90_000, () => isDeployed() && isCalm()), PROGRESS, () => `no deploy after ${after}`);
  };
  await cluster.complete();
  workload.write();
  await workload.demandWrites(5, PROGRESS);

  // The leader that waits has never met the absent node.
  cluster.kill(c);
  await rollOutToTwo(2);
  await demandHeld();
  restart(c, [a, b, c]);
  await demandDeployed('the start of the last node');

  // The scribe of the third node runs, but its worker does not.
  await cluster.complete();
  await cluster.serversOf(c)!.worker!.stop();
  await rollOutToTwo(3);
  await demandHeld();
  restart(c, [a, b, c], { roles: ['scribe'] });
  await demandDeployed('the last node has given up its worker');

  cluster.kill(c);
  await rollOutToTwo(4);
  await demandHeld();
  for (const node of [a, b]) restart(node, [a, b]);
  await demandDeployed('the removal of the last node');
  await workload.rest();
}
