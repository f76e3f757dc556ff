/** Tests `DurableLog` through its public interface, with the real addon on a real disk. */

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { DurableQueue } from '../../examples/durable-queue.ts';
import { DurableLog, type LogEntry } from '../../src/journal.ts';
import { detached } from '../harness/detached.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { freshJournal, SEGMENT_BYTES } from './temporary.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);
const text = ({ bytes }: LogEntry): string => Buffer.from(bytes).toString();

async function freshLog(context: TestContext, options = {}): Promise<{ log: DurableLog; directory: string }> {
  const directory = join(temporaryDirectory(), 'log');
  const log = await DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES, ...options });
  context.after(() => log.close());
  return { log, directory };
}

async function collect(entries: AsyncIterable<LogEntry>): Promise<[number, string][]> {
  const found: [number, string][] = [];
  for await (const entry of entries) found.push([entry.index, text(entry)]);
  return found;
}

test('appended entries get consecutive indexes in call order and survive a restart', async (context) => {
  const { log, directory } = await freshLog(context);
  assert.equal(log.report.tail, 'clean');
  assert.equal(log.lastIndex, 0);
  assert.deepEqual(await collect(log.read()), []);
  const settled: number[] = [];
  const appends = ['a', '', 'c'].map(async (word) => {
    settled.push(await log.append(bytes(word)));
  });
  const first = log.appendBatch([bytes('d'), bytes('e')]);
  const last = log.append(bytes('f'));
  assert.equal(log.lastIndex, 0, 'lastIndex counts only durable entries');
  await Promise.all(appends);
  assert.deepEqual(settled, [1, 2, 3]);
  assert.deepEqual([await first, await last], [4, 6]);
  assert.equal(log.stats().pendingBytes, 0);
  const expected = ['a', '', 'c', 'd', 'e', 'f'].map((word, at): [number, string] => [at + 1, word]);
  assert.deepEqual(await collect(log.read()), expected);
  await log.close();
  const again = await DurableLog.open({ directory });
  context.after(() => again.close());
  assert.equal(again.report.sealed, true);
  assert.equal(again.report.batches, 1, 'the appends of one tick share a batch');
  assert.deepEqual(await collect(again.read({ from: 5 })), expected.slice(4));
  assert.equal(await again.append(bytes('g')), 7);
});

test('an append with `at` succeeds only if that index is the next one', async (context) => {
  const { log } = await freshLog(context);
  const attempts = ['a', 'b', 'c'].map((word) => log.append(bytes(word), { at: 1 }));
  const outcomes = await Promise.allSettled(attempts);
  assert.deepEqual(
    outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : outcome.reason.code)),
    [1, 'INDEX_TAKEN', 'INDEX_TAKEN'],
  );
  assert.equal(await log.appendBatch([bytes('d'), bytes('e')], { at: 2 }), 2);
  await assert.rejects(log.appendBatch([bytes('f')], { at: 5 }), { code: 'INDEX_TAKEN', nextIndex: 4 });
  assert.deepEqual(await collect(log.read()), [
    [1, 'a'],
    [2, 'd'],
    [3, 'e'],
  ]);
});

test('appendEncoded appends all of its entries or none, in order with other appends', async (context) => {
  const { log } = await freshLog(context);
  const records = Buffer.from('\x02\0\0\0hi\x01\0\0\0,\x03\0\0\0you');
  await assert.rejects(log.appendEncoded(records.subarray(0, -1)), { code: 'BAD_OPTION', outcome: 'not-executed' });
  await assert.rejects(log.appendEncoded(records, { at: 2 }), { code: 'INDEX_TAKEN' });
  const appends = [log.append(bytes('a')), log.appendEncoded(records), log.append(bytes('z'))];
  records.fill(0xff);
  assert.deepEqual(await Promise.all(appends), [1, 2, 5]);
  assert.deepEqual(
    await collect(log.read()),
    ['a', 'hi', ',', 'you', 'z'].map((word, at) => [at + 1, word]),
  );
});

test('an entry is copied before append returns', async (context) => {
  const { log } = await freshLog(context);
  const entry = Buffer.from('before');
  const appended = log.append(entry);
  entry.fill('x');
  await appended;
  assert.deepEqual(await collect(log.read()), [[1, 'before']]);
});

test('open refuses an empty or absent directory without `create`', async () => {
  const directory = temporaryDirectory();
  await assert.rejects(DurableLog.open({ directory }), { code: 'NOT_FORMATTED', outcome: 'not-executed' });
  await assert.rejects(DurableLog.open({ directory: join(directory, 'absent') }), { code: 'NOT_FORMATTED' });
});

test('open with `create` refuses a directory that holds other files, and leaves it unchanged', async () => {
  const directory = temporaryDirectory();
  writeFileSync(join(directory, 'letter.txt'), 'dear all');
  await assert.rejects(DurableLog.open({ directory, create: true }), { code: 'NOT_EMPTY' });
  assert.deepEqual(readdirSync(directory), ['letter.txt']);
});

test("open with `create` refuses a scribe's directory", async () => {
  const scribe = join(temporaryDirectory(), 'scribe');
  mkdirSync(scribe);
  await (await freshJournal(scribe)).journal.close();
  await assert.rejects(DurableLog.open({ directory: scribe, create: true }), { code: 'WRONG_IDENTITY' });
});

test('open with `create` refuses a log that is already open, which keeps working', async (context) => {
  const { log, directory: taken } = await freshLog(context);
  await assert.rejects(DurableLog.open({ directory: taken, create: true }), { code: 'LOCKED' });
  assert.equal(await log.append(bytes('still here')), 1);
});

test('the sublogs of one directory share group commits but keep their entries separate', async (context) => {
  const { log, directory } = await freshLog(context);
  const appends = [];
  for (let round = 1; round <= 3; round += 1)
    for (let sublog = 0; sublog < 500; sublog += 1)
      appends.push(log.sublog(sublog).append(bytes(`${sublog}/${round}`)));
  const indexes = await Promise.all(appends);
  assert.deepEqual(
    indexes,
    [1, 2, 3].flatMap((round) => new Array<number>(500).fill(round)),
  );
  assert.ok(log.stats().syncs < 10, `${log.stats().syncs} syncs for one turn of 500 logs`);
  await log.close();
  const again = await DurableLog.open({ directory });
  context.after(() => again.close());
  assert.equal(again.sublogs().length, 500);
  assert.deepEqual(
    (await collect(again.sublog(7).read())).map(([, word]) => word),
    ['7/1', '7/2', '7/3'],
  );
});

test('entries of every size up to the limit are read back unchanged', async (context) => {
  const { log } = await freshLog(context);
  const sizes = [0, 1, 255, 4096, 65_536, 300_000, 1 << 20];
  const appended = await Promise.all(sizes.map((size, at) => log.append(Buffer.alloc(size, at))));
  assert.deepEqual(
    appended,
    sizes.map((_, at) => at + 1),
  );
  let at = 0;
  for await (const entry of log.read()) {
    assert.deepEqual(Buffer.from(entry.bytes), Buffer.alloc(sizes[at] as number, at));
    at += 1;
  }
  assert.equal(at, sizes.length);
});

test('an entry or a batch above the size limit is refused as TOO_LARGE', async (context) => {
  const { log } = await freshLog(context);
  await assert.rejects(log.append(new Uint8Array((1 << 20) + 1)), { code: 'TOO_LARGE', outcome: 'not-executed' });
  const mebibyte = new Uint8Array(1 << 20);
  await assert.rejects(log.appendBatch([mebibyte, mebibyte, mebibyte, mebibyte]), { code: 'TOO_LARGE' });
});

test('an empty batch and an entry that is not bytes are refused as BAD_OPTION', async (context) => {
  const { log } = await freshLog(context);
  await assert.rejects(log.appendBatch([]), { code: 'BAD_OPTION' });
  await assert.rejects(log.append('text' as unknown as Uint8Array), { code: 'BAD_OPTION' });
});

test('a batch near the size limit is accepted after another append in the same tick', async (context) => {
  const { log } = await freshLog(context);
  const mebibyte = new Uint8Array(1 << 20);
  const open = log.append(mebibyte.subarray(1 << 19));
  const large = log.appendBatch([mebibyte, mebibyte, mebibyte, mebibyte.subarray(1 << 17)]);
  assert.deepEqual([await open, await large], [1, 2]);
});

test('read ends at the last entry that was durable when it began, or at its limit', async (context) => {
  const { log } = await freshLog(context);
  await log.appendBatch([bytes('1'), bytes('2')]);
  const still = log.read();
  assert.equal(text((await still.next()).value as LogEntry), '1');
  await log.append(bytes('3'));
  assert.deepEqual(await collect(still), [[2, '2']]);
  assert.deepEqual(await collect(log.read({ from: 2, limit: 1 })), [[2, '2']]);
});

test('follow yields entries as they become durable, until the log is closed', async (context) => {
  const { log } = await freshLog(context);
  await log.appendBatch(['1', '2', '3'].map(bytes));
  const live = log.follow({ from: 3 });
  assert.equal((await live.next()).value?.index, 3);
  const fourth = live.next();
  await log.append(bytes('4'));
  assert.equal(text((await fourth).value as LogEntry), '4');
  const end = live.next();
  await log.close();
  assert.deepEqual(await end, { done: true, value: undefined });
});

test('read refuses to start at index 0', async (context) => {
  const { log } = await freshLog(context);
  assert.throws(() => log.read({ from: 0 }), { code: 'BAD_OPTION' });
});

test('an abort signal', async (context) => {
  const { log } = await freshLog(context);
  await context.test('an append whose signal is already aborted is not executed', async () => {
    await assert.rejects(log.append(bytes('no'), { signal: AbortSignal.abort() }), {
      code: 'DEADLINE_BEFORE_SEND',
      outcome: 'not-executed',
    });
  });
  await context.test('an append that is aborted after the call has an unknown outcome', async () => {
    const controller = new AbortController();
    const appended = log.append(bytes('yes'), { signal: controller.signal });
    controller.abort();
    await assert.rejects(appended, { code: 'ABORTED', outcome: 'unknown' });
    assert.equal(await log.append(bytes('after')), 2, 'the aborted append still used an index');
  });
  await context.test('a waiting follower ends when its signal aborts', async () => {
    const reading = new AbortController();
    const live = log.follow({ from: 3, signal: reading.signal });
    const next = live.next();
    reading.abort();
    assert.deepEqual(await next, { done: true, value: undefined });
  });
});

test('truncatePrefix durably drops entries, and reading them fails with RANGE_GONE', async (context) => {
  const { log, directory } = await freshLog(context);
  await log.appendBatch(['1', '2', '3', '4'].map(bytes));
  await assert.rejects(log.truncatePrefix(5), { code: 'BEYOND_TAIL' });
  await assert.rejects(log.truncatePrefix(1.5), { code: 'BAD_OPTION' });
  await log.truncatePrefix(2);
  await log.truncatePrefix(1);
  assert.deepEqual([log.firstIndex, log.lastIndex], [3, 4]);
  await assert.rejects(collect(log.read({ from: 2 })), { code: 'RANGE_GONE' });
  assert.deepEqual(await collect(log.read()), [
    [3, '3'],
    [4, '4'],
  ]);
  await log.truncatePrefix(4);
  await log.close();
  const again = await DurableLog.open({ directory });
  context.after(() => again.close());
  assert.deepEqual([again.firstIndex, again.lastIndex], [5, 4]);
  assert.equal(await again.append(bytes('5')), 5);
});

test("S46: an idle log frees a truncated sublog's segments although each holds a live entry", async (context) => {
  const { log, directory } = await freshLog(context);
  const segments = (): number => readdirSync(directory).filter((name) => name.startsWith('segment-')).length;
  const entry = new Uint8Array(1 << 20);
  for (let quiet = 1; quiet <= 5; quiet += 1) {
    await log.sublog(quiet).append(bytes('order'));
    await Promise.all(Array.from({ length: 15 }, () => log.append(entry)));
  }
  assert.ok(segments() >= 5);
  await log.truncatePrefix(log.lastIndex);
  while (segments() > 3) await setTimeout(20);
  for (let quiet = 1; quiet <= 5; quiet += 1) assert.deepEqual(await collect(log.sublog(quiet).read()), [[1, 'order']]);
});

test('S51: only appends to sublogs beyond the limit of 65,536 are refused, also after a restart', async (context) => {
  const { log, directory } = await freshLog(context);
  const max = 65_536;
  // Sublog 0 counts towards the limit.
  const appended = await Promise.all(Array.from({ length: max }, (_, sublog) => log.sublog(sublog).append(bytes('a'))));
  assert.ok(appended.every((index) => index === 1));
  const tooMany = { code: 'TOO_MANY_LOGS', outcome: 'not-executed', retriable: false };
  const check = async (opened: DurableLog, next: number): Promise<void> => {
    const before = opened.sublog(1).append(bytes('before'));
    const refused = [opened.sublog(max).append(bytes('x')), opened.sublog(max + 1).appendBatch([bytes('x')])];
    const after = [opened.sublog(2).append(bytes('after')), opened.append(bytes('after'))];
    for (const each of refused) await assert.rejects(each, tooMany);
    assert.deepEqual(await Promise.all([before, ...after]), [next, next, next]);
  };
  await check(log, 2);
  await log.sublog(5).truncatePrefix(1);
  await log.close();
  const again = await DurableLog.open({ directory });
  context.after(() => again.close());
  await check(again, 3);
  assert.equal(await again.sublog(5).append(bytes('another use')), 2, 'an index is never given twice');
});

test('close finishes the pending appends and refuses later calls', async (context) => {
  const { log, directory } = await freshLog(context);
  const appended = log.append(bytes('last'));
  const closing = log.close();
  assert.equal(log.close(), closing);
  await assert.rejects(log.append(bytes('late')), { code: 'CLOSED', outcome: 'not-executed' });
  await closing;
  assert.equal(await appended, 1);
  await assert.rejects(log.truncatePrefix(1), { code: 'CLOSED' });
  const again = await DurableLog.open({ directory });
  assert.deepEqual(await collect(again.read()), [[1, 'last']]);
  await again[Symbol.asyncDispose]();
});

test('S46: every acknowledged entry is at its index after kill -9', async (context) => {
  const directory = join(temporaryDirectory(), 'log');
  const program = join(import.meta.dirname, 'log-writer.js');
  const writer = spawn(process.execPath, [program, directory], { stdio: ['ignore', 'pipe', 'inherit'] });
  const exit = once(writer, 'exit');
  const told = new Map<number, string>();
  for await (const line of createInterface({ input: writer.stdout })) {
    const [, index, entry] = /^(\d+) (.+)$/.exec(line) ?? [];
    // The last line may have been cut.
    if (entry === undefined || writer.killed) continue;
    told.set(Number(index), entry);
    if (told.size === 3000) writer.kill('SIGKILL');
  }
  await exit;
  const log = await DurableLog.open({ directory });
  context.after(() => log.close());
  assert.equal(told.size, 3000);
  const found = new Map(await collect(log.read()));
  for (const [index, entry] of told) assert.equal(found.get(index), entry);
  assert.equal(await log.append(bytes('next')), log.lastIndex);
});

test('the example queue delivers tasks in order and at least once across a restart', async () => {
  const directory = join(temporaryDirectory(), 'queue');
  const first = await DurableQueue.open(directory);
  await Promise.all(['one', 'two', 'three'].map((task) => first.put(task)));
  const done: string[] = [];
  const died = new Error('died in the middle of a task');
  const work = first.work(async (task) => {
    if (task === 'two') throw died;
    done.push(task);
  });
  await assert.rejects(work, died);
  await first.close();

  const second = await DurableQueue.open(directory);
  assert.equal(second.size, 2);
  const enough = new AbortController();
  const handle = async (task: string): Promise<void> => {
    done.push(task);
    if (task === 'four') enough.abort();
  };
  const rest = second.work(handle, enough.signal);
  await second.put('four');
  await rest;
  assert.equal(second.size, 0);
  assert.deepEqual(done, ['one', 'two', 'three', 'four']);
  await second.close();
});

test('the example queue, run as a program, processes the stored tasks once and exits', () => {
  const directory = join(temporaryDirectory(), 'queue');
  const program = fileURLToPath(new URL('../../examples/durable-queue.js', import.meta.url));
  const queue = (...args: string[]): string =>
    execFileSync(process.execPath, [program, directory, ...args], { encoding: 'utf8' });
  for (const task of ['feed the cat', 'let it out']) assert.equal(queue('put', ...task.split(' ')), '');
  assert.equal(queue('work'), 'feed the cat\nlet it out\n');
  assert.equal(queue('work'), '');
});

test('a detached buffer is refused, and the refused call leaves no entry behind', async (context) => {
  const { log } = await freshLog(context);
  const refused = [
    log.appendBatch([bytes('refused'), detached()]),
    log.append(detached()),
    log.append(bytes('refused'), { value: detached() }),
    log.setValue(detached()),
  ].map((call) => assert.rejects(call, { code: 'BAD_OPTION', outcome: 'not-executed' }));
  await Promise.all(refused);
  assert.equal(await log.append(bytes('stored')), 1);
  assert.deepEqual(await collect(log.read()), [[1, 'stored']]);
});

test('getters and iterators among the arguments of an append cannot make an index wrong', async (context) => {
  const { log } = await freshLog(context);
  const once = [bytes('a'), bytes('b')].values();
  const first = log.appendBatch(Object.assign([bytes('a'), bytes('b')], { [Symbol.iterator]: () => once }));
  const victim = new Uint8Array(4);
  const detaching = {
    get at(): number {
      if (victim.length > 0) detached(victim);
      return 3;
    },
  };
  const refused = assert.rejects(log.appendBatch([bytes('refused'), victim], detaching), { code: 'BAD_OPTION' });
  await refused;
  assert.deepEqual([await first, await log.append(bytes('c'))], [1, 3]);
  assert.equal((await collect(log.read())).join(' '), '1,a 2,b 3,c');
});

test('a snapshot is refused if a piece is detached before or while it is written', async (context) => {
  const { log } = await freshLog(context);
  await log.append(bytes('kept'));
  await assert.rejects(
    log.saveSnapshot(() => ({ index: 1, pieces: [detached()] })),
    { code: 'BAD_OPTION' },
  );
  const piece = new Uint8Array(2 ** 20 + 1);
  const subarray = (start: number, end: number): Uint8Array => {
    queueMicrotask(() => detached(piece)); // runs while the first part is being written
    return new Uint8Array(piece.buffer, start, end - start);
  };
  await assert.rejects(
    log.saveSnapshot(() => ({ index: 1, pieces: [Object.assign(piece, { subarray })], immutable: true })),
    { code: 'BAD_OPTION' },
  );
  assert.deepEqual(await collect(log.read()), [[1, 'kept']]);
});
