/** The test kit with named machines: `testMachines` in this thread, and `testCluster` with real workers for each shard. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testCluster, testMachines } from '../../../src/testing.ts';
import boxOffice from './machines/box-office.ts';
import till from './machines/till.ts';

const receives = [{ from: 'boxOffice', event: 'sold', command: 'charge', key: 'tenant' }];
const PATIENT = { deadlineMillis: 60_000 };

test('testMachines keeps the shards apart, moves all their timers, and delivers when it is told to', async () => {
  await using tested = testMachines({
    boxOffice: { machine: boxOffice, shards: 3 },
    till: { machine: till, shards: 2, receives },
  });
  const { machines, clock, deliver } = tested;
  const tenants = ['a', 'b', 'c', 'd', 'e', 'f'];
  const charged = () => Promise.all(tenants.map((tenant) => machines.till.shard(tenant).queries.seats(tenant)));
  for (const tenant of tenants) await machines.boxOffice.shard(tenant).commands.sell({ tenant, seat: 'A1' });
  assert.ok(machines.boxOffice.shards.every((shard) => shard.state().sold < tenants.length));
  assert.deepEqual((await charged()).flat(), []);
  await deliver();
  await clock.advance(60_000);
  await deliver();
  assert.deepEqual(await charged(), new Array(tenants.length).fill(['A1', '-A1']));
  await machines.boxOffice.shard('a').commands.sell({ tenant: 'a', seat: '' });
  await assert.rejects(deliver(), { code: 'INVALID_INPUT' });
});

test('testMachines refuses a delivery from a machine that it lacks', () => {
  assert.throws(() => testMachines({ till: { machine: till, receives } }), /boxOffice, which is not among/);
});

test('testCluster delivers each event once through failovers of both machines and a restart', async () => {
  await using cluster = await testCluster(null, { machines: { boxOffice, till: { machine: till, receives } } });
  const { machines } = cluster;
  const expected: string[] = [];
  for (const fault of [machines.till.killLeader, machines.boxOffice.killLeader, cluster.restart]) {
    const seat = `A${expected.length}`;
    await machines.boxOffice.commands.sell({ tenant: 'acme', seat }, PATIENT);
    expected.push(seat);
    await fault();
  }
  await cluster.clock.advance(60_000);
  expected.push(...expected.map((seat) => `-${seat}`));
  for await (const seats of machines.till.watch.seats('acme')) if (seats.length >= expected.length) break;
  assert.deepEqual(await machines.till.queries.seats('acme', PATIENT), expected);
});
