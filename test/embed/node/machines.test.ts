/**
 * Tests named machines on three real nodes: adding them to a running cluster, wrong options, a deploy and a deletion.
 * Two nodes serve the machines. The third has only a scribe, which keeps the quorum during their restarts. Each test
 * continues with the cluster that the test before it has left.
 *
 * That cluster has no TLS, because each restart would cost many handshakes for each shard. The last test has TLS.
 */
import assert from 'node:assert/strict';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '../../../src/base/log.ts';
import { shardOf } from '../../../src/base/shard-of.ts';
import { type EmbeddedMachine, type EmbeddedNode, type EmbeddedShard, startNode } from '../../../src/index.ts';
import { NAMED_LOGS, NamedLogs } from '../../../src/logs.ts';
import type { MachineType } from '../../../src/machine.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { electableAmong } from '../../../src/net/rpc/status-queries.ts';
import { Secret } from '../../../src/net/tls/secret.ts';
import { deleteMachine, listMachines } from '../../../src/ops/operator/control/machines.ts';
import { checkHasMachine } from '../../../src/ops/operator/control/shard-contacts.ts';
import { ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { SEGMENT_BYTES } from '../../storage/temporary.ts';
import { TALLY } from './rig.ts';
import tally from './tally.ts';

/** A restart or a deploy starts dozens of threads in this one process, which takes long on a busy host. */
const LONG = { deadlineMillis: 240_000 };

const root = temporaryDirectory();
symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));

function release(step: number): URL {
  const file = join(root, `steps-${step}.mjs`);
  writeFileSync(
    file,
    `import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({ name: 'steps', state: () => ({ count: 0 }),
      commands: (command) => ({ step: command((state) => (state.count += ${step}), { revision: ${step} }) }),
      queries: (query) => ({ count: query((state) => state.count) }) });`,
  );
  return pathToFileURL(file);
}

const seats = { machine: release(1), shards: 2 };
const MACHINES = { seats, news: NAMED_LOGS };
const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
const nodes: EmbeddedNode<MachineType, { seats: EmbeddedMachine; news: EmbeddedShard }>[] = [];
const labels = new Set<unknown>();
const logger = { ...silentLogger, info: ({ shard }: { shard?: unknown }) => void labels.add(shard) };
const common = { peers, electionTimeoutMillis: 1500, segmentBytes: SEGMENT_BYTES, logger };
const optionsAt = (at: number) => ({ ...common, directory: join(root, `data-${at}`), address: peers[at] });
const scribeOnly = await startNode({ ...optionsAt(2), roles: ['scribe'] });
const stopAll = () => Promise.all([...nodes, scribeOnly].map((node) => node.stop()));
after(stopAll);

async function restart(at: number, options: object): Promise<(typeof nodes)[number]> {
  await nodes[at]?.stop();
  nodes[at] = (await startNode({ ...optionsAt(at), ...options })) as never;
  return nodes[at]!;
}

async function asOperator<Result>(work: (contacts: Parameters<typeof listMachines>[0]) => Promise<Result>) {
  const { clusterId } = (await nodes[0]!.status()).worker!;
  return await work({ clusterId, scribes: peers, workers: [] });
}

const names = async () => (await asOperator(listMachines)).map(({ name }) => name);
const counts = (at: number) => nodes[at]!.machines.seats.queryAll.count!(undefined, LONG);
const tick = (at: number) => nodes[at]!.commands.tick!(undefined, LONG);
const announce = (node: (typeof nodes)[number], text: string) =>
  new NamedLogs(node.machines.news, LONG).log('sport').append(Buffer.from(text));
const keyIn = (position: number): string => [...'abcdefgh'].find((key) => shardOf(key, 2) === position)!;

test('nodes that start together with only named machines create them once, and route each key to its shard', async () => {
  await Promise.all([0, 1].map((at) => restart(at, { machines: { seats } })));
  const early = nodes[0]!.machines.seats.shard(keyIn(1)).commands.step!(undefined, LONG);
  await Promise.all([...nodes, scribeOnly].map((node) => node.ready(LONG)));
  assert.equal(await early, 1);
  for (const node of nodes) await node.machines.seats.shard(keyIn(1)).commands.step!(undefined, LONG);
  assert.deepEqual(await counts(1), [0, 3]);
  assert.deepEqual(await names(), ['seats']);
  assert.ok(labels.has('seats/0') && labels.has('seats/1'), 'log lines carry the label of their shard');
  await assert.rejects(tick(0), { code: 'BAD_OPTION', message: /has no `machine`/ });
  const keyless = nodes[0]!.machines.seats.commands.step!(undefined, LONG);
  await assert.rejects(keyless, /use `\.shard\(key\)\.commands`/);
});

test('one restarted node can add `machine` and a further named machine while the others serve', async () => {
  const node = await restart(0, { machine: TALLY, machines: MACHINES });
  await node.ready(LONG);
  assert.equal(await tick(0), 1);
  await announce(node, 'goal');
  assert.deepEqual(await names(), ['seats', 'news']);
  assert.deepEqual(await counts(1), [0, 3]);
});

test('a node without `machine` restarts beside a shard 0 that has one, and serves its named machines', async () => {
  const node = await restart(1, { machines: { seats } });
  await node.ready(LONG);
  assert.deepEqual(await counts(1), [0, 3]);
  assert.equal((await node.status()).worker?.isIdle, true);
  const cluster = await until('a status in which the idle worker answers, but is no standby', async () => {
    const status = await new ClusterWatch().poll({ scribes: peers, workers: [] });
    return status.workers.length === nodes.length && electableAmong(status.workers).length === 1 ? status : undefined;
  });
  assert.deepEqual(cluster.unreachableWorkers, []);
  const idle = cluster.workers.filter(({ isIdle }) => isIdle);
  assert.doesNotThrow(() => checkHasMachine({ ...cluster, workers: idle }, 'shard'), 'shard 0 has a machine');
  assert.equal(await tick(0), 2);
  assert.deepEqual(await names(), ['seats', 'news'], 'a machine that the options lack is not deleted');
});

test('another number of shards is refused with the remedy, and the other machines of the node serve', async () => {
  const node = await restart(1, { machines: { ...MACHINES, seats: { ...seats, shards: 3 } } });
  const refusal = { code: 'BAD_OPTION', outcome: 'not-executed', message: /start again with 2/ };
  await assert.rejects(node.ready(LONG), refusal);
  await assert.rejects(counts(1), refusal);
  await announce(node, 'miss');
  assert.deepEqual(await counts(0), [0, 3]);
});

test('new code runs in every shard once all nodes have it, and a changed call waits until then', async () => {
  const machines = { seats: { ...seats, machine: release(10) }, news: NAMED_LOGS };
  await (await restart(1, { machines })).ready(LONG);
  const step = (options: object) => nodes[1]!.machines.seats.shards[0]!.commands.step!(undefined, options);
  await until('the refusal of the changed call', () =>
    step({ deadlineMillis: 200 }).then(assert.fail as never, ({ code }) => code === 'CODE_DIFFERS' || undefined),
  );
  await (await restart(0, { machine: TALLY, machines })).ready(LONG);
  await Promise.all(nodes.map((node) => node.deployed(LONG)));
  assert.equal(await step(LONG), 10);
  assert.deepEqual(await counts(0), [10, 3]);
});

test('a deleted machine stays deleted while the nodes run, and its calls say so', async () => {
  const interrupted = nodes.map(({ machines }) => {
    const keepCalling = async (): Promise<never> => {
      for (;;) await machines.seats.shards[0]!.commands.step!(undefined, LONG);
    };
    return assert.rejects(keepCalling, { code: 'CLOSED', message: /seats was deleted/ });
  });
  await Promise.all([asOperator((contacts) => deleteMachine(contacts, 'seats')), ...interrupted]);
  for (const [at, node] of nodes.entries()) {
    await until('the alarm', () => node.alarms.find(({ code }) => code === 'unserved-machine'));
    await assert.rejects(counts(at), { code: 'CLOSED', message: /seats was deleted/ });
    await announce(node, 'whistle');
    await node.ready(LONG);
  }
  assert.deepEqual(await names(), ['news']);
});

test('a node that starts with a deleted machine does not create it again, and serves its other machines', async () => {
  const node = await restart(1, { machines: MACHINES });
  await assert.rejects(counts(1), { code: 'CLOSED', message: /seats was deleted.*another name/ });
  await node.ready(LONG);
  await until('the alarm', () => node.alarms.find(({ code }) => code === 'unserved-machine'));
  await announce(node, 'replay');
  await node.deployed(LONG);
  assert.deepEqual(await names(), ['news']);
});

test('with TLS, two nodes create and serve a named machine, and an operator deletes it', async (context) => {
  await stopAll();
  const secret = '4f1c9a7be2d05836'.repeat(4);
  const pair = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const options = { ...common, peers: pair, secret, machines: { tally } };
  const secure = await Promise.all(
    pair.map((address) => startNode({ ...options, address, directory: join(root, address) })),
  );
  context.after(() => Promise.all(secure.map((node) => node.stop())));
  for (const [at, node] of secure.entries())
    assert.equal(await node.machines.tally.commands.tick(undefined, LONG), at + 1);

  const { clusterId } = (await secure[0]!.status()).worker!;
  const authority = await Secret.from(secret);
  context.after(() => authority.close());
  const security = await authority.securityOf({ clusterId, role: 'admin', id: 'test' }, [], silentLogger);
  const contacts = { clusterId, security, scribes: pair, workers: [] };
  await deleteMachine(contacts, 'tally');
  assert.deepEqual(await listMachines(contacts), []);
});
