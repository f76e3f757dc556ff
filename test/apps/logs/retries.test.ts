/** Tests the records of a consumer group that wait for a retry: their order, their bounds and their storage. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupOptions } from '../../../src/apps/logs/client/consumer-group.ts';
import { GROUP_OPERATION } from '../../../src/apps/logs/format/groups.ts';
import { Group, MAX_WAITING, MAX_WAITING_IN_ALL } from '../../../src/apps/logs/state/group.ts';
import { hashOfWaiting } from '../../../src/apps/logs/state/snapshot/rows.ts';
import { LogTable } from '../../../src/apps/logs/state/table.ts';
import { type WaitingRecord, WaitingRecords } from '../../../src/apps/logs/state/waiting-records.ts';
import { Checksum } from '../../../src/node/machine/freezing/checksum.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { LocalLogs } from './local-logs.ts';

const HOUR_MILLIS = 3_600_000;

async function withJobs(count: number, options: GroupOptions = {}, local = new LocalLogs()) {
  const log = local.logs.log('jobs');
  await log.appendBatch(Array.from({ length: count }, () => Buffer.from('job')));
  const group = log.group('mail', { ackMillis: 100, ...options });
  /** Receives records, releases them all, and returns them as `index×deliveries`. */
  const fail = async (max: number, delayMillis = 0): Promise<string> => {
    const messages = await group.receive({ max });
    await Promise.all(messages.map((message) => message.release({ delayMillis })));
    return messages.map(({ index, deliveries }) => `${index}×${deliveries}`).join(' ');
  };
  return { local, log, group, fail };
}

test('12,000 records that wait for a retry do not hold up a new record, and survive a restart', async () => {
  const { local, group, fail } = await withJobs(12_001);
  for (let round = 0; round < 12; round++) await fail(1000, HOUR_MILLIS - round);
  const snapshot = local.snapshot();
  local.restart();
  assert.deepEqual(local.snapshot(), snapshot);
  assert.equal(await fail(9, HOUR_MILLIS), '12001×1');
  assert.deepEqual(await group.status(), {
    floor: 0,
    lag: 12_001,
    pending: 12_001,
    trimmed: 0,
    refused: 0,
    deadLetters: 0,
  });
  local.now += HOUR_MILLIS;
  assert.equal(await fail(2), '11001×2 11002×2', 'the retry that has been due longest comes first');
});

test('due retries and new records take turns, and retries take turns among themselves', async () => {
  const { local, fail } = await withJobs(100);
  await fail(3);
  const order: string[] = [];
  for (; order.length < 8; local.now++) order.push(await fail(1));
  assert.equal(order.join(' '), '1×2 4×1 1×3 5×1 2×2 6×1 3×2 7×1');
  assert.equal((await fail(10)).match(/×1\b/g)?.length, 5);
});

test('with maxPending 1, no record overtakes a record that waits', async () => {
  const { local, group, fail } = await withJobs(2, { maxPending: 1 });
  assert.deepEqual([await fail(9, 500), await fail(9)], ['1×1', '']);
  local.now += 500;
  await (await group.receive())[0]?.ack();
  assert.equal(await fail(9), '2×1');
});

test('a waiting consumer wakes when a retry is due', async () => {
  const { local, group, fail } = await withJobs(1);
  await fail(1, 10);
  const waiting = group.receive({ waitMillis: 9000 });
  await group.status();
  local.now += 10;
  assert.equal((await waiting)[0]?.deliveries, 2);
});

test('a waiting record that is trimmed stops the group until it is skipped', async () => {
  const { local, log, group, fail } = await withJobs(4);
  await fail(3, 500);
  await log.truncatePrefix(2, { dropUnread: true });
  await assert.rejects(group.receive(), { code: 'RANGE_GONE' });
  assert.deepEqual([await group.skipTrimmed(), (await group.status())?.floor], [2, 2]);
  local.now += 500;
  assert.equal(await fail(9), '3×2 4×1');
});

test('a retried dead letter can wait although its log was trimmed', async () => {
  const { local, log, group, fail } = await withJobs(1, { maxDeliveries: 2, deadLetter: 'failed' });
  assert.deepEqual([await fail(1), await fail(1), await fail(1)], ['1×1', '1×2', '']);
  await log.truncatePrefix(1);
  await group.retryDeadLetters();
  await fail(1, 500);
  local.restart();
  assert.deepEqual([await group.skipTrimmed(), (await group.status())?.floor, await fail(1)], [0, 1, '']);
  local.now += 500;
  assert.equal(await fail(1), '1×2');
});

test('a waiting record becomes a dead letter if maxDeliveries is lowered meanwhile', async () => {
  const { log, group, fail } = await withJobs(1);
  await fail(1);
  await log.group('mail', { maxDeliveries: 1, deadLetter: 'failed' }).create();
  assert.deepEqual([await fail(1), await fail(1), (await group.status())?.deadLetters], ['', '', 1]);
});

test('a group whose waiting records reach a bound takes only retries', () => {
  const all = { count: 0 };
  const span = { firstIndex: 1, nextIndex: 2 * MAX_WAITING };
  const settings = { ackMillis: 100, maxPending: 1000, maxDeliveries: 0, deadLetter: '' };
  const failUntilFull = (group: Group): number => {
    for (let token = 1; group.reserve(span, 1000, token, 1); token++)
      for (const { index } of group.reserved(span, token))
        group.settle({ kind: GROUP_OPERATION.release, log: 'jobs', id: 1, index, token, millis: 10 }, 1);
    return group.waiting;
  };
  const totals = { waiting: all, checksum: new Checksum() };
  const groupOf = (id: number) =>
    new Group(new LogTable(), totals, { id, log: 'jobs', name: `${id}`, nextIndex: 1, settings });
  const first = groupOf(1);
  assert.equal(failUntilFull(first), MAX_WAITING);
  assert.equal(first.offer(span, 11).ready, 1000);
  all.count += MAX_WAITING_IN_ALL - MAX_WAITING;
  const second = groupOf(2);
  assert.equal(failUntilFull(second), settings.maxPending);
  first.deleted();
  assert.ok(second.reserve(span, 1, 1, 1));
});

test('WaitingRecords behaves like a sorted list, while its blocks are split and joined', () => {
  const random = new Random(1);
  const total = { count: 0 };
  const records = new WaitingRecords(total);
  const model = new Map<number, WaitingRecord>();
  const sorted = () => [...model.values()].sort((one, other) => one.index - other.index);
  for (let round = 0; round < 6; round++) {
    const before = { copy: records.copy(), expected: sorted() };
    for (let left = 4000; left > 0; left--) {
      const index = random.integer(1, 20_000);
      const record = { index, dueMillis: random.integer(0, 500), deliveries: round, excused: left };
      assert.equal(records.has(index), model.has(index));
      if (model.has(index)) records.delete(index);
      else records.add(record);
      if (!model.delete(index)) model.set(index, record);
    }
    const below = random.integer(1, 6000);
    const trimmed = [...model.keys()].filter((index) => index < below);
    assert.equal(records.countBelow(below), trimmed.length);
    records.deleteBelow(below, (index) => index % 7 === 0);
    for (const index of trimmed) if (index % 7 !== 0) model.delete(index);
    const now = random.pick([100, 480]);
    const due = [...model.values()].filter(({ dueMillis }) => dueMillis <= now);
    assert.deepEqual([records.countDue(now, 1e6), records.countDue(now, 5)], [due.length, 5]);
    for (const record of due.sort((one, other) => one.dueMillis - other.dueMillis || one.index - other.index)) {
      assert.deepEqual(records.takeDue(now), record);
      model.delete(record.index);
    }
    assert.deepEqual([records.takeDue(now), total.count], [null, model.size]);
    assert.deepEqual(
      [...records.indexes()],
      [...model.keys()].sort((one, other) => one - other),
    );
    assert.deepEqual([...before.copy], before.expected);
    assert.equal(
      records.checksum,
      sorted().reduce((sum, record) => (sum + hashOfWaiting(record)) | 0, 0),
    );
  }
});
