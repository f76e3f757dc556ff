/** Tests code upgrades and migrations in running clusters under load, including those that must be refused. */

import assert from 'node:assert/strict';
import { copyFileSync, rmSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { startStreamsServer } from '../../src/apps/streams/server.ts';
import { TYPED_COMMAND, TYPED_QUERY } from '../../src/apps/typed/format/calls.ts';
import { pause } from '../../src/base/clock.ts';
import { silentLogger } from '../../src/base/log.ts';
import { connectTo, workerStatus } from '../../src/net/rpc/status-queries.ts';
import { openSecurity } from '../../src/net/security.ts';
import { Client } from '../../src/node/client/client.ts';
import { bundleModule } from '../../src/node/machine/bundle.ts';
import { CodeLibrary } from '../../src/node/machine/programs/library.ts';
import type { WorkerNode } from '../../src/node/worker/node.ts';
import { readClusterFile } from '../../src/ops/operator/files/cluster-file.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { encodeRequest } from '../../src/wire/client-protocol.ts';
import { bytesOf, seen } from '../apps/typed/runtime/running.ts';
import { operate, runHere } from '../cli/in-process.ts';
import { withCluster } from '../harness/cluster.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { Throttle } from '../harness/throttle.ts';
import { LONG, startCluster, text } from '../node/worker/releases.ts';
import { assertRefused, whereAllStopped } from './refusals.ts';

const CALLERS = 4;
const deadlineMillis = 60_000;
const modules = join(import.meta.dirname, 'tally');

test('M07 M08: a code upgrade under load takes effect at one entry on all workers, and loses no call', async (context) => {
  const directory = temporaryDirectory();
  for (const name of ['tally', 'tally-1', 'tally-2', 'tally-refusing', 'tally-mute', 'tally-dying'])
    await copyFile(join(modules, `${name}.js`), join(directory, `${name}.js`));
  const machine = join(directory, 'tally-1.js');
  await withCluster({ scribes: 1, workers: 2, machine }, async (cluster) => {
    const upgradeTo = (name: string): string[] => [
      'upgrade-code',
      '--cluster',
      cluster.clusterFile,
      '--machine',
      join(modules, name),
    ];
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const answers: string[] = [];
    let stopped = false;
    let longestMillis = 0;
    const throttle = new Throttle();
    const callers = Array.from({ length: CALLERS }, async () => {
      while (!stopped) {
        const start = performance.now();
        const { result } = await client.propose(Buffer.from('count'), { deadlineMillis });
        longestMillis = Math.max(longestMillis, performance.now() - start);
        answers.push(Buffer.from(result).toString());
        await throttle.next();
      }
    });
    const all = Promise.all(callers);
    all.catch(() => {}); // awaited below, unless something else fails first
    await until('some answers', () => (answers.length > CALLERS ? true : undefined));

    for (const [flaw, name, reason] of [
      [
        'refuses the state',
        'tally-refusing.js',
        /copy of the state: the new code cannot take over: \d+ is too much for me/,
      ],
      ['cannot write a snapshot', 'tally-mute.js', /I keep it/],
      ['exits on a command', 'tally-dying.js', /died at index/],
    ] as const)
      await context.test(`the dry run rejects code that ${flaw}`, () =>
        assertRefused(upgradeTo(name), { exit: 1, code: 'CHANGE_REFUSED', reason }),
      );
    longestMillis = 0;
    const upgraded = await throttle.fullDuring(runHere(...upgradeTo('tally-2.js')));
    assert.equal(upgraded.code, 0, upgraded.stdout + upgraded.stderr);
    const before = answers.length;
    await until('answers of the new code', () => (answers.length > before + CALLERS ? true : undefined));
    stopped = true;
    await all;

    const byCount = answers.map((answer) => answer.split(' ').map(Number)).toSorted((a, b) => a[1]! - b[1]!);
    const first = byCount.findIndex(([version]) => version === 2);
    const expected = byCount.map((_, position) => [position < first ? 1 : 2, position + 1]);
    assert.deepEqual(byCount, expected, 'all are counted once, first by the old code, then by the new');
    context.diagnostic(`${first} calls before, ${answers.length - first} after; the longest took ${longestMillis} ms`);

    const read = async (): Promise<string> =>
      Buffer.from(await client.read(new Uint8Array(0), { deadlineMillis })).toString();
    await context.test('a restarted worker runs the new code, although its command line names the old', async () => {
      for (const { id } of cluster.workers) await cluster.process(id).killHard();
      await cluster.startWorker('w1');
      assert.equal(await read(), `2 ${answers.length}`);
      assert.equal(
        (await workerStatus(cluster.workers[0]!.address))?.code,
        (await bundleModule(pathToFileURL(join(modules, 'tally-2.js')))).hash,
      );
    });

    await context.test('a worker that lacks the file of the new code fetches it from the scribes', async () => {
      rmSync(join(directory, 'tally-2.js'));
      await cluster.process('w1').killHard();
      await cluster.startWorker('w2');
      assert.equal(await read(), `2 ${answers.length}`, 'the scribes have the code');
    });
  });
});

test('M06 M07: a code upgrade that fails on all workers can be skipped, and the old code continues', () =>
  withCluster({ scribes: 1, workers: 2, machine: join(modules, 'tally-1.js') }, async (cluster) => {
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const count = async (): Promise<string> =>
      Buffer.from((await client.propose(new Uint8Array(0), { deadlineMillis })).result).toString();
    assert.equal(await count(), '1 1');
    const { clusterId } = await readClusterFile(cluster.clusterFile);
    const leader = await connectTo((await cluster.leader()).address, { clusterId });
    const code = (await CodeLibrary.open({ module: pathToFileURL(join(modules, 'tally-refusing.js')) })).own;
    // The order is sent directly, because a dry run would refuse this code.
    const order = leader.request((request) => encodeRequest({ kind: 'codeUpgrade', request, step: 'order', code }));
    order.catch(() => {}); // the leader may close the link before it answers
    await operate(cluster, 'skip', '--index', String(await whereAllStopped(cluster)));
    assert.equal(await count(), '1 2');
    leader.close();
  }));

// Events and migrations of a typed state machine in a real cluster.

/** A till that emits each sale. In version 2, `migration` makes its state. */
function release(migration?: string): URL {
  const version = migration === undefined ? 1 : 2;
  const source = `import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({
      name: 'till', version: ${version}, state: () => ({ sales${version}: 0 }),
      migrations: { ${migration === undefined ? '' : `2: ${migration}`} },
      commands: (command) => ({ sell: command((state, _, { emit }) => {
        emit('sales', { sale: ++state.sales${version}, version: ${version} });
        return state.sales${version};
      }) }),
    });`;
  return pathToFileURL(join(writeTree({ 'till.mjs': source }), 'till.mjs'));
}

const sell = async (client: Client): Promise<number> =>
  seen((await client.propose(bytesOf(TYPED_COMMAND.calls, 'sell'), LONG)).result)[1] as number;

/** A deploy yields to other work, so on a busy host only the time limit of the test bounds it. */
async function deployed(worker: WorkerNode): Promise<void> {
  await worker.read(Uint8Array.of(TYPED_QUERY.describe), LONG);
  while (worker.status().code !== worker.status().startedCode) await pause(20);
}

test('a migration under load runs at one entry, after a migration that throws was refused', async (context) => {
  const cluster = await startCluster(context, { scribes: 1 });
  const roll = async (module: URL) => [await cluster.start(0, module), await cluster.start(1, module)];
  let workers = await roll(release());
  await using client = await Client.connect({ workers: workers.map(({ address }) => address) });
  let sold = 0;
  let isOver = false;
  const throttle = new Throttle();
  const selling = (async () => {
    while (!isOver) {
      assert.equal(await sell(client), ++sold);
      await throttle.next();
    }
  })();
  selling.catch(() => {}); // awaited below
  const moreSales = (from = sold) => throttle.fullDuring(until('sales', () => sold > from + 5 || undefined));
  try {
    await moreSales();
    workers = await roll(release('(old) => old.missing.field'));
    const refusal = await until(
      'a refusal',
      () => workers.map((one) => one.status().deploy?.refusal).find(Boolean) ?? undefined,
    );
    assert.match(refusal, /the migration to version 2 has failed: .*\(till\.mjs:4\)/);
    await moreSales();
    workers = await roll(release('(old) => ({ sales2: old.sales1 })'));
    await throttle.fullDuring(Promise.all(workers.map(deployed)));
    await moreSales();
  } finally {
    isOver = true;
    await selling;
  }

  const events: { sale: number; version: number }[] = [];
  for await (const { bytes } of new NamedLogs(client).log('sales').read()) events.push(JSON.parse(text(bytes)));
  const migratedAt = events.findIndex(({ version }) => version === 2);
  assert.ok(migratedAt > 10);
  assert.deepEqual(
    events,
    Array.from({ length: sold }, (_, at) => ({ sale: at + 1, version: at < migratedAt ? 1 : 2 })),
  );

  await context.test('the emitted events can be read as a JSON stream over HTTP', async () => {
    const { security } = await openSecurity(undefined);
    const http = await startStreamsServer({
      service: workers[0]!,
      alarms: workers[0]!.alarms,
      host: '127.0.0.1',
      port: 0,
      security,
      log: silentLogger,
    });
    context.after(() => http.close());
    const response = await fetch(`http://${http.address}/v1/stream/sales?offset=-1`);
    assert.equal(response.headers.get('content-type'), 'application/json');
    assert.deepEqual(((await response.json()) as unknown[]).slice(0, 10), events.slice(0, 10));
  });
});

test('a migration that throws only on what was written after its dry run is refused too', async (context) => {
  const cluster = await startCluster(context);
  const old = release();
  const worker = await cluster.start(0, old);
  await using client = await Client.connect({ workers: [worker.address] });
  await sell(client);
  const next = release('(old) => (old.sales1 > 1 ? null : { sales2: old.sales1 })');
  copyFileSync(next, old);
  const code = { file: 'till.mjs', hash: (await bundleModule(old)).hash };
  const link = await connectTo(worker.address, cluster.contacts);
  context.after(() => link.close());
  const upgradeCode = (step: 'try' | 'order') =>
    link.request((request) => encodeRequest({ kind: 'codeUpgrade', request, step, code }));
  assert.notEqual((await upgradeCode('try')).kind, 'failure');
  await sell(client);
  const reply = await upgradeCode('order');
  assert.deepEqual(reply, { ...reply, kind: 'failure', code: 'CHANGE_REFUSED', outcome: 'not-executed' });
  assert.equal(await sell(client), 3);
});
