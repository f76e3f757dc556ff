/** Tests that the failure of one shard leaves the other shards and the node serving. */
import assert from 'node:assert/strict';
import type { EventEmitter } from 'node:events';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { Worker } from 'node:worker_threads';
import { silentLogger as logger } from '../../../src/base/log.ts';
import { Caller } from '../../../src/embed/channel/caller.ts';
import { Drain } from '../../../src/embed/drain.ts';
import { MachineHandles } from '../../../src/embed/machines/handles.ts';
import { planMemory } from '../../../src/embed/machines/memory-quotas.ts';
import { servedMachinesOf } from '../../../src/embed/machines/options.ts';
import { ServedMachines } from '../../../src/embed/machines/served-machines.ts';
import { startServers } from '../../../src/embed/servers.ts';
import { type EmbeddedShard, startNode } from '../../../src/index.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { checkHealth } from '../../../src/ops/operator/health/checker.ts';
import { ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE as LONG } from './rig.ts';
import tally from './tally.ts';
import unruly from './unruly.ts';

const MEBIBYTE = 1024 * 1024;
const root = temporaryDirectory();
const [address, otherAddress] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
const common = { electionTimeoutMillis: 1500 };
const node = await startNode({
  ...common,
  directory: join(root, 'one'),
  address,
  logger,
  machines: {
    tally,
    greedy: { machine: unruly, shards: 2, memoryBytes: 48 * MEBIBYTE },
    stuck: { machine: { module: unruly, runDeadlineMillis: 500 } },
  },
});
after(() => node.stop({ drainMillis: 0 }));

let ticks = 0;
async function assertOthersServe(): Promise<void> {
  const count: number = await node.machines.tally.commands.tick(undefined, LONG);
  assert.equal(count, ++ticks);
  await node.ready(LONG);
}

for (const [position, grow] of (['growHeap', 'growBuffers'] as const).entries())
  test(`a shard that fills its quota by ${grow} answers MEMORY_FULL, and the others do not`, async () => {
    const shard = node.machines.greedy.shards[position]!;
    let mebibytes = 0;
    const fill = async (): Promise<void> => {
      while (mebibytes < 48) mebibytes = await shard.commands[grow](undefined, LONG);
    };
    await assert.rejects(fill(), { code: 'MEMORY_FULL', outcome: 'not-executed', message: /48 MiB.*memoryBytes/ });
    assert.ok(mebibytes > 12, `${mebibytes} MiB fitted`);
    await assertOthersServe();
  });

test('an endless loop halts only its shard, and raises an alarm that names the shard', async () => {
  await assert.rejects(node.machines.stuck.commands.hang(undefined, LONG), { outcome: 'unknown' });
  const alarm = await until('the alarm', () => node.alarms.find(({ code }) => code === 'failed-shard-worker'));
  assert.match(alarm.message, /shard stuck is halted/);
  await assertOthersServe();
  const { shards = [] } = await node.status();
  assert.match(`${shards.find(({ label }) => label === 'stuck')?.notReady}`, /^HALTED/);
});

test('a dead thread is replaced: its shard keeps its state and its handle, and the other shard goes on', async (context) => {
  // The servers run in this thread, because only the thread that starts a shard's thread can terminate it.
  const machines = await servedMachinesOf({ tally: { machine: tally, shards: 2 } }, []);
  const drain = new Drain(new Caller(new SharedArrayBuffer(0)), assert.ifError);
  const handles = new MachineHandles(machines, true, { drain, log: logger });
  const threads: Worker[] = [];
  const note = (thread: Worker): number => threads.push(thread);
  process.on('worker', note);
  // The first shard counts as starting for as long as its reports of readiness are held back.
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  process.once('worker', (thread: EventEmitter) => {
    const emit = thread.emit.bind(thread);
    thread.emit = (event, ...values) => {
      if (values[0]?.kind !== 'readiness') return emit(event, ...values);
      void released.then(() => emit(event, ...values));
      return true;
    };
  });
  const servers = await startServers(
    { ...common, directory: join(root, 'two'), address: otherAddress },
    {
      log: logger,
      machinesOf: (options) =>
        new ServedMachines({
          machines,
          options,
          log: logger,
          tell: (name, position, event) => handles.receive({ kind: 'shard', name, position, event }),
        }),
    },
  );
  context.after(async () => {
    process.off('worker', note);
    await servers.stop();
    for (const shard of handles.shards) shard.abandon();
  });
  const shards = handles.shards as unknown as EmbeddedShard<typeof tally>[];
  const tickAll = () => Promise.all(shards.map(({ commands }) => commands.tick(undefined, LONG)));
  const incarnations = () => Promise.all(shards.map(async (shard) => (await shard.status(LONG)).incarnation));
  assert.deepEqual(await tickAll(), [1, 1]);
  const awaited = () => [servers.scribe!.status().awaitedShards, servers.worker!.status().awaitedShards];
  await context.test('the cluster is unhealthy until each shard of the node has been ready', async () => {
    const untilAlarms = (wanted: string) =>
      until(
        `the alarms "${wanted}"`,
        async () => {
          const cluster = await new ClusterWatch().poll({ scribes: [otherAddress!], workers: [] });
          const bad = checkHealth({ cluster }).filter(({ severity }) => severity === 'bad');
          return bad.map(({ code, message }) => `${code}: ${message}`).join() === wanted || undefined;
        },
        LONG.deadlineMillis,
      );
    await untilAlarms('worker-not-ready: it does not yet serve the shard tally/0');
    assert.deepEqual(awaited(), [['tally/0'], ['tally/0']]);
    release();
    await untilAlarms('');
  });
  const before = await incarnations();
  await threads[0]!.terminate();
  const alarm = await until('the alarm', () =>
    servers.worker!.alarms.list().find(({ code }) => code === 'failed-shard-worker'),
  );
  assert.match(alarm.message, /tally\/0 has failed/);
  assert.deepEqual(awaited(), [undefined, undefined]);
  assert.deepEqual(await tickAll(), [2, 2]);
  assert.deepEqual(
    (await incarnations()).map((incarnation, at) => incarnation === before[at]),
    [false, true],
  );
});

test('wrong entries of `machines` are refused by name', async () => {
  const cases: [object, RegExp][] = [
    [{ 'a/b': tally }, /machines\.a\/b: the name/],
    [{ a: 'tally.js' }, /machines\.a: it must be/],
    [{ a: { shards: 2 } }, /machines\.a\.machine/],
    [{ a: { machine: tally, shard: 2 } }, /machines\.a\.shard/],
    [{ a: { machine: tally, shards: 40 }, b: { machine: tally, shards: 40 } }, /all shards/],
  ];
  for (const [machines, message] of cases)
    await assert.rejects(servedMachinesOf(machines, []), { code: 'BAD_OPTION', message });
});

test('the default quotas divide what the given quotas leave, and fit into the process twice over', () => {
  const limitBytes = 8192 * MEBIBYTE;
  const machines = [{ shards: 1, memoryBytes: 1024 * MEBIBYTE }, { shards: 8 }];
  const { quotas, promisedBytes, budgetBytes } = planMemory(machines, limitBytes, false);
  assert.equal(quotas[0]!.memoryBytes, 1024 * MEBIBYTE);
  assert.equal(promisedBytes, 1024 * MEBIBYTE + 8 * quotas[1]!.memoryBytes);
  assert.ok(promisedBytes <= budgetBytes && 2 * budgetBytes < limitBytes);
  assert.ok(planMemory(machines, limitBytes, true).quotas[1]!.memoryBytes < quotas[1]!.memoryBytes);
});

/** Never called: the compiler checks these calls. */
void (async (): Promise<number[]> => {
  // @ts-expect-error A machine with shards has no logs of its own.
  node.machines.greedy.logs;
  // @ts-expect-error The machine has no such command.
  node.machines.tally.commands.hang;
  // @ts-expect-error The node has no such machine.
  node.machines.other;
  // @ts-expect-error The machine has no settings.
  await startNode({ machines: { a: { machine: tally, settings: { price: 1 } } } });
  // @ts-expect-error The option is called `shards`.
  await startNode({ machines: { a: { machine: tally, shard: 2 } } });
  return await node.machines.greedy.queryAll.count();
});
