/** Tests how a client finds the shards of a named machine, with a real scribe and with workers that are apart. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import type seatsMachine from '../../../examples/seats/seats.ts';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import { Rig } from '../../../src/apps/testing/rig.ts';
import { Client, shardOf } from '../../../src/index.ts';
import { machineClient } from '../../../src/machine.ts';
import { openSharedPort } from '../../../src/net/shared-port.ts';
import { runHere } from '../../cli/in-process.ts';
import { CLUSTER, ScriptedWorker } from './scripted-worker.ts';

const PATIENT = { deadlineMillis: 120_000 };
const SEATS = { module: new URL('../../../examples/seats/seats.js', import.meta.url) };

test('a client believes only a committed list of machines, and only the leader that a machine is missing', async () => {
  await using follower = await ScriptedWorker.welcoming();
  await using leader = await ScriptedWorker.welcoming();
  await using client = await Client.connect({ workers: [follower.address], responseTimeoutMillis: 60_000 });
  const statusOf = (role: string, commitIndex: number, ...machines: [name: string, shards: number][]) => ({
    clusterId: CLUSTER,
    role,
    commitIndex,
    leader: { address: leader.address },
    workers: [],
    configuration: { index: 5, machines: machines.map(([name, shards]) => ({ name, shards, firstShard: 1 })) },
  });
  const found = client.machine('seats', PATIENT);
  await follower.answerStatus(statusOf('learner', 5));
  await leader.answerStatus(statusOf('leader', 4, ['seats', 2]));
  await leader.answerStatus(statusOf('leader', 5, ['seats', 3]));
  assert.equal((await found).shards.length, 3);

  const missing = assert.rejects(client.machine('mail', PATIENT), {
    code: 'NO_SUCH_MACHINE',
    message: 'this cluster has no machine called mail; its machines are seats',
  });
  await leader.answerStatus(statusOf('leader', 5, ['seats', 3]));
  await missing;
  await assert.rejects(client.machine('seats/1'), { code: 'BAD_OPTION' });
});

test('a client of a machine whose shards are served by different processes', async (context) => {
  const rig = await Rig.create();
  const ports = await Promise.all([0, 1, 2].map(() => openSharedPort({ host: '127.0.0.1', port: 0 }, 'worker')));
  context.after(() => rig.close().then(() => Promise.all(ports.map(({ close }) => close()))));
  await rig.format();
  await rig.startScribe(0);
  const serve = (place: number, shard: number) => {
    const { port, share } = ports[place]!;
    const machine = shard === 0 ? NAMED_LOGS : SEATS;
    return rig.startWorker(`w${place}-${shard}`, { port, share: share('worker', shard), shard, machine });
  };
  await (await serve(0, 0)).ready(PATIENT);
  await using client = await Client.connect({ workers: [`127.0.0.1:${ports[0]!.port}`] });
  await client.changeMembers({ kind: 'createMachine', name: 'seats', shards: 2 }, PATIENT);
  const shards = await client.machine('seats', PATIENT);
  const seats = machineClient<typeof seatsMachine>(shards);

  await context.test('gets the same shards each time', async () => {
    assert.equal(await client.machine('seats', PATIENT), shards);
  });

  await context.test('finds workers that start later, at addresses that it was never given', async () => {
    const tenants = ['a', 'd'];
    assert.deepEqual(
      tenants.map((tenant) => shardOf(tenant, 2)),
      [1, 0],
    );
    const held = tenants.map((user) => seats.shard(user).commands.hold({ seat: 'A1', user }, PATIENT));
    // The leader of shard 0 knows the first place. Only the scribe knows the second place.
    await Promise.all([serve(1, 0), serve(1, 1), serve(2, 2)]);
    await Promise.all(held);
    const statuses = await Promise.all(shards.shards.map((shard) => shard.status(PATIENT)));
    assert.deepEqual(
      statuses.map(({ workerId, shard }) => [workerId, shard]),
      [
        ['w1-1', 1],
        ['w2-2', 2],
      ],
    );
  });

  await context.test('puts a query to all shards', async () => {
    const answers = await seats.queryAll.view(undefined, PATIENT);
    assert.deepEqual(
      answers.map((answer) => answer.A1?.user),
      ['d', 'a'],
    );
  });

  await context.test('is told to name a shard, and can still print, copy and await the machine', async () => {
    await assert.rejects(seats.queries.view(undefined, PATIENT), { code: 'BAD_OPTION', message: /give view no key/ });
    for (const field of ['logs', 'failedTimers'] as const)
      assert.throws(() => seats[field], { code: 'BAD_OPTION', message: /seats has 2 shards; use `\.shard\(key\)/ });
    assert.equal(inspect({ ...seats }), inspect(await Promise.resolve(seats)));
  });

  await context.test('`call` picks the shard by `--key`, and asks for a key that it cannot find', async () => {
    const view = (...flags: string[]) => runHere('call', 'view', '--workers', `127.0.0.1:${ports[0]!.port}`, ...flags);
    for (const key of ['a', 'd'])
      assert.equal(JSON.parse((await view('--shard', 'seats', '--key', key)).stdout).A1.user, key);
    assert.match(
      (await view('--shard', 'seats')).stderr,
      /give view no key; add --key, or name one of seats\/0 to seats\/1/,
    );
    assert.match((await view('--shard', 'seats/1', '--key', 'a')).stderr, /give --shard the name of that machine/);
  });

  await context.test('needs no key for a machine with one shard', async () => {
    await client.changeMembers({ kind: 'createMachine', name: 'stalls', shards: 1 }, PATIENT);
    const stalls = machineClient<typeof seatsMachine>(await client.machine('stalls', PATIENT));
    assert.equal(stalls.commands.hold, stalls.shard('a').commands.hold);
  });

  await context.test('closes the shards with the client', async () => {
    const other = await Client.connect({ workers: [`127.0.0.1:${ports[1]!.port}`] });
    const shard = (await other.machine('seats', PATIENT)).shard('a');
    await shard.ready(PATIENT);
    await other.close();
    await assert.rejects(shard.status(), { code: 'CLOSED' });
    await assert.rejects(other.machine('seats'), { code: 'CLOSED' });
  });

  await context.test('learns that the machine was deleted, and cannot create it again', async () => {
    await client.changeMembers({ kind: 'deleteMachine', name: 'seats' }, PATIENT);
    const refused = { code: 'CHANGE_REFUSED', outcome: 'not-executed', message: /choose another name/ };
    await assert.rejects(client.changeMembers({ kind: 'createMachine', name: 'seats', shards: 1 }, PATIENT), refused);
    await rig.workers.get('w1-1')!.kill();
    const deleted = { code: 'NO_SUCH_MACHINE', outcome: 'not-executed', message: /seats was deleted/ };
    for (const shard of shards.shards) await assert.rejects(shard.read(Buffer.of(0), PATIENT), deleted);
    await assert.rejects(client.machine('seats', PATIENT), { code: 'NO_SUCH_MACHINE' });
  });
});
