/** Tests that every durable reader holds its log against trims and retention, and that positions name one history. */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import type { NamedLog } from '../../../src/apps/logs/client/named-log.ts';
import { decodeCommand, encodeOperation, OPERATION } from '../../../src/apps/logs/format/operations.ts';
import { STREAM_OPERATION } from '../../../src/apps/logs/format/streams.ts';
import { TIER_OPERATION, TIER_STATUS } from '../../../src/apps/logs/format/tiers.ts';
import { factoryOfVersion } from '../../../src/apps/logs/state/machine.ts';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { defineMachine } from '../../../src/machine.ts';
import { testMachine } from '../../../src/testing.ts';
import { fc } from '../../harness/property.ts';
import { FlushedLogs } from './flushed-logs.ts';
import { LocalLogs } from './local-logs.ts';

const recordsOf = (count: number): Buffer[] => Array.from({ length: count }, () => Buffer.alloc(88));
const firstIndexOf = async (log: NamedLog): Promise<number> => (await log.status()).firstIndex;

async function filled(context: TestContext) {
  const world = new FlushedLogs(context, 2048);
  const log = world.logs.log('orders');
  await log.appendBatch(recordsOf(10));
  return { world, log, other: world.logs.log('notices'), logId: (await log.status()).logId };
}

type Filled = Awaited<ReturnType<typeof filled>>;
const seen = ({ logId }: Filled, index: number) => ({ basedOn: { log: 'orders', logId, index } });

/** The ways in which a reader says that it is done with the records of `orders` up to an index. */
const READERS: Readonly<Record<string, (given: Filled, index: number) => Promise<unknown>>> = {
  'a cursor': ({ log }, index) => log.setCursor('mailer', index),
  'a cursor in another log': (given, index) => given.other.setCursor('mailer', index, seen(given, index)),
  'the cursor of an append': (given, position) =>
    given.other.append(Buffer.alloc(1), { cursor: { name: 'mailer', position }, ...seen(given, position) }),
  'the cursor of an append that has the name of the log': ({ other }, position) =>
    other.append(Buffer.alloc(1), { cursor: { name: 'orders', position } }),
  'such a cursor that `setCursor` has created': async ({ other }, position) => {
    await other.setCursor('orders', position - 1);
    await other.append(Buffer.alloc(1), { cursor: { name: 'orders', position } });
  },
};

for (const [name, pass] of Object.entries(READERS))
  test(`a trim waits for ${name}, also through a failover`, async (context) => {
    const given = await filled(context);
    const { world, log, other } = given;
    await pass(given, 3);
    assert.deepEqual([await log.truncatePrefix(8), await firstIndexOf(log)], [5, 4]);
    assert.equal(await other.truncatePrefix((await other.status()).lastIndex), 0);
    world.failOver();
    await pass(given, 6);
    await world.pass(5000);
    assert.equal(await firstIndexOf(log), 7);
    await pass(given, 10);
    await world.pass(5000);
    assert.deepEqual([await firstIndexOf(log), await log.readers().then(({ length }) => length)], [9, 1]);
  });

test('a hold ends with its cursor and with the log of its cursor, but outlasts the log that it holds', async (context) => {
  const given = await filled(context);
  const { log, other } = given;
  await log.setCursor('own', 1);
  await other.setCursor('mailer', 2, seen(given, 2));
  assert.deepEqual(await log.readers(), [
    { kind: 'cursor', name: 'own', log: 'orders', position: 1 },
    { kind: 'cursor', name: 'mailer', log: 'notices', position: 2 },
  ]);
  await log.setCursor('own', 0);
  await other.delete();
  assert.deepEqual(await log.readers(), []);
  await other.setCursor('mailer', 2, seen(given, 2));
  await log.delete();
  await log.appendBatch(recordsOf(5));
  assert.equal(await log.truncatePrefix(5), 3);
});

test('a group holds its unfinished records, and the dead letters that it retries', async (context) => {
  const local = new LocalLogs();
  context.after(() => local.server.stop());
  const [jobs, failed] = [local.logs.log('jobs'), local.logs.log('failed')];
  await jobs.appendBatch(recordsOf(3));
  const mail = jobs.group('mail', { maxDeliveries: 1, deadLetter: 'failed' });
  const [first, second, third] = await mail.receive({ max: 3 });
  await Promise.all([first!.ack(), third!.ack()]);
  assert.deepEqual([await jobs.truncatePrefix(3), await firstIndexOf(jobs)], [2, 2]);
  await second!.release();
  await mail.receive();
  assert.equal(await jobs.truncatePrefix(3), 0);
  await mail.retryDeadLetters();
  assert.equal(await failed.truncatePrefix(1), 1);
  for (const message of await mail.receive()) await message.ack();
  assert.equal(await failed.truncatePrefix(1), 0);
});

test('`dropUnread` breaks a hold', async (context) => {
  const { world, log } = await filled(context);
  await log.setCursor('mailer', 1);
  assert.deepEqual([await log.truncatePrefix(4, { dropUnread: true }), await firstIndexOf(log)], [0, 5]);
  await log.setRetention({ maxBytes: 300 }, { dropUnread: true });
  world.failOver();
  assert.equal(await log.truncatePrefix(10), 6);
  await world.pass(5000);
  assert.equal(await firstIndexOf(log), 8);
  await world.sender.send({ kind: STREAM_OPERATION.retain, log: 'orders', retention: { maxBytes: 1 } });
  await world.pass(5000);
  assert.equal(await firstIndexOf(log), 8, 'a retention that is set over HTTP waits again');
});

test('retention drops exactly the excess that the reader has passed, and the flusher then sleeps', async (context) => {
  const retentions = fc.constantFrom({ maxAgeMillis: 3000 }, { maxBytes: 500 });
  const rounds = fc.array(fc.tuple(fc.nat(30), fc.nat(30), fc.constantFrom(0, 100, 2000)), {
    minLength: 1,
    maxLength: 8,
  });
  const world = new FlushedLogs(context, 2048);
  const property = fc.asyncProperty(retentions, rounds, async (retention, steps) => {
    const log = world.logs.log('orders');
    await log.delete();
    await log.appendBatch(recordsOf(1));
    let [lastIndex, position] = [1, 1];
    await log.setCursor('mailer', position);
    await log.setRetention(retention);
    for (const [appended, read, millis] of steps) {
      if (appended > 0) await log.appendBatch(recordsOf(appended));
      lastIndex += appended;
      position = Math.min(lastIndex, position + read);
      await log.setCursor('mailer', position);
      await world.pass(millis);
      assert.ok((await firstIndexOf(log)) <= position + 1);
    }
    await world.pass(20_000);
    const excess = 'maxBytes' in retention ? Math.max(0, lastIndex - 5) : lastIndex;
    assert.deepEqual([await firstIndexOf(log), world.isAsleep], [Math.min(position, excess) + 1, true]);
  });
  await fc.assert(property, { numRuns: 60 });
});

test('a cut that was planned before a reader came has no effect', async (context) => {
  const { world, log, logId: id } = await filled(context);
  await log.setCursor('mailer', 2);
  const cut = { log: 'orders', id, retention: {}, firstIndex: 4, dataBlob: 0, offset: 0, skip: 0, oldestMillis: 0 };
  assert.equal((await world.sender.send({ kind: TIER_OPERATION.cut, ...cut })).status, TIER_STATUS.stale);
});

test('a hold raises an alarm when it has kept the same records for a minute', async (context) => {
  const { world, log } = await filled(context);
  const alarms = new Alarms(silentLogger);
  const details = async (millis: number) => {
    await world.pass(millis);
    world.flusher.oldHolds.updateAlarm(alarms, world.now);
    return alarms.list().map(({ code, detail }) => `${code}: ${detail}`);
  };
  for (let position = 1; position < 6; position++) {
    await log.setCursor('mailer', position);
    await log.truncatePrefix(position + 1);
    assert.deepEqual(await details(40_000), []);
  }
  assert.match(
    (await details(30_000)).join(),
    /^old-hold: .*the cursor mailer of orders needs the records of orders after 5/,
  );
  await log.setCursor('mailer', 0);
  assert.deepEqual([await details(5000), await firstIndexOf(log)], [[], 7]);
});

test('version 6 has no holds, and the cursors that it has set hold their logs after the upgrade', async (context) => {
  const [old, local] = [new LocalLogs(factoryOfVersion(6)), new LocalLogs()];
  context.after(() => [old, local].map(({ server }) => server.stop()));
  await old.logs.log('orders').appendBatch(recordsOf(5));
  await old.logs.log('orders').setCursor('mailer', 1);
  assert.equal(await old.logs.log('orders').truncatePrefix(2), 0);
  local.restart(old.pieces());
  assert.equal(await local.logs.log('orders').truncatePrefix(5), 3);
});

describe('a machine that is created again, as after a restore to before its creation', () => {
  const shop = defineMachine({
    name: 'shop',
    state: () => ({}),
    events: { sold: 'bytes' },
    commands: (command) => ({ sell: command((_state, _input, { emit }) => emit('sold', Buffer.alloc(1))) }),
  });
  async function lifeAt(now: number) {
    const { commands, logs, close } = testMachine(shop, { now });
    for (let count = 0; count < 3; count++) await commands.sell();
    await logs.log('own').appendBatch(recordsOf(3));
    const placeIn = async (log: string) => ({ logId: (await logs.log(log).status()).logId, index: 2 });
    return {
      logs,
      close,
      sold: await placeIn('sold'),
      own: await placeIn('own'),
      fence: await logs.log('own').acquire(),
    };
  }

  test('accepts neither the positions nor the fences of the earlier machine', async (context) => {
    const [earlier, later] = [await lifeAt(1_800_000_000_000), await lifeAt(1_800_000_060_000)];
    context.after(() => Promise.all([earlier.close(), later.close()]));
    for (const log of ['sold', 'own'] as const)
      await assert.rejects(later.logs.log(log).read({ after: earlier[log] }).next(), { code: 'LOG_DELETED' });
    await assert.rejects(later.logs.log('own').append(Buffer.alloc(1), { fence: earlier.fence }), { code: 'FENCED' });
  });
});

test('the operation `hold`, which needs no fence, moves only the cursors of deliveries', () => {
  const hold = (name: string) =>
    encodeOperation({ kind: OPERATION.hold, log: 'orders', cursor: { name, position: 1 } });
  assert.equal(decodeCommand(hold('delivery:till')).length, 1);
  assert.throws(() => decodeCommand(hold('mailer')));
});
