/** Tests the rules of the seat reservation in this process, without a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { testMachine } from 'scriptorium/testing';
import seats from './seats.ts';

test('a hold expires and a sale stays, also across a restart', async () => {
  const { commands, queries, clock, restart } = testMachine(seats);
  await commands.hold({ seat: 'A1', user: 'ada' });
  await commands.hold({ seat: 'A2', user: 'bob' });
  await assert.rejects(commands.hold({ seat: 'A1', user: 'bob' }), { code: 'TAKEN' });
  await assert.rejects(commands.buy({ seat: 'A1', user: 'bob' }), { code: 'NOT_HELD' });
  await commands.buy({ seat: 'A1', user: 'ada' });

  await restart();
  await clock.advance(60_000);
  assert.deepEqual(Object.keys(await queries.view()), ['A1']);
});
