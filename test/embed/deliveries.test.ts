/** The option `receives` of `startNode`, from the call of one machine to the state of another. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startNode } from '../../src/index.ts';
import { deliveriesOf } from '../../src/machine.ts';
import { until } from '../../src/tools/cluster/until.ts';
import boxOffice from '../apps/testing/machines/box-office.ts';
import till from '../apps/testing/machines/till.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

const PATIENT = { deadlineMillis: 60_000 };
const RECEIVE = { from: 'boxOffice', event: 'sold', command: 'charge', key: 'tenant' };

const start = (directory: string, receive = RECEIVE) =>
  startNode({
    directory,
    machines: { boxOffice: { machine: boxOffice, shards: 2 }, till: { machine: till, shards: 2, receives: [receive] } },
  });

test('a node delivers each event once across a restart, and shows a stuck delivery until it is skipped', async () => {
  const directory = temporaryDirectory();
  const tenants = ['a', 'b', 'c', 'd'];
  for (const seats of [['A1'], ['A1', 'A2']]) {
    await using node = await start(directory);
    const { machines } = node;
    const sell = (tenant: string, seat: string) =>
      machines.boxOffice.shard(tenant).commands.sell({ tenant, seat }, PATIENT);
    if (seats.length > 1) {
      await sell('a', '');
      await until('the alarm', () => node.alarms.find(({ code }) => code === 'stuck-delivery'));
      const deliveries = deliveriesOf(machines.till.shard('a'));
      const stuck = (await deliveries.list(PATIENT)).find(({ stuckAt }) => stuckAt !== null);
      assert.equal(await deliveries.skip(stuck!, PATIENT), true);
    }
    for (const tenant of tenants) await sell(tenant, seats.at(-1)!);
    for (const tenant of tenants) {
      const charged = await until('the charge', async () => {
        const all = await machines.till.shard(tenant).queries.seats(tenant, PATIENT);
        // On a very slow host, the timer for a refund may have fired.
        return all.includes(seats.at(-1)!) ? all.filter((seat) => !seat.startsWith('-')) : undefined;
      });
      assert.deepEqual(charged, seats);
    }
  }
});

test('a node does not start with a delivery to a command that its machine lacks', async () => {
  await assert.rejects(start(temporaryDirectory(), { ...RECEIVE, command: 'charg' }), {
    code: 'BAD_OPTION',
    message: /machines\.till\.receives\[0\]: the receiver has no command charg/,
  });
});
