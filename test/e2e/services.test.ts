/** Tests users' services on real workers, and that the npm package contains what a worker needs. */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { before, describe, type TestContext, test } from 'node:test';
import type { WorkerNode } from '../../src/index.ts';
import { Client } from '../../src/index.ts';
import type { DataBlobStore } from '../../src/net/rpc/data-blobs.ts';
import type { BuiltInServiceFactory } from '../../src/node/worker/built-in-service.ts';
import { upgradeMachine } from '../../src/ops/operator/control/upgrade-code.ts';
import { checkCluster } from '../../src/ops/operator/monitor/check.ts';
import { type ServiceFactory, statsOf } from '../../src/service.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { linkDependencies } from '../cli/document-programs.ts';
import { firstLine } from '../cli/program.ts';
import { startRig } from '../harness/cluster.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { buy, LONG, release, SAVING, text } from '../node/worker/releases.ts';

const NOTHING = new Uint8Array(0);

test('code that requires a service which the worker lacks neither starts nor passes a dry run', async (context) => {
  const rig = await startRig(context);
  const needy = release(2, `${SAVING.sound}, requiredServices: ['mail']`);
  const refusal = { message: /requires the service mail, which this worker lacks/, outcome: 'not-executed' };
  await assert.rejects(rig.startWorker('w', { machine: { module: needy } }), { ...refusal, code: 'BAD_OPTION' });
  const machine = { module: release(1) };
  await assert.rejects(rig.startWorker('w', { machine, services: { logs: () => ({}) } }), /the name is taken/);

  const beside = new URL('needy.mjs', machine.module).pathname;
  cpSync(needy, beside);
  const worker = await rig.startWorker('w', { machine });
  assert.equal(await buy(worker), '1');
  const contacts = { ...rig.contacts, workers: [worker.address] };
  await assert.rejects(upgradeMachine(contacts, beside), { ...refusal, code: 'CODE_MISSING' });
  assert.deepEqual([await buy(worker), worker.metrics.restarts], ['2', 0]);
});

test('a service whose hook has failed returns no stale answer, and `check` reports the failure', async (context) => {
  const rig = await startRig(context);
  const report =
    "report() { const fault = this.seen === owed ? 0 : (this.seen = owed); if (fault === 3) throw new Error('no report'); return { cache: fault === 4 ? now : owed }; }";
  const module = release(1, `${SAVING.sound}, requiredServices: ['cache'], ${report}`);
  const cache: ServiceFactory = ({ barrier, readApplied }) => {
    let cached: Uint8Array | undefined;
    return {
      applied(owed) {
        if (owed === 2 && cached !== undefined) throw new Error('not emptied');
        cached = undefined;
      },
      async read(query, { timeoutMillis }) {
        await barrier(timeoutMillis);
        cached ??= Buffer.from(`cached ${text(await readApplied(query))}`);
        return cached;
      },
    };
  };
  const worker = await rig.startWorker('w', { machine: { module }, services: { cache } });
  for (const fault of [/^$/, /not emptied/, /no report/, /could not be cloned/]) {
    const owed = await buy(worker);
    assert.equal(text(await worker.read(NOTHING, LONG)), `cached ${owed}`);
    assert.match(worker.status().alarms?.[0]?.detail ?? '', fault);
  }
  const { alarms } = await checkCluster({ ...rig.contacts, workers: [worker.address] });
  assert.equal(alarms.find(({ code }) => code === 'failed-service')?.message, 'the service cache is failing');
  assert.equal(worker.metrics.restarts, 0);
});

test('a service receives the report of a state that was restored from a snapshot', async (context) => {
  const rig = await startRig(context);
  const module = release(1, `${SAVING.sound}, requiredServices: ['echo'], report: () => ({ echo: owed })`);
  const reports: unknown[] = [];
  const echo: ServiceFactory = ({ client }) => ({
    applied: (owed) => void reports.push(owed),
    flush: async () => void (await buy(client)),
  });
  const leader = await rig.startWorker('a', { machine: { module }, services: { echo: () => ({}) } });
  await buy(leader);
  await leader.takeSnapshot({ compact: true });
  const learner = await rig.startWorker('b', { machine: { module }, services: { echo } });
  await learner.read(NOTHING, LONG);
  assert.deepEqual(reports.slice(0, 1), [1]);
  await context.test('the service may propose while it flushes at a stop', async () => {
    await learner.stop();
    assert.equal(await buy(leader), '3');
  });
});

test('a call that a service aborts from its `admit` hook is not executed', async (context) => {
  const rig = await startRig(context);
  const shedding = new AbortController();
  const admit = (): null => {
    shedding.abort();
    return null;
  };
  const services = { shed: () => ({ admit }) };
  const worker = await rig.startWorker('a', { machine: { module: release(1) }, services });
  await worker.propose(NOTHING, { ...LONG, evenIfFull: true });
  await assert.rejects(worker.propose(NOTHING, { ...LONG, signal: shedding.signal }), { code: 'ABORTED' });
  assert.equal(await buy(worker), '2');
});

test('commands that a service holds back do not get into the log by a failover', async (context) => {
  const rig = await startRig(context);
  let refusals = 0;
  const services = { full: () => ({ admit: () => `refusal ${++refusals}` }) };
  const workers: WorkerNode[] = [];
  for (const id of ['a', 'b']) workers.push(await rig.startWorker(id, { machine: { module: release(1) }, services }));
  await Promise.all(workers.map((worker) => worker.ready(LONG)));
  const leader = await until('a leader', () => workers.find((worker) => worker.status().role === 'leader'));
  const learner = workers.find((worker) => worker !== leader)!;
  const leaving = new AbortController();
  const held = learner.propose(NOTHING, { ...LONG, signal: leaving.signal }).catch(() => {});
  await until('the hold', () => refusals || undefined);
  await leader.kill();
  assert.equal(text((await learner.propose(NOTHING, { ...LONG, evenIfFull: true })).result), '1');
  assert.equal(text(await learner.read(NOTHING, LONG)), '1');
  leaving.abort();
  await held;
});

test('data blobs are written and deleted only by the one service that says which are live', async (context) => {
  const rig = await startRig(context);
  const catalog = { index: 1, through: 1, live: [], open: [] };
  for (const [owners, refusal] of [
    [['mine'], null],
    [[], /needs the hook/],
    [['mine', 'other'], /both store/],
    [['other'], /both store/],
  ] as const) {
    let store: DataBlobStore | undefined;
    const hooksOf = (name: string) =>
      owners.some((owner) => owner === name) ? { liveDataBlobs: async () => catalog } : {};
    const mine: BuiltInServiceFactory = ({ openDataBlobs }) => {
      store = openDataBlobs();
      return { ...hooksOf('mine'), stop: store.close };
    };
    const services = { mine, other: () => hooksOf('other') };
    await (await rig.startWorker('w', { machine: { module: release(1) }, services })).ready(LONG);
    for (const change of [() => store!.write(2, [Uint8Array.of(1)]), () => store!.retain(catalog)])
      await (refusal === null ? change() : assert.rejects(change, { code: 'BAD_OPTION', message: refusal }));
  }
});

/**
 * Starts a scribe, and makes a user's folder with the cluster file and the contents of `tarball`. The dependencies and
 * the addon are links to those of the checkout.
 */
async function install(context: TestContext, tarball: string) {
  const folder = writeTree({ 'package.json': '{ "type": "module" }' });
  const installed = join(folder, 'node_modules', 'scriptorium');
  mkdirSync(installed, { recursive: true });
  execFileSync('tar', ['-xzf', tarball, '-C', installed, '--strip-components=1']);
  symlinkSync(join(ROOT, 'build'), join(installed, 'build'));
  linkDependencies(folder, Object.keys(JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).dependencies));
  const rig = await startRig(context);
  const runWorker = async (id: string, ...args: readonly string[]) => {
    const child = spawn(process.execPath, args, { cwd: folder });
    context.after(() => child.kill('SIGKILL'));
    await firstLine(child);
    const client = await Client.connect({ workers: [await rig.addressOf(id)] });
    context.after(() => client.close());
    return { child, client };
  };
  return { folder, dist: join(installed, 'dist'), rig, runWorker };
}

describe('the npm package', () => {
  const packed = temporaryDirectory();
  let tarball = '';
  before(() => {
    execFileSync('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', packed], { cwd: ROOT });
    tarball = join(packed, readdirSync(packed)[0]!);
  });

  test('runs the reminders example, whose service retries a failed delivery even after a crash', async (context) => {
    const { folder, rig, runWorker } = await install(context, tarball);
    cpSync(join(ROOT, 'dist', 'examples', 'reminders'), folder, { recursive: true });
    const received = new Set<string>();
    let isDown = true;
    const receiver = createServer(async (request, response) => {
      if (!isDown) received.add(Object(await json(request)).text);
      response.writeHead(isDown ? 503 : 200).end();
    }).listen(await rig.portOf('receiver'), '127.0.0.1');
    context.after(() => void receiver.close());
    const args = [
      'worker.js',
      rig.contacts.scribes.join(),
      `${await rig.portOf('w')}`,
      `http://${await rig.addressOf('receiver')}`,
    ];
    const first = await runWorker('w', ...args);
    for (const [name, afterMillis] of Object.entries({ never: 1e9, now: 0, soon: 100 }))
      await first.client.propose(Buffer.from(JSON.stringify({ text: name, afterMillis })), LONG);
    await until('the refusal to show', async () =>
      (await first.client.status()).alarms?.find(({ detail }) => detail?.endsWith('503')),
    );
    first.child.kill('SIGKILL');
    await once(first.child, 'close');
    isDown = false;
    const { client } = await runWorker('w', ...args);
    await until(
      'two to be sent',
      async () => JSON.parse(text(await client.read(NOTHING, LONG))).length === 1 || undefined,
    );
    assert.deepEqual([[...received], statsOf(await client.status(), 'reminders')], [['now', 'soon'], { pending: 1 }]);
  });

  test('runs a plain counter without the files of the applications and the archive', async (context) => {
    const { folder, dist, rig, runWorker } = await install(context, tarball);
    for (const part of ['apps/logs', 'apps/typed', 'apps/kv', 'ops/archive'])
      rmSync(join(dist, 'src', part), { recursive: true });
    const counter = release(1);
    const peers = rig.contacts.scribes;
    writeFileSync(
      join(folder, 'own.js'),
      `import { startWorker } from 'scriptorium';
      await startWorker({ peers: ${JSON.stringify(peers)} }, { port: ${await rig.portOf('a')}, machine: { module: new URL('${counter}') } });
      console.log('started');`,
    );
    const command = [join(dist, 'src/cli/main.js'), 'worker', '--peers', peers.join(), '--id', 'b'];
    const flags = ['--listen', await rig.addressOf('b'), '--admin', '127.0.0.1:0', '--machine', counter.pathname];
    for (const [earlier, [id, args]] of Object.entries({ a: ['own.js'], b: [...command, ...flags] }).entries()) {
      const { child, client } = await runWorker(id, ...args);
      await client.propose(NOTHING, LONG);
      assert.equal(text(await client.read(NOTHING, LONG)), `${earlier + 1}`);
      assert.deepEqual((await client.status()).services, {}, 'nothing has failed to load');
      child.kill('SIGKILL');
    }
  });
});
