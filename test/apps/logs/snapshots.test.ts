/** What only a named log has to say about snapshots, and imports. ../../contract/ has what it shares with `DurableLog`. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { Sender } from '../../../src/apps/logs/client/sender.ts';
import { HIDDEN_OPERATION, hiddenNameOf } from '../../../src/apps/logs/format/hidden-logs.ts';
import { encodeOperation, OPERATION, STATUS } from '../../../src/apps/logs/format/operations.ts';
import { SIZES, SIZES_QUERY } from '../../../src/apps/logs/format/queries.ts';
import { factoryOfVersion } from '../../../src/apps/logs/state/machine.ts';
import { DurableLog, type ReadableLog } from '../../../src/journal.ts';
import { HOLD_MILLIS } from '../../../src/storage/snapshot-holds.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { Model } from '../../contract/model.ts';
import { idleTime } from '../../harness/idle-time.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { SEGMENT_BYTES } from '../../storage/temporary.ts';
import { FlushedLogs } from './flushed-logs.ts';
import { LocalLogs } from './local-logs.ts';

const state = (index: number) => () => ({ index, pieces: [Buffer.from(`state ${index}`)] });
const countOfLogs = (local: LocalLogs): number =>
  SIZES.decode(local.ask(SIZES_QUERY.encode({ after: '', names: [] }))).count;

async function withRecords(count: number) {
  const local = new LocalLogs();
  const log = local.logs.log('orders');
  await log.appendBatch(Array.from({ length: count }, (_, position) => Buffer.from(`${position + 1}`)));
  return { local, log, rival: new NamedLogs(local.service).log('orders') };
}

/** Returns the function for a snapshot at `index`, in the middle of which `meanwhile` runs. */
const interrupted = (index: number, meanwhile: () => Promise<unknown>) => () => {
  async function* pieces(): AsyncGenerator<Buffer> {
    yield Buffer.from('first');
    await meanwhile();
    yield Buffer.from('second');
  }
  return { index, pieces: pieces(), immutable: true };
};

async function openSource(context: TestContext): Promise<DurableLog> {
  const source = await DurableLog.open({ directory: temporaryDirectory(), create: true, segmentBytes: SEGMENT_BYTES });
  context.after(() => source.close());
  return source;
}

test('a snapshot is in no list and no follower of a prefix, and goes with its log', async () => {
  const { local, log } = await withRecords(3);
  const followed = local.logs.follow();
  for (let count = 0; count < 3; count++) await followed.next();
  const next = followed.next();
  await log.saveSnapshot(state(2));
  await log.append(Buffer.from('4'));
  assert.equal((await next).value?.log, 'orders');
  await followed.return();
  const names: string[] = [];
  for await (const name of local.logs.list()) names.push(name);
  assert.deepEqual([names, countOfLogs(local)], [['orders'], 2]);
  await log.delete();
  assert.deepEqual([await log.loadSnapshot(), countOfLogs(local)], [null, 0]);
});

test('a snapshot leaves its records to a reader, and they go when the reader has passed them', async (context) => {
  const world = new FlushedLogs(context, 1024);
  const log = world.logs.log('orders');
  await log.appendBatch([1, 2, 3, 4].map(() => Buffer.alloc(1000)));
  await log.setCursor('mailer', 1);
  await log.saveSnapshot(state(3));
  assert.deepEqual([(await log.loadSnapshot())?.index, (await log.status()).firstIndex], [3, 2]);
  world.failOver();
  await log.setCursor('mailer', 4);
  await world.pass(5000);
  assert.deepEqual([(await log.loadSnapshot())?.index, (await log.status()).firstIndex], [3, 4]);
});

test('the holds of a client that has died survive a restart, and expire', async () => {
  const { local, log, rival } = await withRecords(5);
  await log.saveSnapshot(state(1));
  await rival.loadSnapshot();
  await log.saveSnapshot(state(4));
  local.restart();
  local.now += HOLD_MILLIS - 1;
  await local.server.wake();
  assert.deepEqual([countOfLogs(local), (await log.read({ from: 2 }).next()).value?.index], [3, 2]);
  local.now += 1;
  await local.server.wake();
  assert.equal(countOfLogs(local), 2);
  await assert.rejects(log.read({ from: 4 }).next(), { code: 'RANGE_GONE' });
});

test('a reader renews its hold while its iteration moves, and not for ever', async (context) => {
  const { local, log, rival } = await withRecords(5);
  await log.saveSnapshot(state(1));
  const pass = idleTime(context);
  const pieces = (await rival.loadSnapshot())![Symbol.asyncIterator]();
  await pieces.next();
  await log.saveSnapshot(state(4));
  const countAfter = async (seconds: number): Promise<number> => {
    for (let left = seconds; left > 0; left -= 5) {
      local.now += 5000;
      pass(5000);
      await log.truncatePrefix(0); // A renewal is not awaited, and goes before this change.
      await local.server.wake();
    }
    return countOfLogs(local);
  };
  assert.deepEqual([await countAfter(300), await countAfter(400)], [3, 2]);
});

test('the flusher leaves held records alone, and neither a new group nor a plain read sees them', async (context) => {
  const world = new FlushedLogs(context, 1024);
  const log = world.logs.log('orders');
  await log.appendBatch([1, 2, 3, 4].map(() => Buffer.alloc(1000)));
  await log.saveSnapshot(state(3));
  await world.pass(5000);
  assert.deepEqual([(await log.read({ from: 1 }).next()).value?.index, (await log.read().next()).value?.index], [1, 4]);
  await log.group('mail').create();
  assert.deepEqual(
    (await log.readers()).map(({ position }) => position),
    [3],
  );
});

test('in version 7 a snapshot keeps nothing, and a hold is no operation', async () => {
  const local = new LocalLogs(factoryOfVersion(7));
  const log = local.logs.log('orders');
  await log.appendBatch([Buffer.of(1), Buffer.of(2)]);
  await log.saveSnapshot(state(1));
  const { index } = local;
  const snapshot = (await log.loadSnapshot())!;
  assert.equal(local.index, index, 'the client sends no hold');
  await log.saveSnapshot(state(2));
  await assert.rejects(snapshot[Symbol.asyncIterator]().next(), { code: 'RANGE_GONE' });
  await assert.rejects(log.read({ from: 2 }).next(), { code: 'RANGE_GONE' });
  const hold = { kind: HIDDEN_OPERATION.holdSnapshot, log: 'orders', id: 1, snapshot: 0, position: 2 };
  assert.throws(() => local.apply(encodeOperation(hold)), /no operation 13/);
});

test('nothing may drop the records behind a snapshot: no retention, and no trim that waits for a reader', async () => {
  const { log } = await withRecords(5);
  await log.setRetention({ maxBytes: 1000 });
  await assert.rejects(log.saveSnapshot(state(1)), { code: 'BAD_OPTION', message: /setRetention/ });
  await log.setRetention({});
  await log.setCursor('mailer', 1);
  assert.equal(await log.truncatePrefix(3), 2);
  await assert.rejects(log.saveSnapshot(state(2)), { code: 'RANGE_GONE' });
  await log.saveSnapshot(state(3));
  await assert.rejects(log.setRetention({ maxAgeMillis: 1 }), { code: 'BAD_OPTION' });
  await assert.rejects(log.truncatePrefix(4, { dropUnread: true }), { code: 'BAD_OPTION' });
});

test('of two snapshots that two clients save at once, the newer stays, and both calls resolve', async () => {
  for (const [own, other] of [
    [2, 3],
    [3, 2],
    [3, 3],
  ] as const) {
    const { local, log, rival } = await withRecords(5);
    await log.saveSnapshot(interrupted(own, () => rival.saveSnapshot(state(other))));
    assert.deepEqual([(await log.loadSnapshot())?.index, countOfLogs(local)], [3, 2]);
  }
});

test('the snapshots of writers who have died are bounded, and go with the next writer or snapshot', async () => {
  const { local, log } = await withRecords(5);
  const sender = new Sender(local.service, {});
  const die = async (writerFence: number): Promise<void> => {
    for (let count = 0; count < 10; count++)
      await sender.send({ kind: HIDDEN_OPERATION.begin, log: 'orders', writerFence, index: 2 });
  };
  const overtaken = log.saveSnapshot(interrupted(2, () => die(0)));
  await assert.rejects(overtaken, { code: 'SUPERSEDED', outcome: 'not-executed' });
  assert.equal(countOfLogs(local), 5);
  const fence = await log.acquire();
  assert.equal(countOfLogs(local), 1);
  await die(fence);
  await log.saveSnapshot(state(2), { fence });
  assert.equal(countOfLogs(local), 2);
});

test('no client can change a complete snapshot, or make a hidden log of its own', async () => {
  const { local } = await withRecords(1);
  const sender = new Sender(local.service, {});
  const owner = { log: 'orders', writerFence: 0 };
  const { value: fence, details } = await sender.send({ kind: HIDDEN_OPERATION.begin, ...owner, index: 1 });
  await sender.send({ kind: HIDDEN_OPERATION.commit, ...owner, imported: 0, pieces: fence });
  const log = hiddenNameOf(details![0]!, fence);
  const append = { kind: OPERATION.append, log, fence, at: 0, cursor: null, records: [Buffer.of()] };
  for (const operation of [
    append,
    { ...append, log: hiddenNameOf(1, 1), fence: 0 },
    { kind: OPERATION.delete, log, fence },
    { kind: OPERATION.acquire, log },
    { kind: OPERATION.truncatePrefix, log, fence, upTo: 1 },
  ])
    assert.equal((await sender.send(operation)).status, STATUS.owned);
  const beyondAll = await sender.send({ kind: HIDDEN_OPERATION.begin, ...owner, index: Number.MAX_SAFE_INTEGER });
  assert.equal(beyondAll.status, STATUS.beyondTail);
  assert.throws(() => local.logs.log(log), { code: 'BAD_OPTION' });
});

test('the operations on hidden logs keep their format', () => {
  const owner = { log: 'a', writerFence: 2 };
  const encoded = [
    encodeOperation({ kind: HIDDEN_OPERATION.begin, ...owner, index: 3 }),
    encodeOperation({ kind: HIDDEN_OPERATION.commit, ...owner, imported: 4, pieces: 5 }),
  ];
  const golden = readFileSync(join(ROOT, 'test/golden/machines/hidden-logs-v7.hex'), 'utf8');
  assert.equal(encoded.map((bytes) => `${Buffer.from(bytes).toString('hex')}\n`).join(''), golden);
});

test('a cluster that still runs the version of 0.3.0 refuses a snapshot, and no append beside it', async () => {
  const log = new LocalLogs(factoryOfVersion(6)).logs.log('orders');
  const refused = assert.rejects(log.saveSnapshot(state(0)), /upgrade all nodes first/);
  assert.deepEqual(await Promise.all([log.append(Buffer.of()), refused]), [1, undefined]);
});

test('the properties that only a log on one disk can have are errors, and not undefined', () => {
  const log = new LocalLogs().logs.log('orders');
  for (const name of ['firstIndex', 'lastIndex', 'snapshot'])
    assert.throws(() => Reflect.get(log, name), { code: 'BAD_OPTION', message: /await (status|loadSnapshot)/ });
});

test('an imported log has the indexes and the snapshot of its source, and goes on from there', async (context) => {
  for (let seed = 1; seed <= 6; seed++) {
    const source = await openSource(context);
    const model = new Model(new Random(seed));
    await model.exercise(source, 15 * (seed - 1));
    const local = new LocalLogs();
    const log = local.logs.log('imported');
    await new Sender(local.service, {}).send({
      kind: HIDDEN_OPERATION.begin,
      log: log.name,
      writerFence: 0,
      index: 9999,
    });
    await log.importFrom(source);
    assert.equal(countOfLogs(local), source.snapshot === null ? 1 : 2, 'an interrupted import is deleted');
    local.restart();
    await model.acquire(log);
    await model.verify(log);
    await model.exercise(log, 30);
  }
});

test('an import that fails leaves nothing behind, and one into a log that is in use is refused', async (context) => {
  const source = await openSource(context);
  await source.appendBatch([Buffer.from('one'), Buffer.from('two')]);
  const local = new LocalLogs();
  const log = local.logs.log('imported');
  const whileReading = (act: () => Promise<unknown>): Pick<ReadableLog, 'status' | 'read' | 'loadSnapshot'> => ({
    status: () => source.status(),
    loadSnapshot: () => source.loadSnapshot(),
    async *read(options) {
      yield* source.read(options);
      await act();
    },
  });
  await assert.rejects(log.importFrom(whileReading(() => Promise.reject(new Error('unreadable')))), /unreadable/);
  await assert.rejects(log.importFrom(whileReading(() => source.append(Buffer.of()))), { code: 'SUPERSEDED' });
  assert.equal((await log.status()).lastIndex, 0);
  await assert.rejects(log.importFrom(whileReading(() => log.append(Buffer.of()))), { code: 'INDEX_TAKEN' });
  await assert.rejects(log.importFrom(source), { code: 'INDEX_TAKEN', nextIndex: 2 });
  await log.truncatePrefix(0); // The deletion of the hidden log is not awaited, and goes before this change.
  assert.equal(countOfLogs(local), 1);
});
