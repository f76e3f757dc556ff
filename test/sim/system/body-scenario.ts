/**
 * Records in the bodies of batches, on three nodes as `ReplicatedLog` runs them: with the named logs inline, and with a
 * leader that hands its appends to its own scribe. The nodes suffer each kind of fault in turn.
 */
import { ABILITY, QUERY } from '../../../src/apps/logs/format/queries.ts';
import { isStub } from '../../../src/core/types.ts';
import type { NamedLog } from '../../../src/logs.ts';
import { decodeBatch } from '../../../src/wire/batch/batch.ts';
import { hasBody, headBytesOf } from '../../../src/wire/batch/body.ts';
import { Breach, Model } from '../../contract/model.ts';
import { demand } from '../violation.ts';
import { addressOf, type Worker } from './cluster.ts';
import { segmentName } from './edges/disk.ts';
import { Process } from './edges/process.ts';
import type { SystemMutant } from './mutants.ts';
import { Nodes } from './nodes.ts';
import { disturb, PROGRESS, rotAt, type Scene, snapshot } from './stage.ts';
import type { World } from './world.ts';

const CALLERS = 3;
const DEADLINE_MILLIS = 120_000;
const LOST = 'record-lost';
const BODILESS = 'head-without-body';

class LogNodes extends Nodes {
  override startWorker(node: Worker): void {
    const machine = { ...this.operator.load('logs.js').NAMED_LOGS, isInline: true };
    super.startWorker(node, {
      address: addressOf(node),
      peers: this.workers.map(addressOf),
      machine,
      retainLogBytes: 0,
    });
  }
}

interface Stage extends Scene {
  readonly cluster: LogNodes;
  /** The records that callers were told are stored, by their indexes. */
  readonly acknowledged: Map<number, Buffer>;
}

const leaderOf = (cluster: LogNodes): Worker =>
  cluster.workers.find((node) => cluster.serversOf(node)?.worker?.status().role === 'leader') ?? cluster.workers[0]!;

/** The power fails while much is on its way to two slow disks. Those two nodes are the first to return. */
async function cutPower({ world, random, cluster }: Stage): Promise<void> {
  const slow = random.shuffled(cluster.workers).slice(1);
  for (const node of slow) cluster.volumeOf(node).delayMillis = 300;
  await world.sleep(random.integer(500, 1500));
  world.note('fault: power');
  for (const node of cluster.workers) cluster.kill(node);
  for (const node of slow) {
    cluster.volumeOf(node).delayMillis = 0;
    cluster.startWorker(node);
  }
  await world.sleep(random.integer(0, 15_000));
}

async function part({ world, random, cluster }: Stage): Promise<void> {
  const { process, name } = leaderOf(cluster);
  world.note(`fault: ${name} is cut off`);
  process!.isCutOff = true;
  await world.sleep(random.integer(1000, 5000));
  process!.isCutOff = false;
}

/** The leader dies while a scribe is behind. The next leader has only heads, and needs that scribe for its quorum. */
async function failOverToLaggard({ world, random, cluster, acknowledged }: Stage): Promise<void> {
  const leader = leaderOf(cluster);
  const { process, name } = random.pick(cluster.workers.filter((node) => node !== leader));
  world.note(`fault: ${name} falls behind, and ${leader.name} dies`);
  process!.isCutOff = true;
  await world.sleep(random.integer(200, 800));
  cluster.kill(leader);
  process!.isCutOff = false;
  const count = acknowledged.size;
  demand(await world.until(60_000, () => acknowledged.size > count + 5), PROGRESS, () => 'two nodes do not serve');
  for (const node of cluster.workers)
    for (const { bytes } of cluster.volumeOf(node).durable.batches)
      demand(!isStub(decodeBatch(bytes)), BODILESS, () => `the disk of ${node.name} has a head without its body`);
}

/** Flips bits in bodies on one disk, both in the log and in kept segments. */
async function flipBits({ world, random, cluster }: Stage, node: Worker): Promise<void> {
  const disk = cluster.volumeOf(node);
  world.note(`fault: rot on ${node.name}`);
  cluster.kill(node);
  for (const batch of disk.durable.batches.filter(({ bytes }) => hasBody(bytes) && random.chance(0.1))) {
    batch.damage = 'hidden';
    rotAt(
      disk.segments.files.get(segmentName(batch.place!.segment))!,
      batch.place!.position + headBytesOf(batch.bytes),
    );
  }
  for (const file of disk.kept.files.values()) if (file.bytes.length > 0) rotAt(file, random.integer(0, 100_000));
}

async function fillDisks({ world, random, cluster }: Stage): Promise<void> {
  const disks = cluster.workers.slice(random.integer(0, 3)).map((node) => cluster.volumeOf(node));
  const { capacityBytes } = disks[0]!;
  world.note(`fault: ${disks.length} disks are full`);
  for (const disk of disks) disk.capacityBytes = disk.usedBytes + disk.fileBytes;
  await world.sleep(random.integer(1000, 5000));
  for (const disk of disks) disk.capacityBytes = capacityBytes;
}

export async function bodies(world: World): Promise<void> {
  const cluster = new LogNodes(world);
  const stage = { world, random: world.random.fork(), cluster, acknowledged: new Map<number, Buffer>() };
  const { random, acknowledged } = stage;
  await cluster.complete();
  const user = new Process(world, 'user');
  const client = await cluster.connect(user);
  const open = () => new (user.load('logs.js').NamedLogs)(client, { deadlineMillis: DEADLINE_MILLIS }).log('main');
  // What is appended through both at once makes two commands, which share a batch.
  const handles = [open(), open()];
  let sent = 0;
  let unknown = 0;
  let isResting = false;
  const appendTo = async (log: NamedLog): Promise<void> => {
    const record = Buffer.alloc(random.pick([12, 256, 256, 5000, 20_000]), `#${++sent};`);
    const index = await log.append(record).catch(({ outcome }) => {
      if (outcome !== 'not-executed') unknown++;
      return undefined;
    });
    if (index === undefined) return;
    demand(!acknowledged.has(index), LOST, () => `two records have got the index ${index}`);
    acknowledged.set(index, record);
  };
  const callers = Array.from({ length: CALLERS }, async () => {
    for (; !isResting; await world.sleep(random.integer(0, 400)))
      await Promise.all(handles.slice(random.integer(0, 2)).map(appendTo));
  });
  // Only one disk rots, and it is also the one that is lost. So each record always has an intact copy.
  const unlucky = random.pick(cluster.workers);
  const model = new Model(random.fork(), 20_000);
  const contractLogs = new (user.load('logs.js').NamedLogs)(await cluster.connect(user), {
    deadlineMillis: DEADLINE_MILLIS,
  });
  const faults = [
    disturb,
    cutPower,
    failOverToLaggard,
    part,
    () => flipBits(stage, unlucky),
    fillDisks,
    async () => cluster.wipe(unlucky),
    failOverToLaggard,
  ];
  for (const fault of faults) {
    const count = acknowledged.size;
    demand(await world.until(60_000, () => acknowledged.size > count + 20), PROGRESS, () => 'no append succeeds');
    if (random.chance(0.5)) await snapshot(stage);
    // The contract has no room for an append that is refused because the disks are full.
    const exercised = model.exercise(contractLogs.log('contract'), fault === fillDisks ? 0 : 8).catch((error) => {
      demand(!(error instanceof Breach), 'log-contract', () => error.message);
      throw error;
    });
    await Promise.all([exercised, fault(stage).then(() => cluster.complete())]);
  }
  isResting = true;
  await Promise.all(callers);
  await snapshot(stage);
  await world.sleep(3000);
  await cutPower(stage);
  await cluster.complete();

  const found = new Set<string>();
  const read = async (): Promise<void> => {
    for await (const { index, bytes } of open().read()) {
      const name = bytes.toString('latin1', 0, bytes.indexOf(';'));
      demand(!found.has(name), 'record-stored-twice', () => `${name} is at ${index} again`);
      demand(acknowledged.get(index)?.equals(bytes) ?? unknown-- > 0, LOST, () => `${name} is at ${index}`);
      found.add(name);
      acknowledged.delete(index);
    }
  };
  const error = await read().catch((cause) => (cause.outcome === undefined ? Promise.reject(cause) : cause));
  demand(acknowledged.size === 0, LOST, () => `${acknowledged.size} records are missing: ${error}`);
  const [ability] = await client.read(Uint8Array.of(QUERY.abilities, 0));
  demand(ability === ABILITY.hasBodies, 'no-bodies', () => 'no record has travelled in a body');
}

const mutant = (name: string, caughtBy: string, seed: number, ...patches: SystemMutant['patches']): SystemMutant => ({
  name,
  scenario: 'bodies',
  caughtBy,
  seed,
  patches,
});

export const BODY_MUTANTS: readonly SystemMutant[] = [
  mutant('an append is answered when one scribe has fsynced it', LOST, 1, {
    file: 'core/worker/leadership.js',
    find: 'const durable = commitValue(state.configuration.configuration, (uuid) => this.#followers.matchOf(uuid));',
    replace:
      'const durable = Math.max(...state.configuration.configuration.scribes.map((it) => this.#followers.matchOf(it.storageUuid)));',
  }),
  mutant(
    'a new leader commits a head without its body',
    BODILESS,
    1,
    { file: 'core/worker/election.js', find: 'if (stub !== undefined) {', replace: 'if (false) {' },
    { file: 'core/worker/log.js', find: 'if (isStub(batch))', replace: 'if (false)' },
    { file: 'node/scribe/driver.js', find: 'event.message.batches.some(isStub)', replace: 'false' },
  ),
  mutant('a scribe drops the log without noting where its live bodies lie', 'log-contract', 3, {
    file: 'storage/blobs/runs.js',
    find: 'others.length === 0 ? { whole } : { whole, others }',
    replace: '{ whole }',
  }),
  mutant('an append that is sent again is stored again', LOST, 1, {
    file: 'node/machine/sessions.js',
    find: 'return answer.count === count ? answer : NO_ANSWER;',
    replace: "return 'apply';",
  }),
];
