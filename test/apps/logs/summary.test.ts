/** Tests that the summary of the named logs becomes accurate with few queries. The tests advance a manual clock. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { HIDDEN_PREFIX, hiddenNameOf } from '../../../src/apps/logs/format/hidden-logs.ts';
import { SLICE_LOGS } from '../../../src/apps/logs/format/queries.ts';
import { logsStatus } from '../../../src/apps/logs/server/status.ts';
import { LogSummary } from '../../../src/apps/logs/server/summary.ts';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { LocalLogs } from './local-logs.ts';

function watched(local: LocalLogs) {
  const clock = new ManualClock();
  const machine = { asked: 0, isDown: false };
  const ask = async (query: Uint8Array): Promise<Uint8Array> => {
    machine.asked++;
    if (machine.isDown) throw new Error('down');
    return await local.ask(query);
  };
  const summary = new LogSummary(ask, [], new Alarms(silentLogger), clock);
  const refresh = async (): Promise<void> => {
    clock.advance(clock.pending[0] ?? 0);
    await turn();
  };
  const settle = async (): Promise<void> => {
    for (let left = 20; clock.pending.length > 0; await refresh()) assert.ok(left-- > 0, 'it never rests');
  };
  const append = async (name: string, count: number): Promise<void> => {
    await local.logs.log(name).appendBatch(Array.from({ length: count }, () => Buffer.alloc(88)));
    summary.applied(name);
  };
  return { summary, machine, refresh, settle, append };
}

test('the summary finds the largest logs across several slices, even after a deletion', async () => {
  const local = new LocalLogs();
  const count = 2 * SLICE_LOGS + 7;
  const sizes = Array.from({ length: count }, (_, at) => (at % 800 === 0 ? 100 + at : 1));
  await Promise.all(sizes.map((size, at) => local.logs.log(`log-${at}`).append(Buffer.alloc(size))));
  const { summary, machine, settle } = watched(local);
  const largestFrom = (top: number): string[] => Array.from({ length: 10 }, (_, at) => `log-${top - 800 * at}`);
  const shown = (): string[] => summary.status.largest.map(({ name }) => name);
  await settle();
  assert.equal(machine.asked, 3, 'one query for each slice');
  assert.deepEqual(
    [summary.status.count, summary.status.bytes],
    [count, sizes.reduce((sum, size) => sum + 12 + size, 0)],
  );
  assert.deepEqual(shown(), largestFrom(9600));
  await local.logs.log('log-9600').delete();
  summary.applied('log-9600');
  await settle();
  assert.deepEqual([summary.status.count, shown()], [count - 1, largestFrom(8800)]);
});

test('the summary shows the busiest logs with their rates until they become idle', async () => {
  const { summary, refresh, settle, append } = watched(new LocalLogs());
  await settle();
  for (let second = 0; second < 3; second++) {
    for (let call = 0; call < 101; call++) await append('hot', 2);
    await append('warm', 5);
    await refresh();
  }
  assert.deepEqual(summary.status.busiest, [
    { name: 'hot', records: 606, bytes: 60_600, recordsPerSecond: 202 },
    { name: 'warm', records: 15, bytes: 1500, recordsPerSecond: 5 },
  ]);
  await settle();
  assert.deepEqual(summary.status.busiest, []);
});

test('the summary retries a failed refresh until it is stopped', async () => {
  const { summary, machine, refresh, settle, append } = watched(new LocalLogs());
  await append('one', 1);
  machine.isDown = true;
  await refresh();
  machine.isDown = false;
  await settle();
  assert.equal(summary.status.bytes, 100);
  summary.stop();
  await append('one', 1);
  await settle();
  assert.equal(machine.asked, 2);
});

test('a status describes a hidden log, and does not show its name', () => {
  const logs = [{ name: hiddenNameOf(7, 1), records: 1, bytes: 100, recordsPerSecond: 1 }];
  const { lines, tables } = logsStatus({ count: 1, bytes: 100, largest: logs, busiest: logs });
  const shown = JSON.stringify([lines, tables]);
  assert.match(shown, /largest a log's snapshot or import/);
  assert.ok(!shown.includes(HIDDEN_PREFIX), shown);
});
