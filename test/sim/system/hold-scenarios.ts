/** Scenarios in which one part must know of another: a trim of its log's readers, and a shard of its place. */
import { shardOf } from '../../../src/base/shard-of.ts';
import type { MachineType } from '../../../src/machine.ts';
import { demand } from '../violation.ts';
import { start } from './archive-scenarios.ts';
import { Process } from './edges/process.ts';
import { rebuildFromSnapshot } from './epoch-scenarios.ts';
import type { SystemMutant } from './mutants.ts';
import { disturb, type Scene } from './stage.ts';
import { write } from './typed-deploy-scenario.ts';
import type { World } from './world.ts';

const LONG = { deadlineMillis: 120_000 };
const ROUNDS = 4;
const RECORDS_IN_ROUND = 30;
const RECORD_BYTES = 2000;

/** Injects a fault, or makes all workers start again from a snapshot. */
const shake = (scene: Scene): Promise<void> => (scene.random.chance(0.3) ? rebuildFromSnapshot(scene) : disturb(scene));

/**
 * One log is trimmed to its end after each round, and another has a retention that keeps almost nothing. Each has a
 * consumer group and a cursor that lag behind. Neither may miss a record, and the logs must shrink once they are read.
 */
export async function heldLogs(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    const flushing = { flushBytes: 16 * 1024, flushMillis: 500 };
    cluster.workerOptions = { machine: cluster.operator.load('logs.js').NAMED_LOGS, flushing };
  });
  const { random, cluster } = scene;
  const user = new Process(world, 'user');
  const logs = new (user.load('logs.js').NamedLogs)(await cluster.connect(user), LONG);
  const trimmed = logs.log('trimmed');
  const retained = logs.log('retained');
  const readers = [trimmed, retained].map((log) => ({ log, group: log.group('mail'), acknowledged: 0, cursor: 1 }));
  for (const { log, group, cursor } of readers) {
    await log.append(Buffer.alloc(RECORD_BYTES));
    await log.setCursor('export', cursor);
    await group.create();
  }
  await retained.setRetention({ maxBytes: RECORD_BYTES });

  async function advance(reader: (typeof readers)[number], groupIndex: number, cursorIndex: number): Promise<void> {
    const { log, group } = reader;
    const { firstIndex } = await log.status();
    const needed = Math.min(reader.acknowledged, reader.cursor) + 1;
    demand(firstIndex <= needed, 'held-record-dropped', () => `${log.name} begins at ${firstIndex}, after ${needed}`);
    while (reader.acknowledged < groupIndex)
      for (const message of await group.receive({ max: groupIndex - reader.acknowledged })) {
        await message.ack();
        reader.acknowledged++;
      }
    reader.cursor = cursorIndex;
    await log.setCursor('export', cursorIndex);
  }

  let lastIndex = 1;
  for (let round = 0; round < ROUNDS; round++) {
    const records = Array.from({ length: RECORDS_IN_ROUND }, () => Buffer.alloc(RECORD_BYTES));
    const appended = Promise.all([trimmed.appendBatch(records), retained.appendBatch(records)]);
    lastIndex += records.length;
    await Promise.all([appended.then(() => trimmed.truncatePrefix(lastIndex)), shake(scene)]);
    await world.sleep(3000);
    for (const reader of readers)
      await advance(reader, random.integer(reader.acknowledged, lastIndex), random.integer(reader.cursor, lastIndex));
  }
  for (const reader of readers) await advance(reader, lastIndex, lastIndex);
  for (const { log } of readers) {
    const hasShrunk = await world.until(60_000, async () => (await log.status()).firstIndex >= lastIndex - 1, 1000);
    demand(hasShrunk, 'hold-never-ends', () => `${log.name} keeps records that all readers have passed`);
  }
}

const STOCK = `import { defineMachine } from 'scriptorium/machine';
  const any = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  export default defineMachine({
    name: 'stock', state: () => ({ items: [] }), shardKeys: { add: true },
    commands: (command) => ({ add: command(any, ({ items }, item) => items.push(item)) }),
  });`;

/**
 * A shard gets the keys of all shards, from its very first command on. Its workers restart with other amounts of
 * memory, so each new leader tells the machine its place anew. The shard must accept exactly its own keys, each once.
 */
export async function placedShard(world: World): Promise<void> {
  const receiving = { name: 'stock', position: 1, shards: 2, receives: [] };
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { machine: { module: write(cluster, 'stock.js', STOCK) }, receiving };
  });
  const { random, cluster } = scene;
  const user = new Process(world, 'user');
  const { commands } = user.load('machine.js').machineClient<MachineType>(await cluster.connect(user));
  let accepted = 0;
  async function addItems(round: number): Promise<void> {
    for (let number = 0; number < 10; number++) {
      const item = `${round} ${number}`;
      const told = await commands.add!(item, { ...LONG, idempotencyKey: item }).catch(({ code }) => code);
      const expected = shardOf(item, receiving.shards) === receiving.position ? ++accepted : 'INVALID_INPUT';
      demand(told === expected, 'key-in-wrong-shard', () => `${item} gets ${told}, and not ${expected}`);
    }
  }
  await addItems(0);
  for (let round = 1; round <= ROUNDS; round++) {
    const machine = { module: write(cluster, 'stock.js', STOCK), memoryBytes: random.pick([64, 256, 2048]) * 2 ** 20 };
    cluster.workerOptions = { machine, receiving };
    await Promise.all([addItems(round), shake(scene)]);
  }
  await addItems(ROUNDS + 1);
}

const mutant = (
  name: string,
  scenario: SystemMutant['scenario'],
  caughtBy: string,
  patch: SystemMutant['patches'][number],
): SystemMutant => ({ name, scenario, caughtBy, seed: 1, patches: [patch] });

export const HOLD_MUTANTS: readonly SystemMutant[] = [
  mutant('a group holds nothing', 'heldLogs', 'held-record-dropped', {
    file: 'apps/logs/state/table.js',
    find: 'yield* this.groups.readersOf(name);',
    replace: '',
  }),
  mutant('a cursor holds nothing', 'heldLogs', 'held-record-dropped', {
    file: 'apps/logs/state/table.js',
    find: 'yield* this.#cursorIndex.readersOf(name);',
    replace: '',
  }),
  mutant('a trim that has to wait is forgotten', 'heldLogs', 'hold-never-ends', {
    file: 'apps/logs/state/table.js',
    find: 'if (held > 0)',
    replace: 'if (false)',
  }),
  mutant('only another amount of memory makes the leader tell a shard its place', 'placedShard', 'key-in-wrong-shard', {
    file: 'apps/placement/service.js',
    find: 'logged?.checksKeys === true',
    replace: 'false',
  }),
];
