/** The trial of a typed state machine, and an upgrade of its runtime, in a real cluster. */
import assert from 'node:assert/strict';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { TYPED_QUERY } from '../../../src/apps/typed/format/calls.ts';
import { pause } from '../../../src/base/clock.ts';
import type * as Package from '../../../src/index.ts';
import { type MachineType, machineClient, readState } from '../../../src/machine.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { takeSnapshot } from '../../../src/ops/operator/control/snapshots.ts';
import { swapMachine } from '../../../src/ops/operator/control/swap.ts';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { ROOT } from '../../harness/root.ts';
import { writeTree } from '../../harness/temporary.ts';
import { LONG, startCluster } from '../../node/worker/releases.ts';

const FIRST = `import { defineMachine, Refusal } from 'scriptorium/machine';
  const any = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  export default defineMachine({
    name: 'bank', state: () => ({ accounts: new Map() }),
    timers: (command) => ({ charge: command(any, (state, id) => state.accounts.get(id).balance.cents--) }),
    commands: (command) => ({
      open: command(any, ({ accounts }, id, { after }) => {
        if (accounts.has(id)) throw new Refusal('EXISTS');
        accounts.set(id, { balance: { cents: 0 } });
        after(3_600_000, 'charge', id);
      }),
      add: command(any, (state, { id, cents }) => (state.accounts.get(id).balance.cents += cents)),
    }),
    queries: (query) => ({ cents: query(any, (state, id) => 0 + state.accounts.get(id).balance.cents) }),
  });`;
const SECOND = FIRST.replaceAll('balance', 'money').replace(
  "name: 'bank',",
  "name: 'bank', version: 2, migrations: { 2: (old) => ({ accounts: new Map([...old.accounts].map(([id, it]) => [id, { money: it.balance }])) }) },",
);

test('code under which a recent call fails is refused, and a dry run shows its state', async (context) => {
  const home = writeTree({ 'bank.mjs': FIRST });
  const cluster = await startCluster(context);
  const worker = await cluster.start(0, pathToFileURL(join(home, 'bank.mjs')));
  const { commands, queries } = machineClient<MachineType>(worker);
  await assert.rejects(commands.add!({ id: 'nobody' }, LONG), { code: 'COMMAND_FAILED' });
  await commands.open!('ada', LONG);
  await commands.add!({ id: 'ada', cents: 500 }, { ...LONG, idempotencyKey: 'k' });
  await takeSnapshot(cluster.contacts);
  const next = join(home, 'next.mjs');
  for (const [sound, slip, message] of [
    ['it.balance', 'null', /fails: add: .*\(next\.mjs:12\)/],
    ['accounts.set', 'accounts.put', /fails: open: .*\(next\.mjs:9\)/],
    ['money.cents--', 'balance.cents--', /fails: charge: /],
    ['money.cents)', 'money.cent)', /fails: cents: result is NaN/],
  ] as const) {
    writeFileSync(next, SECOND.replace(sound, slip));
    await assert.rejects(swapMachine(cluster.contacts, next), {
      code: 'CHANGE_REFUSED',
      outcome: 'not-executed',
      message,
    });
  }

  writeFileSync(next, SECOND.replace('it.balance', 'it.balanse'));
  const place = ['--cluster', join(home, 'cluster.json')];
  writeFileSync(place[1]!, JSON.stringify(cluster.file));
  const dryRun = (...flags: string[]) => scriptorium('swap', '--dry-run', '--machine', next, ...flags, ...place);
  const refused = await dryRun();
  assert.equal(refused.code, 5, refused.stderr);
  assert.match(refused.stdout, /^before \(version 1\).*500.*after \(version 2\).*refused: .*money is undefined/s);
  writeFileSync(next, SECOND);
  const { before, after, refusal } = JSON.parse((await dryRun('--path', 'accounts.ada', '--json')).stdout);
  assert.deepEqual(
    [before.value, after.value, refusal],
    [{ balance: { cents: 500 } }, { money: { cents: 500 } }, null],
  );
  assert.deepEqual([(await readState(worker, LONG)).version, await queries.cents!('ada', LONG)], [1, 500]);
  await assert.rejects(worker.read(Uint8Array.of(TYPED_QUERY.probe)), /only the trial/);
});

/** This package as it will be when its typed runtime has the next version. */
async function nextRelease(): Promise<typeof Package> {
  const root = writeTree({ 'package.json': readFileSync(join(ROOT, 'package.json'), 'utf8') });
  cpSync(join(ROOT, 'dist/src'), join(root, 'dist/src'), {
    recursive: true,
    filter: (path) => !/\.(ts|map)$/.test(path),
  });
  for (const shared of ['node_modules', 'build']) symlinkSync(join(ROOT, shared), join(root, shared));
  const file = join(root, 'dist/src/apps/typed/runtime/bundle.js');
  writeFileSync(file, readFileSync(file, 'utf8').replace('const RUNTIME_VERSION = ', '$&1 + '));
  return await import(pathToFileURL(join(root, 'dist/src/index.js')).href);
}

test('a package with a newer runtime serves the old bundle, and then deploys its own', async (context) => {
  const module = pathToFileURL(join(writeTree({ 'bank.mjs': FIRST }), 'bank.mjs'));
  const cluster = await startCluster(context);
  const old = await cluster.start(0, module);
  await machineClient<MachineType>(old).commands.open!('ada', LONG);
  await takeSnapshot(cluster.contacts);
  await machineClient<MachineType>(old).commands.add!({ id: 'ada', cents: 5 }, LONG);
  const { clusterId, scribes } = cluster.contacts;
  const { WorkerNode } = await nextRelease();
  await using upgraded = await WorkerNode.start({
    clusterId,
    scribes,
    workerId: 'new',
    host: '127.0.0.1',
    port: (await freePorts(1))[0]!,
    machine: { module },
  });
  const add = () => machineClient<MachineType>(upgraded).commands.add!({ id: 'ada', cents: 1 }, LONG);
  assert.equal(await add(), 6);
  assert.notEqual(upgraded.status().startedCode, old.status().code);
  await old.stop();
  while (upgraded.status().code !== upgraded.status().startedCode) {
    assert.equal(upgraded.status().deploy?.refusal ?? null, null);
    await pause(20);
  }
  assert.equal(await add(), 7);
});
