/** Tests consumer groups on `LocalLogs`, which stands in for a cluster and has a clock that the tests advance. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { GroupOptions } from '../../../src/apps/logs/client/consumer-group.ts';
import type { Message } from '../../../src/apps/logs/client/message.ts';
import { parseDeadLetter } from '../../../src/apps/logs/format/dead-letter.ts';
import { GROUP_OPERATION, OFFER_QUERY } from '../../../src/apps/logs/format/groups.ts';
import { decodeAnswers, encodeOperation, type Operation } from '../../../src/apps/logs/format/operations.ts';
import { describeGroups } from '../../../src/apps/logs/server/status.ts';
import { groupSummary } from '../../../src/apps/logs/server/summary.ts';
import { LocalLogs } from './local-logs.ts';

const job = (number: number): Buffer => Buffer.from(`job ${number}`);
/** Formats each message as `index×deliveries`. */
const shown = (messages: readonly Message[]): string =>
  messages.map(({ index, deliveries }) => `${index}×${deliveries}`).join(' ');
const valueIn = (local: LocalLogs, operation: Operation): number =>
  decodeAnswers(local.apply(encodeOperation(operation)), 1)[0]?.value as number;
const OPEN = {
  kind: GROUP_OPERATION.open,
  log: 'jobs',
  group: 'mail',
  from: 0,
  settings: { ackMillis: 0, maxPending: 0, maxDeliveries: 0, deadLetter: '' },
};

async function withJobs(count: number, options: GroupOptions = {}) {
  const local = new LocalLogs();
  const log = local.logs.log('jobs');
  if (count > 0) await log.appendBatch(Array.from({ length: count }, (_, position) => job(position + 1)));
  const group = log.group('mail', { ackMillis: 100, ...options });
  await group.create();
  const take = async (max: number) => (await group.receive({ max })) as [Message, Message, Message];
  const letters = async () => {
    const found = [];
    for await (const { bytes } of local.logs.log('failed').read()) found.push(parseDeadLetter(bytes));
    return found.map((letter) => ({ ...letter, bytes: Buffer.from(letter.bytes) }));
  };
  return { local, log, group, take, letters };
}

test('consumer groups', async (context) => {
  const { log, group, take } = await withJobs(3);
  const [one, two] = await take(2);
  assert.deepEqual([Buffer.from(one.bytes), Buffer.from(two.bytes)], [job(1), job(2)]);
  await context.test('consumers of one group share the records', async () => {
    assert.equal(shown(await log.group('mail').receive({ max: 9 })), '3×1');
  });
  await context.test('each group gets all records from its own starting point', async () => {
    assert.equal(shown(await log.group('bill', { from: 2 }).receive({ max: 9 })), '2×1 3×1');
    assert.equal(shown(await log.group('late', { from: 'end' }).receive()), '');
  });
  await context.test('the floor of a group rises only when all earlier records are acknowledged', async () => {
    assert.equal(await two.ack(), true);
    assert.deepEqual(await group.status(), { floor: 0, lag: 2, pending: 2, trimmed: 0, refused: 0, deadLetters: 0 });
    await one.ack();
    assert.equal((await group.status())?.floor, 2);
  });
  await context.test('a group that does not exist has no status', async () => {
    assert.equal(await log.group('none').status(), null);
  });
});

test('a record is redelivered at its deadline, which makes the earlier delivery stale', async () => {
  const { local, take } = await withJobs(3);
  const [one, two, three] = await take(3);
  assert.equal(await two.extend(500), true);
  local.now += 99;
  assert.equal(shown(await take(3)), '');
  local.now += 1;
  assert.equal(await three.ack(), true, 'late, but nobody else has it');
  const again = await take(3);
  assert.equal(shown(again), '1×2');
  assert.ok(again[0].token > one.token);
  assert.deepEqual([await one.ack(), await one.extend(5), await one.release()], [false, false, false]);
  assert.deepEqual([await again[0].ack(), await again[0].ack()], [true, false]);
  local.now += 400;
  assert.equal(shown(await take(3)), '2×2');
});

test('a released record waits for its delay, and leaves its place in maxPending to another', async () => {
  const { local, take } = await withJobs(3, { maxPending: 2 });
  const [one, two] = await take(3);
  await one.release({ delayMillis: 5000 });
  await two.release();
  assert.equal(await one.ack(), false);
  const again = await take(3);
  assert.equal(shown(again), '2×2 3×1');
  await Promise.all(again.map((message) => message.ack()));
  local.now += 4999;
  assert.equal(shown(await take(3)), '');
  local.now += 1;
  assert.equal(shown(await take(3)), '1×2');
});

test('records whose receive answer was lost are redelivered without counting a delivery', async () => {
  const { local, take } = await withJobs(2);
  valueIn(local, { kind: GROUP_OPERATION.receive, log: 'jobs', id: valueIn(local, OPEN), max: 2 });
  local.now += 100;
  assert.equal(shown(await take(2)), '1×1 2×1');
});

test('a record without deliveries left becomes one dead letter, however many consumers find it', async () => {
  const { local, group, take, letters } = await withJobs(2, { maxDeliveries: 2, deadLetter: 'failed' });
  await take(2);
  local.now += 100;
  const [one] = await take(1);
  const [two] = await take(1);
  await two.ack();
  const early = { kind: GROUP_OPERATION.deadLetter, log: 'jobs', id: valueIn(local, OPEN), index: 1, record: job(1) };
  assert.equal(valueIn(local, early), 0, 'the deadline of the last delivery has not passed');
  local.now += 100;
  assert.deepEqual(await Promise.all([take(1), take(1), take(1)]), [[], [], []]);
  assert.deepEqual(await letters(), [{ log: 'jobs', group: 'mail', index: 1, deliveries: 2, bytes: job(1) }]);
  assert.equal(await one.ack(), false);
  assert.deepEqual(await group.status(), { floor: 2, lag: 0, pending: 0, trimmed: 0, refused: 0, deadLetters: 1 });
});

test('a record whose dead letter is refused', async (context) => {
  const { local, group, take, letters } = await withJobs(2, { maxDeliveries: 1, deadLetter: 'failed' });
  const fence = await local.logs.log('failed').acquire();
  await (await take(1))[0].release();
  await context.test('stays pending without blocking later records', async () => {
    const [two] = await take(2);
    await two.ack();
    assert.deepEqual(await group.status(), { floor: 0, lag: 1, pending: 1, trimmed: 0, refused: 1, deadLetters: 0 });
  });
  await context.test('puts its group first in the summary', async () => {
    for (let count = 0; count < 30; count++) await local.logs.log('jobs').group(`slow-${count}`).create();
    const { groups } = await groupSummary(async (query) => local.ask(query))();
    assert.equal(groups?.lagging[0]?.name, 'mail', 'groups that lag more do not hide it');
  });
  await context.test('becomes a dead letter once the dead-letter log accepts it', async () => {
    await local.logs.log('failed').delete({ fence });
    local.now += 100;
    await take(1);
    assert.equal((await letters()).length, 1);
  });
});

test('records of almost 1 MiB stay whole as messages and as dead letters', async () => {
  const { log, take, letters } = await withJobs(0, { maxDeliveries: 1, deadLetter: 'failed' });
  const records = [1, 2, 3, 4].map((fill) => Buffer.alloc(1024 * 1024 - 64, fill));
  for (const record of records) await log.append(record);
  const messages = await take(4);
  assert.ok(Buffer.concat(messages.map(({ bytes }) => bytes)).equals(Buffer.concat(records)));
  for (const message of messages) await message.release();
  await take(1);
  assert.ok(Buffer.concat((await letters()).map(({ bytes }) => bytes)).equals(Buffer.concat(records)));
});

test('a group fails with RANGE_GONE until it skips unacknowledged records that were trimmed', async () => {
  const { log, group, take } = await withJobs(5);
  await (await take(2))[0].ack();
  await log.truncatePrefix(1);
  assert.equal((await group.status())?.trimmed, 0);
  await log.truncatePrefix(4, { dropUnread: true });
  await assert.rejects(take(1), { code: 'RANGE_GONE' });
  await assert.rejects(group.consume().next(), { code: 'RANGE_GONE' });
  assert.equal(await group.skipTrimmed(), 3);
  assert.equal(shown(await take(9)), '5×1');
});

test('consumers get GROUP_GONE after their log or group is deleted, even if it is recreated', async () => {
  for (const what of ['log', 'group'] as const) {
    const made = await withJobs(1);
    const [message] = await made.take(1);
    const waiting = assert.rejects(made.group.receive({ waitMillis: 60_000 }), { code: 'GROUP_GONE' });
    await turn();
    await made[what].delete();
    await waiting;
    await made.log.append(job(2));
    assert.equal(shown(await made.log.group('mail').receive()), '1×1');
    await assert.rejects(message.ack(), { code: 'GROUP_GONE' });
    await assert.rejects(made.take(1), { code: 'GROUP_GONE' });
  }
});

test('200 waiting consumers', async (context) => {
  const { local, log, group } = await withJobs(0);
  const stop = new AbortController();
  const before = local.index;
  assert.deepEqual([await group.receive(), await group.receive({ waitMillis: 1 })], [[], []]);
  const waiting = Array.from({ length: 200 }, () => group.receive({ waitMillis: 60_000, signal: stop.signal }));
  await turn();
  await context.test('write nothing to the log', () => {
    assert.equal(local.index, before);
  });
  await context.test('get a new record once, with few commands and queries', async () => {
    const asked = local.asked;
    await log.append(job(1));
    assert.equal(shown(await Promise.race(waiting)), '1×1');
    await turn();
    assert.equal(local.index, before + 3);
    assert.ok(local.asked - asked < 10, `${local.asked - asked} queries`);
    stop.abort();
    assert.equal((await Promise.all(waiting)).flat().length, 1);
  });
});

test('a waiting consumer wakes when a deadline passes or an acknowledgement frees a place', async () => {
  const { local, group, take } = await withJobs(2, { maxPending: 1, ackMillis: 10 });
  await take(1);
  const first = group.receive({ waitMillis: 9000 });
  await turn();
  local.now += 10;
  const again = await first;
  assert.equal(shown(again), '1×2');
  await again[0]?.extend(60_000);
  const second = group.receive({ waitMillis: 9000 });
  await turn();
  await again[0]?.ack();
  assert.equal(shown(await second), '2×1');
});

test('consumers that are woken but never receive do not count as a delivery', async () => {
  const { local, log, group } = await withJobs(0);
  const query = OFFER_QUERY.encode({ log: 'jobs', id: valueIn(local, OPEN), nowMillis: 0, max: 1, waitMillis: 9000 });
  const alive = group.receive({ waitMillis: 9000 });
  await turn();
  const gone = [local.service.read(query), local.service.read(query)];
  await turn();
  await log.append(job(1));
  await Promise.all(gone);
  assert.equal(shown(await alive), '1×1');
});

test('leaving a consume loop releases the records that it has not yielded', async () => {
  const { group, take } = await withJobs(3);
  for await (const message of group.consume({ max: 3 })) if (await message.ack()) break;
  assert.equal(shown(await take(3)), '2×1 3×1');
});

test('a snapshot keeps groups, deliveries, deadlines and tokens', async () => {
  const { local, group, take, letters } = await withJobs(4, { maxDeliveries: 2, deadLetter: 'failed' });
  const [one, two] = await take(3);
  await two.release({ delayMillis: 1000 });
  const snapshot = local.snapshot();
  const status = await group.status();
  local.restart();
  assert.deepEqual([local.snapshot(), await group.status()], [snapshot, status]);
  assert.deepEqual([await one.ack(), await two.ack()], [true, false]);
  local.now += 100;
  assert.equal(shown(await take(1)), '3×2');
  assert.equal(shown(await take(1)), '4×1');
  local.now += 100;
  assert.equal(shown(await take(9)), '4×2');
  assert.equal((await letters())[0]?.index, 3);
});

test('a group beyond the limits is refused until other groups shrink or are deleted', async () => {
  const { logs } = new LocalLogs();
  const log = logs.log('jobs');
  const create = (number: number) =>
    (number < 100 ? log : logs.log(`jobs-${number}`)).group(`g${number}`, { maxPending: 10_000 }).create();
  await Promise.all(Array.from({ length: 5000 }, (_, number) => create(number)));
  await assert.rejects(logs.log('other').group('g').create(), { code: 'FULL', message: /maxPending/ });
  await log.group('g0', { maxPending: 1 }).create();
  await assert.rejects(log.group('more').create(), { code: 'FULL', message: /100 groups/ });
  await log.delete();
  await log.group('more', { maxPending: 10_000 }).create();
});

test('a group refuses dead-letter options that could lose records', () => {
  const log = new LocalLogs().logs.log('jobs');
  for (const options of [{ maxDeliveries: 3 }, { deadLetter: 'x' }, { maxDeliveries: 3, deadLetter: 'jobs' }])
    assert.throws(() => log.group('g', options), { code: 'BAD_OPTION' });
});

test('parseDeadLetter refuses a record that is not a dead letter', () => {
  assert.throws(() => parseDeadLetter(job(1)), { code: 'BAD_OPTION' });
});

test('the status lists stopped groups first, and then the groups that lag most', async () => {
  const { local, log, take } = await withJobs(30);
  await take(2);
  for (let from = 2; from <= 25; from++) await log.group(`from-${from}`, { from }).create();
  const small = local.logs.log('small');
  await small.append(job(1));
  await small.group('slow').create();
  await small.truncatePrefix(1, { dropUnread: true });
  const lines = describeGroups(await groupSummary((query) => local.service.read(query))());
  assert.deepEqual(lines.toSpliced(3, 17), [
    'group slow of small: lag 1, 0 pending, STOPPED: 1 trimmed before being processed; call skipTrimmed()',
    'group mail of jobs: lag 30, 2 pending',
    'group from-2 of jobs: lag 29, 0 pending',
    'and 6 other groups',
  ]);
});

test('a consumer can wait for a log that does not exist, without creating it', async () => {
  const { logs } = new LocalLogs();
  const waiting = logs.log('jobs').group('mail').receive({ waitMillis: 9000 });
  await turn();
  assert.equal((await logs.list().next()).done, true);
  await logs.log('jobs').append(job(1));
  assert.equal(shown(await waiting), '1×1');
});
