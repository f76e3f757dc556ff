/** Tests the client of named logs: appends, fences, cursors, reads and listing. `LocalLogs` stands in for a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NamedLog, ReadOptions } from '../../../src/apps/logs/client/named-log.ts';
import { detached } from '../../harness/detached.ts';
import { LocalLogs } from './local-logs.ts';

const MEBIBYTE = 1024 * 1024;
const bytes = (...texts: readonly string[]): Buffer[] => texts.map((text) => Buffer.from(text));

/** Reads a log, and formats each record as `index:text`. */
async function textsOf(log: NamedLog, options?: ReadOptions): Promise<string> {
  const texts: string[] = [];
  for await (const record of log.read(options)) texts.push(`${record.index}:${Buffer.from(record.bytes)}`);
  return texts.join(' ');
}

test('an append at an index that another writer has taken is refused with the next free index', async () => {
  const { logs } = new LocalLogs();
  const log = logs.log('order-17');
  const appends = ['a', 'b', 'c'].map((text) => log.append(Buffer.from(text), { at: 1 }));
  const other = logs.log('order-18').appendBatch(bytes('x', 'y'), { at: 1 });
  const [first, ...refused] = await Promise.allSettled(appends);
  assert.deepEqual(first, { status: 'fulfilled', value: 1 });
  for (const one of refused) {
    assert.ok(one.status === 'rejected');
    const { code, outcome, nextIndex } = one.reason;
    assert.deepEqual([code, outcome, nextIndex], ['INDEX_TAKEN', 'not-executed', 2]);
  }
  assert.equal(await other, 1);
  assert.equal(await log.append(Buffer.from('d')), 2);
  assert.deepEqual([await textsOf(log), await textsOf(logs.log('order-18'))], ['1:a 2:d', '1:x 2:y']);
});

test('concurrent appends share one command, up to the limits of a command', async () => {
  const local = new LocalLogs();
  const appendTo = (count: number, size: number): Promise<number[]> =>
    Promise.all(Array.from({ length: count }, (_, at) => local.logs.log(`log-${at}`).append(Buffer.alloc(size))));
  await appendTo(64, 100);
  assert.equal(local.index, 1);
  await appendTo(4097, 0);
  assert.equal(local.index, 3, 'one command has at most 4096 operations');
  await appendTo(2500, 1000);
  assert.equal(local.index, 6, 'one command has at most 1 MiB');
  await appendTo(5, 0.4 * MEBIBYTE);
  assert.equal(local.index, 9, '1 MiB includes the out-of-line value');
});

test('only the writer that acquired a log last can change it, even after the log is deleted', async () => {
  const { logs } = new LocalLogs();
  const log = logs.log('order-17');
  const [old, fence] = await Promise.all([log.acquire(), log.acquire()]);
  assert.ok(fence > old);
  const fenced = { code: 'FENCED', outcome: 'not-executed' };
  await assert.rejects(log.append(Buffer.from('a'), { fence: old }), fenced);
  await assert.rejects(log.append(Buffer.from('a')), fenced);
  assert.equal(await log.append(Buffer.from('b'), { fence, at: 1 }), 1);
  await log.setCursor('mailer', 1, { fence });
  const before = await log.status();
  for (const options of [{ fence: old }, {}]) {
    await assert.rejects(log.setCursor('mailer', 0, options), fenced);
    await assert.rejects(log.truncatePrefix(1, options), fenced);
    await assert.rejects(log.delete(options), fenced);
  }
  assert.deepEqual(await log.status(), before);
  await log.delete({ fence });
  await assert.rejects(log.append(Buffer.from('c'), { fence }), fenced);
  assert.ok((await log.acquire()) > fence);
  assert.equal(await textsOf(log), '');
});

test('a fence issued after an index jump is higher than every fence that was lost', async () => {
  const lost = new LocalLogs();
  const restored = new LocalLogs();
  const fences = await Promise.all(Array.from({ length: 100 }, () => lost.logs.log('a').acquire()));
  restored.index = 2 ** 32;
  assert.ok((await restored.logs.log('a').acquire()) > Math.max(...fences));
});

test('an append is refused if its cursor has moved, so that a late append repeats no work', async () => {
  const log = new LocalLogs().logs.log('invoices');
  const append = (text: string, cursor: { from?: number; position: number }): Promise<number> =>
    log.append(Buffer.from(text), { cursor: { name: 'orders', ...cursor } });
  const moved = { code: 'CURSOR_MOVED', outcome: 'not-executed', message: /is at 3/ };
  await append('a', { from: 0, position: 3 });
  await assert.rejects(append('b', { position: 3 }), moved);
  await assert.rejects(append('c', { position: 2 }), moved);
  await assert.rejects(append('d', { from: 0, position: 5 }), moved);
  assert.equal(await append('e', { from: 3, position: 1 }), 2);
  assert.equal(await append('f', { position: 2 }), 3);
});

test('cursors', async (context) => {
  const { logs } = new LocalLogs();
  const log = logs.log('invoices');
  await context.test('a cursor moves only if its append succeeds', async () => {
    await log.append(Buffer.from('a'), { cursor: { name: 'orders', position: 7 } });
    await assert.rejects(log.append(Buffer.from('b'), { at: 1, cursor: { name: 'orders', position: 8 } }));
    await log.setCursor('mailer', 1);
    assert.deepEqual(
      (await log.status()).cursors,
      new Map([
        ['orders', 7],
        ['mailer', 1],
      ]),
    );
  });
  await context.test('a cursor that is set to 0 is removed', async () => {
    await log.setCursor('orders', 0);
    assert.deepEqual((await log.status()).cursors, new Map([['mailer', 1]]));
  });
  await Promise.all(Array.from({ length: 9999 }, (_, at) => log.setCursor(`reader-${at}`, 1)));
  await context.test('a cursor with a space in its name is refused', async () => {
    await assert.rejects(log.setCursor('one more', 1), { code: 'BAD_OPTION' });
  });
  await context.test('a log refuses more than 10,000 cursors', async () => {
    await assert.rejects(log.setCursor('one-more', 1), { code: 'FULL', outcome: 'not-executed' });
  });
});

test('a log of eight records', async (context) => {
  const local = new LocalLogs();
  const log = local.logs.log('order-17');
  for (const text of ['a', 'b', 'c', 'd']) {
    await log.appendBatch(bytes(text, text.toUpperCase()));
    local.now += 10;
  }
  await context.test('can be read from a given index', async () => {
    assert.equal(await textsOf(log, { from: 3, limit: 2 }), '3:b 4:B');
  });
  await context.test('can be read from a given time', async () => {
    assert.equal(await textsOf(log, { since: 1011 }), '5:c 6:C 7:d 8:D');
    assert.equal(await textsOf(log, { since: new Date(1030), from: 8 }), '8:D');
    assert.equal(await textsOf(log, { since: 1031 }), '');
  });
  await context.test('refuses a read beyond its next index with BEYOND_TAIL', async () => {
    assert.equal(await textsOf(log, { from: 9 }), '');
    await assert.rejects(textsOf(log, { from: 10 }), { code: 'BEYOND_TAIL' });
  });
  await context.test('refuses a read of a trimmed record with RANGE_GONE', async () => {
    await log.truncatePrefix(2);
    await assert.rejects(textsOf(log, { from: 2 }), { code: 'RANGE_GONE' });
    assert.equal(await textsOf(log, { limit: 1 }), '3:b');
  });
  await context.test('keeps its next index when all its records are trimmed', async () => {
    await assert.rejects(log.truncatePrefix(9), { code: 'BEYOND_TAIL', outcome: 'not-executed' });
    await log.truncatePrefix(8);
    const { firstIndex, lastIndex, bytes: left } = await log.status();
    assert.deepEqual([firstIndex, lastIndex, left], [9, 8, 0]);
  });
});

test('a read returns all records of a log that spans several pages', async () => {
  const { logs } = new LocalLogs();
  const log = logs.log('films');
  const sizes = [0.9, 0.9, 0.1, 0, 0.9, 0.5, 0.6].map((share) => Math.floor(share * MEBIBYTE));
  for (const size of sizes) await log.append(Buffer.alloc(size, size));
  const found: number[] = [];
  for await (const record of log.read()) {
    found.push(record.bytes.length);
    assert.ok(record.bytes.every((byte) => byte === record.bytes.length % 256));
  }
  assert.deepEqual(found, sizes);
});

test('a follower gets existing and new records until it is aborted', async () => {
  const { logs } = new LocalLogs();
  const log = logs.log('order-17');
  await log.append(Buffer.from('a'));
  const stop = new AbortController();
  const found: string[] = [];
  for await (const record of log.follow({ signal: stop.signal })) {
    found.push(`${record.index}:${Buffer.from(record.bytes)}`);
    if (found.length < 3) await log.append(Buffer.from(`after ${record.index}`));
    else stop.abort();
  }
  assert.deepEqual(found, ['1:a', '2:after 1', '3:after 2']);
});

test('listing returns the names of logs in order, across several pages', async () => {
  const { logs } = new LocalLogs();
  const names = Array.from({ length: 2500 }, (_, at) => `order-${at}`);
  await Promise.all([...names, 'order', 'p', 'a'].map((name) => logs.log(name).append(Buffer.of())));
  for (const name of names.splice(1000, 1200)) await logs.log(name).delete();
  const list = async (options = {}): Promise<string[]> => {
    const found: string[] = [];
    for await (const name of logs.list(options)) found.push(name);
    return found;
  };
  const sorted = [...names, 'order', 'p', 'a'].sort();
  assert.deepEqual(await list(), sorted);
  assert.deepEqual(await list({ prefix: 'order-' }), names.toSorted());
  assert.deepEqual(
    await list({ prefix: 'order-', after: 'order-5' }),
    names.toSorted().filter((name) => name > 'order-5'),
  );
});

test("M15: only the appends among concurrent calls are refused when the leader's memory is full", async () => {
  const local = new LocalLogs();
  const log = local.logs.log('events');
  await log.appendBatch(bytes('a', 'b'));
  local.isFull = true;
  const append = () => assert.rejects(log.append(Buffer.from('c')), { code: 'MEMORY_FULL', outcome: 'not-executed' });
  await Promise.all([log.truncatePrefix(1), append(), append()]);
  assert.equal(await textsOf(log), '2:b');
});

test('an append with a detached or missing record is refused, and does not harm the appends beside it', async () => {
  const { logs } = new LocalLogs();
  const log = logs.log('orders');
  const other = logs.log('other');
  const large = Buffer.alloc(20_000, 'x');
  const sparse = Object.assign([large], { length: 2 });
  const refused = [other.appendBatch([large, detached()]), other.append(detached()), other.appendBatch(sparse)].map(
    (call) => assert.rejects(call, { code: 'BAD_OPTION', outcome: 'not-executed' }),
  );
  const [index] = await Promise.all([log.append(large), ...refused]);
  assert.equal(index, 1);
  assert.equal(await textsOf(log), `1:${large}`);
});
