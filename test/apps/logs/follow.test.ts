/** Tests reads that wait for new records, and the followers built on them. `LocalLogs` stands in for a cluster. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import type { NamedRecord } from '../../../src/apps/logs/client/prefix-follower.ts';
import { PART_BYTES } from '../../../src/apps/logs/format/flushed-page.ts';
import { encodeOperation, OPERATION } from '../../../src/apps/logs/format/operations.ts';
import { decodePage, encodeRead } from '../../../src/apps/logs/format/queries.ts';
import { EXPIRY, encodeStreamOperation, STREAM_OPERATION } from '../../../src/apps/logs/format/streams.ts';
import { KEEP_ALL } from '../../../src/apps/logs/format/tiers.ts';
import { RecentChanges } from '../../../src/apps/logs/server/change-notifier.ts';
import { Waiters } from '../../../src/apps/logs/server/waiters.ts';
import type { LogService } from '../../../src/node/client/log-service.ts';
import { LocalLogs } from './local-logs.ts';

/** Longer than any test may take, so that only a wake-up ends a wait. */
const FOR_EVER = 600_000;
const BYTE = Buffer.from('x');

const waitingRead = (local: LocalLogs, log: string, from: number, waitMillis = FOR_EVER, timeoutMillis = FOR_EVER) =>
  local.service
    .read(encodeRead({ log, from, sinceMillis: 0, limit: 10, waitMillis }), { deadlineMillis: timeoutMillis })
    .then(decodePage);

/** A client whose requests are counted. */
function countedClient(local: LocalLogs) {
  const count = { all: 0, open: 0, peak: 0 };
  const read: LogService['read'] = (query, options) => {
    count.all++;
    count.peak = Math.max(count.peak, ++count.open);
    return local.service.read(query, options).finally(() => count.open--);
  };
  return { count, logs: new NamedLogs({ ...local.service, read }) };
}

async function next<Item>(items: AsyncGenerator<Item, void>): Promise<Item> {
  const { done, value } = await items.next();
  assert.ok(!done);
  return value;
}

const placeOf = ({ log, index }: NamedRecord): string => `${log}:${index}`;

test('waiting readers of one page wake only for a new record, and share one query', async () => {
  const local = new LocalLogs();
  const log = local.logs.log('a');
  await log.append(BYTE);
  const pages = Promise.all(Array.from({ length: 100 }, () => waitingRead(local, 'a', 2)));
  await log.setCursor('other', 1);
  await turn();
  const before = local.asked;
  await local.logs.log('b').append(BYTE);
  await log.append(BYTE);
  assert.ok((await pages).every(({ records }) => records[0]?.index === 2));
  assert.equal(local.asked - before, 1);
});

test('a waiting read ends when its log is created or deleted', async () => {
  const local = new LocalLogs();
  const made = waitingRead(local, 'a', 1);
  await turn();
  await local.logs.log('a').setCursor('reader', 1);
  assert.notEqual((await made).id, 0);
  const deleted = waitingRead(local, 'a', 1);
  await turn();
  await local.logs.log('a').delete();
  assert.equal((await deleted).id, 0);
});

test('a waiting read returns no records when its wait or its deadline runs out', async () => {
  const local = new LocalLogs();
  assert.deepEqual((await waitingRead(local, 'a', 1, 1)).records, []);
  assert.deepEqual((await waitingRead(local, 'a', 1, FOR_EVER, 2)).records, []);
});

test('a waiter tries again if its log changes during an attempt', async () => {
  const waiters = new Waiters();
  let attempts = 0;
  const attempt = async (): Promise<number> => {
    if (++attempts === 1) waiters.changed('b');
    return attempts;
  };
  const caller = { timeoutMillis: FOR_EVER };
  assert.equal(await waiters.until({ logs: ['a', 'b'], millis: FOR_EVER, caller, attempt, isFinal: (n) => n > 1 }), 2);
});

test('waiters are limited in number, and are removed when their caller disconnects', async () => {
  const waiters = new Waiters(20);
  const link = new AbortController();
  const caller = { timeoutMillis: FOR_EVER, signal: link.signal };
  const wait = () =>
    waiters.until({ logs: ['a'], millis: FOR_EVER, caller, attempt: async () => 0, isFinal: () => false });
  const all = Promise.allSettled(Array.from({ length: 20 }, wait));
  await assert.rejects(wait(), { code: 'OVERLOADED', outcome: 'not-executed' });
  link.abort();
  await all;
  assert.equal(waiters.size, 0);
});

test('RecentChanges lists each changed log once, or returns undefined if it has forgotten a change', () => {
  const recent = new RecentChanges(3);
  const since = (sequence: number) => recent.since(sequence)?.map(({ log }) => log);
  for (const log of 'abaac') recent.add(log);
  assert.deepEqual([since(0), since(2), since(5), since(6)], [['b', 'a', 'c'], ['a', 'c'], [], undefined]);
  recent.add('d');
  assert.deepEqual([since(1), since(2)], [undefined, ['a', 'c', 'd']]);
});

test('500 followers of one client get their records through few requests, even across a restart', async () => {
  const local = new LocalLogs();
  const { count, logs } = countedClient(local);
  const stop = new AbortController();
  const names = Array.from({ length: 500 }, (_, at) => `log-${at}`);
  const follows = names.map((name) => logs.log(name).follow({ signal: stop.signal }));
  for (const index of [1, 2]) {
    const records = Promise.all(follows.map(next));
    await turn();
    const idle = count.all;
    await turn();
    assert.equal(count.all, idle);
    if (index === 2) local.restart();
    await Promise.all(names.map((name) => logs.log(name).append(Buffer.from(name))));
    assert.deepEqual(
      (await records).map((record) => `${record.index} ${Buffer.from(record.bytes)}`),
      names.map((name) => `${index} ${name}`),
    );
  }
  const ends = Promise.all(follows.map((follow) => follow.next()));
  await turn();
  stop.abort();
  assert.ok((await ends).every(({ done }) => done));
  assert.ok(count.peak < 200, `${count.peak} requests at a time`);
  local.server.stop();
});

test('followers end after the last record of a log that is closed while they wait', async () => {
  const local = new LocalLogs();
  const stream = { log: 'a', records: [BYTE], mediaType: 'text/plain' };
  const settings = { contentType: 'text/plain', expiry: EXPIRY.never, expiryValue: 0 };
  const created = { settings, retention: KEEP_ALL, closes: false, fork: null };
  local.apply(encodeStreamOperation({ kind: STREAM_OPERATION.create, ...stream, ...created }));
  const countAll = async (): Promise<number> => {
    let count = 0;
    for await (const _ of local.logs.log('a').follow()) count++;
    return count;
  };
  const counts = Promise.all(Array.from({ length: 200 }, countAll));
  await turn();
  const closing = { streamSequence: '', producer: null, at: 0, origin: 0, closes: true, records: [] };
  local.apply(encodeStreamOperation({ kind: STREAM_OPERATION.append, ...stream, ...closing }));
  assert.deepEqual(new Set(await counts), new Set([1]));
  local.server.stop();
});

const MISHAPS = {
  deleted: 'LOG_DELETED',
  'deleted and made again': 'LOG_DELETED',
  trimmed: 'RANGE_GONE',
} as const;

for (const [mishap, code] of Object.entries(MISHAPS))
  test(`every kind of reader gets ${code} if its log is ${mishap} while it reads`, async () => {
    const { logs } = new LocalLogs();
    const log = logs.log('a');
    const fill = async (): Promise<void> => {
      for (let left = 20; left > 0; left--) await log.append(Buffer.alloc(600_000));
    };
    await fill();
    const readers: AsyncGenerator<unknown, void>[] = [log.read(), log.follow(), logs.follow()];
    for (const reader of [...readers, ...readers]) await next(reader);
    await (mishap === 'trimmed' ? log.truncatePrefix(19) : log.delete());
    if (mishap === 'deleted and made again') await fill();
    const beyondReadAhead = async (reader: AsyncGenerator<unknown, void>): Promise<void> => {
      for (let left = 10; left > 0; left--) await reader.next();
    };
    for (const reader of readers) await assert.rejects(beyondReadAhead(reader), { code, outcome: 'not-executed' });
  });

test('a waiting follower gets RANGE_GONE if a record is trimmed as soon as it is appended', async () => {
  const local = new LocalLogs();
  const follows = [local.logs.log('a').follow(), local.logs.follow()];
  const failures = follows.map((follow) => assert.rejects(follow.next(), { code: 'RANGE_GONE' }));
  await turn();
  const log = { log: 'a', fence: 0 };
  const append = encodeOperation({ kind: OPERATION.append, ...log, at: 0, cursor: null, records: [BYTE, BYTE] });
  local.apply(Buffer.concat([append, encodeOperation({ kind: OPERATION.truncatePrefix, ...log, upTo: 1 })]));
  await Promise.all(failures);
});

test('a follower of a prefix', async (context) => {
  const local = new LocalLogs();
  const { logs } = local;
  const names = Array.from({ length: 5000 }, (_, at) => `order-${at}`);
  const appendToAll = () => Promise.all([...names, 'other'].map((name) => logs.log(name).append(BYTE)));
  const follow = logs.follow({ prefix: 'order-' });
  const last = new Map<string, NamedRecord>();
  await context.test('gets the records of all the logs with that prefix', async () => {
    for (const index of [1, 2]) {
      await appendToAll();
      for (const _ of names) {
        const record = await next(follow);
        last.set(record.log, record);
      }
      assert.deepEqual([...last.values()].map(placeOf).sort(), names.map((name) => `${name}:${index}`).sort());
    }
  });
  await context.test('gets the record of a new log with a single query', async () => {
    const made = next(follow);
    await turn();
    const before = local.asked;
    await logs.log('other').append(BYTE);
    await logs.log('order-new').append(BYTE);
    last.set('order-new', await made);
    assert.deepEqual([placeOf(await made), local.asked - before], ['order-new:1', 1]);
  });

  await context.test('continues after a restart of the state machine', async () => {
    local.restart();
    await logs.log('order-7').append(BYTE);
    assert.equal(placeOf(await next(follow)), 'order-7:3');
  });
  await context.test('can be replaced by a follower that starts after the same records', async () => {
    assert.equal(placeOf(await next(logs.follow({ prefix: 'order-', after: last.values() }))), 'order-7:3');
  });
});

test('a follower of a prefix resumes in a recreated log only if onGap is given', async () => {
  const { logs } = new LocalLogs();
  await logs.log('a').append(BYTE);
  const after = [await next(logs.follow())];
  await logs.log('a').delete();
  await logs.log('a').appendBatch([BYTE, BYTE]);
  await assert.rejects(logs.follow({ after }).next(), { code: 'LOG_DELETED' });
  const gaps: string[] = [];
  const record = await next(logs.follow({ after, onGap: (log, { code }) => gaps.push(`${log} ${code}`) }));
  assert.deepEqual([gaps, placeOf(record)], [['a LOG_DELETED'], 'a:1']);
});

test('a follower of a prefix refuses a malformed position in `after`', async () => {
  const { logs } = new LocalLogs();
  await assert.rejects(logs.follow({ after: [{ log: 'a' }] as never }).next(), { code: 'BAD_OPTION' });
});

test('waiting followers get a record that is too long for a page', async (context) => {
  const { logs, service, server } = new LocalLogs();
  // This client has too many followers to give each one a waiting read of its own.
  const crowded = new NamedLogs(service);
  const stop = new AbortController();
  context.after(() => {
    stop.abort();
    server.stop();
  });
  const { signal } = stop;
  for (let at = 0; at < 200; at++) void crowded.log(`idle-${at}`).follow({ signal }).next();
  const log = logs.log('a');
  const follows = [log.follow(), crowded.log('a').follow(), logs.follow({ prefix: 'a' })];
  for (const record of [BYTE, randomBytes(PART_BYTES + 1), BYTE]) {
    const waiting = Promise.all(follows.map(next));
    await turn();
    await log.append(record);
    for (const { bytes } of await waiting) assert.ok(record.equals(bytes));
  }
});
