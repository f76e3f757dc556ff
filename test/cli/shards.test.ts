/** Runs named machines with `node --serve` and `worker --serve`, and operates their shards from the command line. */

import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { loadCommands } from '../../src/cli/commands/index.ts';
import { serveOption } from '../../src/cli/options/serve.ts';
import { parseCommandLine } from '../../src/cli/program.ts';
import { withLogs } from '../../src/cli/services/logs/reach-logs.ts';
import { Client, deleteMachine, listMachines, shardOf } from '../../src/index.ts';
import { NamedLogs } from '../../src/logs.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { ANYBODY, scribeStatus, workerStatus } from '../../src/net/rpc/status-queries.ts';
import { readClusterFile } from '../../src/ops/operator/files/cluster-file.ts';
import { checkHealth } from '../../src/ops/operator/health/checker.ts';
import { ClusterWatch } from '../../src/ops/operator/monitor/cluster-status.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { runAnywhere, runHere, succeedHere } from './in-process.ts';
import { firstLine, start } from './program.ts';

const PATIENCE_MILLIS = 120_000;
const SLOW_ELECTIONS = ['--election-timeout-millis', '5000'];

async function launch(context: TestContext, ...args: string[]): Promise<ChildProcess> {
  const server = start(...args, ...SLOW_ELECTIONS);
  context.after(() => server.kill('SIGKILL'));
  await firstLine(server);
  return server;
}

test('--serve takes a name, a module and settings', () => {
  assert.deepEqual(serveOption.parse(['seats=./a=b.js,shards=8,only=6+0-2,quota=2GiB'])[0], {
    name: 'seats',
    module: './a=b.js',
    shards: 8,
    only: [0, 1, 2, 6],
    settings: undefined,
    quotaBytes: 2 ** 31,
    memoryBytes: undefined,
  });
  const malformed = [
    './a.js',
    '0=a',
    'a=a,b=b',
    'a=a;a=b',
    'a=a,shards=65',
    'a=a,only=1',
    'a=a,shards=4,only=3-1',
    'a=a,quota=5',
  ];
  for (const text of malformed) assert.throws(() => serveOption.parse(text), / is not /, text);
});

/** Version 2 cannot migrate a count of 1. */
const counter = (version: number): string => `import { defineMachine } from 'scriptorium/machine';
  export default defineMachine({
    name: 'counter', version: ${version}, state: () => ({ count: 0 }),
    ${version === 1 ? '' : "migrations: { 2(old) { if (old.count === 1) throw new Error('unlucky'); return old; } },"}
    commands: (command) => ({ add: command((state) => ++state.count) }),
  });`;

test('the command line serves, shows and changes the shards of a named machine', async (context) => {
  const home = writeTree({ 'one.mjs': counter(1), 'two.mjs': counter(2) });
  const [admin = '', listen = '', other = ''] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const cluster = ['--cluster', join(home, 'data', 'cluster.json')];
  const serve = (settings: string) => ['--serve', `seats=${join(home, 'one.mjs')},${settings}`];
  const run = (...args: string[]) => succeedHere(...args, ...cluster);
  const fail = async (...args: string[]) => {
    const { code, stdout, stderr } = await runAnywhere(...args, ...cluster);
    assert.notEqual(code, 0, stdout);
    return stdout + stderr;
  };
  await launch(context, 'node', '--dir', join(home, 'data'), '--admin', admin, ...serve('shards=2,only=0'));
  const peers = (await readClusterFile(cluster[1]!)).scribes.map(({ address }) => address);
  const poll = () => new ClusterWatch().poll({ scribes: peers, workers: [] });
  const alarmsAre = (wanted: string) =>
    until(
      `the alarms "${wanted}"`,
      async () => {
        const found = await poll();
        const codes = checkHealth({ cluster: found }).flatMap(({ severity, code }) => (severity === 'bad' ? code : []));
        return (found.shards !== undefined && codes.join() === wanted) || undefined;
      },
      PATIENCE_MILLIS,
    );

  await context.test('status has a line for each shard, and fails while a shard has no worker', async () => {
    await alarmsAre('shard-without-worker');
    const printed = await fail('status');
    assert.match(printed, /^seats\/1 +no worker +none +0 /m);
    assert.match(printed, /^cluster \S+ is NOT healthy\nbad: shard-without-worker/, 'the verdict comes first');
    assert.doesNotMatch(printed, /shard 0|\b(term|durable|learner)\b/, 'the empty log of shard 0 is left out');
    assert.match(printed, /NO_LEADER: shard seats\/1: no running worker/);
  });

  const worker = await launch(
    context,
    'worker',
    '--peers',
    peers.join(),
    '--id',
    'w',
    '--listen',
    listen,
    ...serve('shards=2,only=1'),
  );
  await alarmsAre('');

  await context.test('the metrics and the dashboard have the shards', async () => {
    await succeedHere('machines', 'quota', 'seats', '2GiB', ...cluster);
    const metrics = () => fetch(`http://${admin}/metrics`).then((response) => response.text());
    const quota = `scriptorium_shard_quota_bytes{shard="seats/1"} ${2 ** 31}\n`;
    const text = await until(
      'the quota',
      async () => [await metrics()].find((all) => all.includes(quota)),
      PATIENCE_MILLIS,
    );
    assert.match(text, /^scriptorium_worker_applied_index\{shard="seats\/0"\} /m);
    assert.doesNotMatch(text, /^scriptorium_(info|scribe_free_bytes)\{.*shard/m);
    const { shards } = (await (await fetch(`http://${admin}/cluster`)).json()) as { shards?: { rows: unknown[] } };
    assert.equal(shards?.rows.length, 2);
  });

  await context.test('a rollback of a machine passes over a shard that the deploy has not reached', async () => {
    await run('upgrade-code', '--machine', join(home, 'two.mjs'), '--shard', 'seats/1');
    assert.match(await run('rollback', '1', '--shard', 'seats', '--dry-run'), /^seats\/1: would roll back/);
  });

  await context.test('a note recommends a command for the same shard', async () => {
    const { stderr } = await runHere('timers', 'retry', '--all', '--shard', 'seats/1', ...cluster);
    assert.match(stderr, /run `timers failed --shard seats\/1`/);
  });

  await context.test('a worker with another number of shards exits', async () => {
    const flags = ['--peers', peers.join(), '--listen', other, ...SLOW_ELECTIONS, ...serve('shards=3')];
    const { code, stderr } = await runAnywhere('worker', ...flags);
    assert.equal(code, 2);
    assert.match(stderr, /BAD_OPTION: the machine seats was created with shards: 2/);
  });

  await context.test('a machine is deleted only with a confirmation', async () => {
    assert.match(await fail('machines', 'delete', 'seats'), /nothing was deleted.*--confirm seats/);
    assert.deepEqual(await listMachines({ peers }), [{ name: 'seats', shards: 2, quotaBytes: 2 ** 31 }]);
    await succeedHere('machines', 'delete', 'seats', '--confirm', 'seats', ...cluster);
    assert.equal(await deleteMachine('seats', { peers }), false);
  });

  worker.kill('SIGTERM');
  assert.deepEqual(await once(worker, 'exit'), [0, null]);
});

test("a machine that runs only on a worker which lacks shard 0's machine", async (context) => {
  const [node = '', apart = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const directory = temporaryDirectory();
  const cluster = ['--cluster', join(directory, 'cluster.json')];
  const patient = { deadlineMillis: PATIENCE_MILLIS };
  await launch(context, 'node', '--dir', directory, '--address', node);
  await launch(
    context,
    'worker',
    '--peers',
    node,
    '--id',
    'w',
    '--listen',
    apart,
    '--serve',
    'logs=scriptorium/logs,shards=2',
  );
  await until('the worker to leave shard 0', async () => (await workerStatus(apart))?.listing?.machines?.[0]);

  await context.test('is found by a client that knows only the node, or only that worker', async () => {
    for (const address of [node, apart]) {
      await using client = await Client.connect({ workers: [address] });
      const logs = new NamedLogs(await client.machine('logs', patient), patient);
      for (const name of ['a', 'd']) await logs.log(name).append(Buffer.from(address));
    }
  });

  await context.test('has its logs found by `log` in the shards of their names', async () => {
    assert.notEqual(shardOf('a', 2), shardOf('d', 2));
    for (const name of ['a', 'd'])
      assert.equal(await succeedHere('log', 'read', name, '--shard', 'logs', ...cluster), `${node}\n${apart}\n`);
  });

  await context.test('is awaited by `log` while its shards elect their leaders', async ({ mock }) => {
    const found = await new ClusterWatch().poll({ scribes: [node], workers: [] });
    const shards = found.shards!.map(({ status, ...shard }) => {
      const workers = status.workers.map((worker) => ({ ...worker, role: 'candidate' as const, leader: null }));
      return { ...shard, status: { ...status, workers } };
    });
    mock.method(ClusterWatch.prototype, 'poll', async () => ({ ...found, shards }), { times: 1 });
    const parsed = parseCommandLine(await loadCommands('log'), ['log', 'list', '--shard', 'logs', ...cluster], {});
    assert.ok('settings' in parsed);
    const names: string[] = [];
    await withLogs(parsed.settings as Parameters<typeof withLogs>[0], async (logs) => {
      for await (const name of logs.list()) names.push(name);
    });
    assert.deepEqual(names, ['a', 'd']);
  });

  await context.test('is named in the command that an error advises', async () => {
    const { stderr } = await runHere('log', 'read', 'absent', '--shard', 'logs', ...cluster);
    assert.match(stderr, /`scriptorium log list --shard logs`/);
  });

  await context.test('is told by the scribe that a deploy need not wait for the node', async () => {
    const hasWorker = async (shard: number) => (await scribeStatus(node, { ...ANYBODY, shard }))!.hasWorker;
    assert.deepEqual([await hasWorker(0), await hasWorker(1)], [true, undefined]);
  });
});
