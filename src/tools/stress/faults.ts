/**
 * The faults that a stress run injects into a cluster that it has started itself. Each fault disturbs the cluster for
 * a while, ends the disturbance, and resolves with a description for the report. Faults on remote hosts are in
 * fleet/faults.ts.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '../cluster/cluster.ts';
import { scriptorium } from '../cluster/command.ts';
import type { DiskCondition } from '../cluster/lazy-disk.ts';
import type { NodeCluster } from '../cluster/node-cluster.ts';
import { until } from '../cluster/until.ts';
import type { UserMachine } from '../machine/calls.ts';
import type { Clocks } from './clocks.ts';
import { flipBit, flipBitsInDataBlobs, flipMarked, restartOrReplace } from './damage.ts';
import { Operator } from './host-faults.ts';
import type { Random } from './random.ts';
import { restartInTurn, rollOut, SNAPSHOT_MARK, writeMachine } from './releases.ts';

/** What a cluster depends on in addition to its servers and their disks. */
interface Environment {
  readonly clocks: Clocks;
  /** How often this fault has come before. */
  readonly round: number;
}

export type Fault = (cluster: Cluster, random: Random, environment: Environment) => Promise<string>;

/** How many times an operator's command is tried before the run gives up. */
const ATTEMPTS = 5;
const BLOCKED_SECONDS = 2;

const idsOf = (servers: readonly { readonly id: string }[]): string[] => servers.map(({ id }) => id);
const everyone = (cluster: Cluster): string[] => [...idsOf(cluster.scribes), ...idsOf(cluster.workers)];

/** Picks a server: the leader half of the time, and otherwise any server. */
async function someone(cluster: Cluster, random: Random): Promise<string> {
  const { id } = await cluster.leader();
  return random.chance(0.5) ? id : random.pick(everyone(cluster));
}

const start = (cluster: Cluster, id: string): Promise<void> =>
  idsOf(cluster.scribes).includes(id) ? cluster.startScribe(id) : cluster.startWorker(id);

/** Waits for a random time between `from` and `to` milliseconds. Returns that time as text, such as `1.5 s`. */
export async function hold(random: Random, from: number, to: number): Promise<string> {
  const millis = random.integer(from, to);
  await pause(millis);
  return `${(millis / 1000).toFixed(1)} s`;
}

/**
 * Picks `count` consecutive items, starting at a random position and wrapping around. By default, `count` is random and
 * at least 1.
 */
export function someOf<T>(random: Random, items: readonly T[], count?: number): T[] {
  const first = random.integer(0, items.length);
  return [...items, ...items].slice(first, first + (count ?? random.integer(1, items.length + 1)));
}

/** Puts the disks of one, some or all scribes into `condition`, such as `full`, and restores them after a while. */
async function degradeDisks(cluster: Cluster, random: Random, condition: DiskCondition): Promise<string> {
  const ids = someOf(random, idsOf(cluster.scribes));
  cluster.setDisks(ids, condition);
  const time = await hold(random, 500, 3_000);
  cluster.setDisks(ids, 'good');
  return `${ids.join(' ')}, for ${time}`;
}

/** Runs an operator's command, with retries. An attempt may fail during an election, or on a busy machine. */
export async function command(cluster: Cluster, ...args: readonly string[]): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    const shardFlags = args[0] === 'archive' ? [] : cluster.shardFlags;
    const { code, stderr } = await scriptorium(...args, ...shardFlags, '--cluster', cluster.clusterFile);
    if (code === 0) return;
    if (attempt === ATTEMPTS) throw new Error(`scriptorium ${args.join(' ')}: ${stderr}`);
  }
}

async function restart(cluster: Cluster, ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => cluster.process(id).killHard()));
  await Promise.all(ids.map((id) => start(cluster, id)));
}

const restartWorkers = (cluster: Cluster): Promise<void> => restart(cluster, idsOf(cluster.workers));
const newVersion = (random: Random): number => random.integer(2, 1_000_000);

async function kill(cluster: Cluster, random: Random, victim?: string): Promise<string> {
  const id = victim ?? (await someone(cluster, random));
  await cluster.process(id).killHard();
  const time = await hold(random, 0, 1_500);
  await start(cluster, id);
  return `${id}, started again after ${time}`;
}

/** The probability that a step of an operator is followed by a kill, a pause or a partition. */
const DISTURBANCE_PROBABILITY = 0.3;

/** Makes a fault from an act of an operator who looks after embedded nodes, and adds other faults between its steps. */
const hostFault =
  (act: (operator: Operator) => Promise<string>): Fault =>
  async (cluster, random) => {
    const added: string[] = [];
    const betweenSteps = async (): Promise<void> => {
      await hold(random, 300, 1_000);
      if (!random.chance(DISTURBANCE_PROBABILITY)) return;
      const name = random.pick(['kill', 'pause', 'partition'] as const);
      added.push(name);
      await (name === 'kill' ? kill : FAULTS[name])(cluster, random);
    };
    const description = await act(new Operator(cluster as NodeCluster, random, betweenSteps));
    return added.length === 0 ? description : `${description}; meanwhile ${added.join(', ')}`;
  };

export const FAULTS = {
  kill: async (cluster, random, { round }) =>
    round === 0
      ? `the leader ${await kill(cluster, random, (await cluster.leader()).id)}`
      : await kill(cluster, random),
  'kill-all': async (cluster, random) => {
    const [what, ids] = random.pick([
      ['all scribes', idsOf(cluster.scribes)],
      ['all workers', idsOf(cluster.workers)],
      ['all servers', everyone(cluster)],
    ] as const);
    await restart(cluster, ids);
    return `${cluster.shape === 'nodes' ? 'all nodes' : what}, started again at once`;
  },
  pause: async (cluster, random) => {
    const id = await someone(cluster, random);
    cluster.process(id).kill('SIGSTOP');
    const time = await hold(random, 200, 3_000);
    cluster.process(id).kill('SIGCONT');
    return `${id}, for ${time}`;
  },
  restart: async (cluster) => {
    const stopped = cluster.workers.map(({ id }) => cluster.process(id));
    await restartInTurn(cluster);
    for (const { exited, output } of stopped)
      if ((await exited).code !== 0) throw new Error(`a node failed while it was stopping:\n${output}`);
    return 'the nodes were stopped and started in turn';
  },
  'blocked-loop': async (cluster) => {
    const { id, http } = await cluster.leader();
    await (await fetch(`http://${http}/block/${1000 * BLOCKED_SECONDS}`)).text();
    const outcome = (await cluster.leader()).id === id ? 'still leads' : 'leads no more';
    return `the application of ${id} for ${BLOCKED_SECONDS} s; it ${outcome}`;
  },
  partition: async (cluster, random) => {
    const { id } = await cluster.leader();
    const scribes = idsOf(cluster.scribes);
    const few = scribes.splice(random.integer(0, scribes.length), random.integer(0, Math.ceil(scribes.length / 2)));
    cluster.split([id, ...few]);
    const time = await hold(random, 500, 4_000);
    cluster.heal();
    return `${[...new Set([id, ...few])].join(', ')} cut off from the rest, for ${time}; ${id} led`;
  },
  'one-way': async (cluster, random) => {
    const { id } = await cluster.leader();
    const cut = random.pick(['to-server', 'from-server'] as const);
    cluster.cutOff(id, cut);
    const time = await hold(random, 500, 3_000);
    cluster.heal();
    const what = cut === 'to-server' ? `what ${id} says does not reach` : `${id} does not hear`;
    return `${what} the scribes, for ${time}; it led`;
  },
  'slow-link': async (cluster, random) => {
    const delayMillis = random.integer(5, 60);
    const kibibytes = random.integer(200, 2_000);
    cluster.slowDown({ delayMillis, bytesPerSecond: kibibytes * 1024 });
    const time = await hold(random, 1_000, 4_000);
    cluster.heal();
    return `${delayMillis} ms and ${kibibytes} KiB/s each way between workers and scribes, for ${time}`;
  },
  clock: async (cluster, random, { clocks }) => {
    const id = await someone(cluster, random);
    // The first SIGUSR2 moves the server's clock an hour ahead, and the second moves it back (cluster/clock-jump.ts).
    cluster.process(id).kill('SIGUSR2');
    const time = await hold(random, 500, 2_000);
    // Check that the timestamps in the log do not follow this one wrong clock.
    await clocks.awaitLog(cluster);
    cluster.process(id).kill('SIGUSR2');
    return `the wall clock of ${id} an hour ahead, for ${time}`;
  },
  'clock-step': async (cluster, random, { clocks }) => {
    const seconds = random.integer(90, 300);
    clocks.step(1000 * seconds);
    await clocks.awaitLog(cluster);
    return `all wall clocks ${seconds} s ahead, for good`;
  },
  snapshot: async (cluster, random) => {
    await command(cluster, 'snapshot', 'take', ...random.pick([[], ['--compact']]));
    const id = random.pick(idsOf(cluster.workers));
    await restart(cluster, [id]);
    return `taken; ${id} started again from it`;
  },
  'upgrade-code': async (cluster, random) => {
    const version = newVersion(random);
    await command(cluster, 'upgrade-code', '--machine', writeMachine(cluster.machineDirectory, version));
    return `the code is store-${version}.mjs now`;
  },
  deploy: async (cluster, random) => {
    const release = newVersion(random);
    await rollOut(cluster, release);
    return `the workers were restarted in turn with release ${release} of an imported file`;
  },
  'lossy-deploy': async (cluster, random) => {
    // Try to deploy a release with a deliberate bug: its snapshots lose all keys. The leader should refuse it.
    const isRefused = (await rollOut(cluster, newVersion(random), true)) !== null;
    // The leader may refuse to take this snapshot, so the exit code is ignored.
    await scriptorium('snapshot', 'take', '--compact', ...cluster.shardFlags, '--cluster', cluster.clusterFile);
    await restartWorkers(cluster);
    await rollOut(cluster, newVersion(random));
    return `a release whose snapshots forget all keys was ${isRefused ? 'refused' : 'deployed'}, and replaced`;
  },
  'snapshot-rot': async (cluster, random) => {
    await command(cluster, 'snapshot', 'take', '--compact');
    const { id, directory } = random.pick(cluster.scribes);
    await cluster.process(id).killHard();
    const copies = await flipMarked(directory, SNAPSHOT_MARK);
    const how = await restartOrReplace(cluster, id);
    await restartWorkers(cluster);
    return `one bit changed in ${copies} snapshots of scribe ${id}, which was ${how}; all workers started again`;
  },
  'sick-scribe': async (cluster, random) => {
    const id = random.pick(idsOf(cluster.scribes));
    cluster.process(id).kill('SIGSTOP');
    await command(cluster, 'snapshot', 'take', '--compact');
    await restartWorkers(cluster);
    await cluster.leader();
    cluster.process(id).kill('SIGCONT');
    return `scribe ${id} stood still while the log was compacted and all workers started again`;
  },
  members: async (cluster, random) => {
    const old = random.pick(idsOf(cluster.scribes));
    return `scribe ${await cluster.replaceScribe(old)} let in, ${old} taken out`;
  },
  wipe: async (cluster, random) => {
    const id = random.pick(idsOf(cluster.scribes));
    await cluster.replaceDisk(id);
    return `the disk of scribe ${id} lost, a blank one in its place`;
  },
  'replace-host': hostFault((operator) => operator.replaceHost()),
  scale: hostFault((operator) => operator.scale()),
  'exchange-addresses': hostFault((operator) => operator.exchangeAddresses()),
  'stale-list': hostFault((operator) => operator.staleList()),
  'bit-flip': async (cluster, random) => {
    const { id, directory } = random.pick(cluster.scribes);
    await cluster.process(id).killHard(); // a running scribe might delete a file while it is being changed
    flipBit(directory, random);
    const dataBlobs = flipBitsInDataBlobs(directory, random);
    return `one bit changed in a file${dataBlobs === 0 ? '' : ` and in ${dataBlobs} data blobs`} of scribe ${id}, which was ${await restartOrReplace(cluster, id)}`;
  },
  'slow-disk': async (cluster, random) => {
    const millis = random.integer(10, 100);
    cluster.setSyncMillis(millis);
    const time = await hold(random, 1_000, 4_000);
    cluster.setSyncMillis();
    return `all scribes share a disk that takes ${millis} ms for each fsync, for ${time}`;
  },
  'frozen-disk': async (cluster, random) => `no fsync ends at ${await degradeDisks(cluster, random, 'frozen')}`,
  'full-disk': async (cluster, random) => `no byte can be written at ${await degradeDisks(cluster, random, 'full')}`,
  'lying-disk': async (cluster, random) => {
    const id = random.pick(idsOf(cluster.scribes));
    cluster.setDisks([id], 'lying');
    const time = await hold(random, 500, 3_000);
    await cluster.losePower([id], 0);
    return `scribe ${id} lost ${time} of writes that its disk had called synced, and was ${await restartOrReplace(cluster, id)}`;
  },
  'torn-tail': async (cluster, random) => {
    const id = random.pick(idsOf(cluster.scribes));
    await cluster.losePower([id], 0.5);
    await cluster.startScribe(id);
    return `scribe ${id} lost its power: half of the sectors that it had not synced are gone`;
  },
  'power-loss': async (cluster, random) => {
    const share = random.pick([0, 0, 0.5, 0.9]);
    const workers = idsOf(cluster.workers);
    await cluster.losePower(idsOf(cluster.scribes), share);
    await Promise.all(workers.map((id) => cluster.process(id).killHard()));
    await cluster.startAll();
    return `all servers lost their power: ${Math.round(100 * (1 - share))} % of what was not synced is gone`;
  },
} as const satisfies Readonly<Record<string, Fault>>;

export type FaultName = keyof typeof FAULTS;
export const FAULT_NAMES = Object.keys(FAULTS) as FaultName[];

/** Faults that mount a FUSE file system, which needs root (see `noLazyDisk`). */
export const MOUNTING_FAULTS: readonly FaultName[] = [
  'slow-disk',
  'frozen-disk',
  'full-disk',
  'lying-disk',
  'torn-tail',
  'power-loss',
];
/** The named sets of faults. A run leaves out those that its kind of cluster does not have. */
export const PRESETS = {
  crash: ['kill', 'kill-all', 'pause', 'partition', 'wipe', 'bit-flip'],
  disk: ['kill', 'wipe', 'bit-flip', ...MOUNTING_FAULTS],
  all: FAULT_NAMES,
} as const satisfies Readonly<Record<string, readonly FaultName[]>>;
export type Preset = keyof typeof PRESETS;

const ONLY_EMBEDDED: readonly FaultName[] = [
  'restart',
  'blocked-loop',
  'replace-host',
  'scale',
  'exchange-addresses',
  'stale-list',
];
const NO_CLOCK = "this tool cannot set the clock of a node's thread";
const NOT_EMBEDDED: { readonly [name in FaultName]?: string } = {
  clock: NO_CLOCK,
  'clock-step': NO_CLOCK,
  'sick-scribe': 'a scribe cannot be paused while the worker in the same process restarts',
  members: 'it replaces a separate scribe; use replace-host and scale',
};

const NEED_SNAPSHOTS = ['snapshot', 'upgrade-code', 'deploy', 'snapshot-rot', 'sick-scribe'];

/** Returns the reason why this kind of cluster does not support a fault, or null if it does. */
export function whyUnsupported(name: FaultName, isEmbedded: boolean, machine?: UserMachine | null): string | null {
  if (machine && name === 'lossy-deploy')
    return 'it cannot be combined with --machine, because it would test code other than yours';
  if (machine?.canSnapshot === false && NEED_SNAPSHOTS.includes(name)) return 'the state machine has no `snapshot`';
  if (!isEmbedded) return ONLY_EMBEDDED.includes(name) ? 'it needs --embedded' : null;
  return name in NOT_EMBEDDED ? `it cannot be combined with --embedded: ${NOT_EMBEDDED[name]}` : null;
}

export const faultsFor = (isEmbedded: boolean, machine?: UserMachine | null): FaultName[] =>
  FAULT_NAMES.filter((name) => whyUnsupported(name, isEmbedded, machine) === null);

/** Waits until each shard has a leader, and all servers have its committed entries. This keeps faults from overlapping. */
export async function untilCaughtUp(cluster: Cluster): Promise<void> {
  await cluster.inEachShard(() => untilShardCaughtUp(cluster), cluster.allShards);
}

async function untilShardCaughtUp(cluster: Cluster): Promise<void> {
  const { id } = await cluster.leader();
  const commitIndex = (await cluster.workerStatus(id))?.commitIndex ?? 0;
  const reaches = (server: string, indexOf: () => Promise<number | undefined>) =>
    until(`${server} to catch up`, async () => ((await indexOf()) ?? 0) >= commitIndex || undefined);
  await Promise.all([
    ...cluster.scribes.map(({ id }) => reaches(id, async () => (await cluster.scribeStatus(id))?.durableIndex)),
    ...cluster.workers.map(({ id }) => reaches(id, async () => (await cluster.workerStatus(id))?.appliedIndex)),
  ]);
}
