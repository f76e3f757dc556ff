/** Tests the tiles and tables that the dashboard and `top` show for a typed state machine. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { logsStatus } from '../../../src/apps/logs/server/status.ts';
import { commandsService } from '../../../src/apps/typed/server/commands.ts';
import { timersStatus } from '../../../src/apps/typed/timers/status.ts';
import { localShop } from './client/local-shop.ts';
import shop from './client/shop.ts';

test('calls, refusals and failures are counted per command without changing the state', async () => {
  const machine = shop(undefined);
  const { commands } = localShop(machine);
  const hold = () => commands.hold({ seat: 'a', user: 'u' });
  await hold();
  const digest = machine.digest?.();
  await Promise.allSettled([hold(), hold(), commands.fail()]);
  assert.equal(machine.digest?.(), digest);
  const service = commandsService();
  service.applied?.(structuredClone(machine.report?.().commands));
  const { tiles, tables } = service.status!()!;
  assert.match(`${tiles?.[0]?.value} ${tiles?.[0]?.note}`, /^shop version 1$/);
  assert.deepEqual(
    tables?.[0]?.rows.slice(0, 3).map(({ health, cells }) => `${health} ${cells.join(' ')}`),
    ['good hold 3 2 0', 'warning fail 1 0 1', 'good tick 0 0 0'],
  );
});

test('the tile of timers shows a warning if timers have failed or are late', () => {
  const timers = { pending: 3, nextMillis: 1, failed: 0, lastFailure: null, lateMillis: 0, firingError: null };
  const tiles = [{}, { unresolved: 2 }, { lateMillis: 60_000 }].map(
    (more) => timersStatus({ ...timers, ...more }).tiles![0]!,
  );
  assert.deepEqual(
    tiles.map(({ health }) => health),
    ['good', 'warning', 'warning'],
  );
  assert.deepEqual([tiles[1]?.value, tiles[1]?.note], ['3', '2 failed']);
});

test('the row of a consumer group shows its dead letters', () => {
  const group = { log: 'jobs', name: 'mail', floor: 0, lag: 5, pending: 1, trimmed: 0, refused: 0, deadLetters: 2 };
  const { tables } = logsStatus({
    count: 1,
    bytes: 0,
    largest: [],
    busiest: [],
    groups: { count: 1, lagging: [group] },
  });
  assert.deepEqual(tables?.at(-1)?.rows[0]?.cells, ['mail of jobs', '5', '1', '2']);
});
