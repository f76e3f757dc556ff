/** Tests the rules of the seat reservation on a real cluster in this process. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testCluster } from 'scriptorium/testing';
import seats from './seats.ts';

test('a hold expires and a sale stays, though the leader dies', async () => {
  await using cluster = await testCluster(seats);
  const { commands, queries } = cluster.client;
  await commands.hold({ seat: 'A1', user: 'ada' });
  await commands.hold({ seat: 'A2', user: 'bob' });
  await assert.rejects(commands.buy({ seat: 'A1', user: 'bob' }), { code: 'NOT_HELD' });
  await commands.buy({ seat: 'A1', user: 'ada' });

  await cluster.killLeader();
  await cluster.clock.advance(60_000);
  assert.deepEqual(Object.keys(await queries.view()), ['A1']);
});
