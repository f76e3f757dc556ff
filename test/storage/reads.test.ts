/**
 * Tests what the reads of a `DurableLog` cost, and how a read-only log follows a writer. Costs are the bytes that the
 * process asks the kernel for, so they do not depend on the host's speed.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { DurableLog, isScriptoriumError } from '../../src/journal.ts';
import { Journal } from '../../src/storage/journal.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { contentOf, LogScript } from './log-script.ts';
import { all, bytes, damage, FIRST_SEGMENT, joined, letters, MEBIBYTE, next, open, snapshotOf, text } from './logs.ts';

const KIB = 1024;
/** Neither the cache of recent writes nor the scrubber takes part. */
const FROM_DISK = { windowBytes: 0, scrubBytesPerSecond: 0 };

const bytesRead = (): number => Number(/^rchar: (\d+)/m.exec(readFileSync('/proc/self/io', 'latin1'))![1]);

async function costOf(work: () => Promise<unknown>): Promise<number> {
  const before = bytesRead();
  await work();
  return bytesRead() - before;
}

const numbered = (index: number, length: number): Buffer => Buffer.alloc(length, `${index},`);

test('reads of a log that was appended in batches of 1 MiB', async (context) => {
  const COUNT = 8 * KIB;
  await using log = await open(undefined, FROM_DISK);
  for (let first = 1; first <= COUNT; first += KIB)
    await log.appendBatch(Array.from({ length: KIB }, (_, at) => numbered(first + at, KIB)));
  await context.test('one entry costs at most 32 KiB, by `get` and by `read` in either direction', async () => {
    assert.ok((await costOf(async () => assert.deepEqual(await log.get(2500), numbered(2500, KIB)))) <= 32 * KIB);
    for (const reverse of [false, true])
      assert.ok((await costOf(() => all(log.read({ from: 4500, limit: 1, reverse })))) <= 32 * KIB);
  });
  await context.test('neighbours share their reads, one after the other and all at once', async () => {
    const indexes = Array.from({ length: KIB }, (_, at) => at + 1);
    const inTurn = async (): Promise<void> => {
      for (const index of indexes) await log.get(index);
    };
    assert.ok((await costOf(inTurn)) < 1.5 * MEBIBYTE);
    assert.ok((await costOf(() => Promise.all(indexes.map((index) => log.get(index))))) < 1.5 * MEBIBYTE);
  });
  await context.test('of thousands of scattered reads, many but not all are in flight at once', async () => {
    const { read } = Journal.prototype;
    let inFlight = 0;
    let mostInFlight = 0;
    context.mock.method(Journal.prototype, 'read', function (this: Journal, ...args: Parameters<typeof read>) {
      mostInFlight = Math.max(mostInFlight, ++inFlight);
      return read.apply(this, args).finally(() => inFlight--);
    });
    const indexes = Array.from({ length: 4000 }, (_, at) => 1 + ((at * 104_729) % COUNT));
    const found = await Promise.all(indexes.map((index) => log.get(index)));
    assert.ok(found.every((entry, at) => entry?.equals(numbered(indexes[at]!, KIB))));
    assert.equal(mostInFlight, 256);
    context.mock.reset();
  });
  await context.test('entries that are kept stay as they are while the reader goes on', async () => {
    for (const reverse of [false, true]) {
      const entries = await all(log.read({ reverse }));
      assert.equal(entries.length, COUNT);
      assert.ok(
        entries.every(({ index, bytes }) => bytes.equals(numbered(index, KIB)) && bytes.buffer.byteLength <= 8 * KIB),
      );
    }
  });
});

test('reads of many logs that were appended in turns', async (context) => {
  const LOGS = 100;
  const ROUNDS = 60;
  const directory = temporaryDirectory();
  await using first = await open(directory, FROM_DISK);
  for (let round = 1; round <= ROUNDS; round++)
    await Promise.all(
      Array.from({ length: LOGS }, (_, number) => first.sublog(number).append(bytes(`${number}:${round}`.padEnd(100)))),
    );
  await first.sublog(3).saveSnapshot(() => ({ index: 10, pieces: [bytes('state')] }));
  const { blockBytes } = first.stats();
  await first.close();
  await context.test('`readAll` yields each log in order, and reads the disk once', async () => {
    await using log = await open(directory, FROM_DISK);
    await using view = await DurableLog.openReadOnly({ directory });
    for (const source of [log, view]) {
      const last = new Map([[3, 10]]);
      const cost = await costOf(async () => {
        for await (const { sublog, index, bytes } of source.readAll()) {
          assert.equal(index, (last.get(sublog) ?? 0) + 1);
          assert.equal(bytes.toString().trim(), `${sublog}:${index}`);
          last.set(sublog, index);
        }
      });
      assert.deepEqual([last.size, new Set(last.values())], [LOGS, new Set([ROUNDS])]);
      assert.ok(cost < 1.1 * blockBytes, `${cost} bytes`);
    }
  });
  await context.test(
    "one log costs at most two pages for each entry, and none of the others' bytes between",
    async () => {
      await using log = await open(directory, FROM_DISK);
      assert.ok((await costOf(() => all(log.sublog(50).read()))) <= ROUNDS * 8 * KIB);
    },
  );
  await context.test('the first pass of the scrubber reads the disk once, and counts what it reads', async () => {
    await using log = await open(directory, { scrubBytesPerSecond: 2 ** 30 });
    await until('the end of a pass', async () => log.stats().scrubPasses > 0 || undefined);
    const { scrubbedBytes } = log.stats();
    assert.ok(scrubbedBytes > 0.8 * blockBytes && scrubbedBytes < 1.1 * blockBytes, `${scrubbedBytes} bytes`);
  });
});

test('`readAll` never skips entries that were dropped or cut during the pass', async () => {
  await using log = await open(undefined, FROM_DISK);
  const fill = async (): Promise<void> => {
    await log.sublog(1).appendBatch(letters('ab'));
    for (let count = 0; count < 8; count++) await log.append(Buffer.alloc(MEBIBYTE));
    await log.sublog(2).appendBatch(letters('cd'));
  };
  await fill();
  const dropping = log.readAll();
  await dropping.next();
  await log.sublog(2).truncatePrefix(2);
  await assert.rejects(all(dropping), { code: 'RANGE_GONE', message: /entry 1 of log 2/ });
  const cutting = log.readAll();
  await cutting.next();
  await log.sublog(1).truncateSuffix(1);
  await assert.rejects(all(cutting), { code: 'RANGE_GONE', nextIndex: 1 });
});

test('a read-only log that follows a writer', async (context) => {
  const directory = temporaryDirectory();
  await using log = await open(directory, FROM_DISK);
  await log.appendBatch(letters('ab'));
  await using view = await DurableLog.openReadOnly({ directory });
  const entries = view.follow();
  await context.test('it yields the old entries, and then each new one', async () => {
    assert.deepEqual([await next(entries), await next(entries)], ['a', 'b']);
    const waiting = next(entries);
    await log.append(bytes('c'));
    assert.equal(await waiting, 'c');
  });
  await context.test('a refresh costs about what is new, however large the log is', async () => {
    for (let count = 0; count < 12; count++) await log.sublog(1).append(Buffer.alloc(MEBIBYTE));
    await view.refresh();
    await log.append(bytes('d'));
    assert.ok((await costOf(() => view.refresh())) < 256 * KIB);
    assert.deepEqual([view.lastIndex, view.sublog(1).lastIndex, view.sublogs()], [4, 12, [0, 1]]);
    assert.equal(await next(entries), 'd');
  });
  await context.test('it finds entries that compaction has moved', async () => {
    const late = view.follow();
    while (readdirSync(directory).includes(FIRST_SEGMENT)) {
      await log.sublog(1).truncatePrefix(await log.sublog(1).append(Buffer.alloc(MEBIBYTE)));
      await view.refresh();
    }
    assert.equal(await next(late), 'a');
    await late.return();
  });
  await context.test('a refresh shows new values and snapshots', async () => {
    await log.sublog(2).setValue(bytes('value'));
    const other = view.sublog(2);
    assert.equal(other.snapshot, null);
    await log.sublog(2).saveSnapshot(() => ({ index: 0, pieces: [bytes('state')] }));
    await view.refresh();
    assert.deepEqual([text(other.value), await snapshotOf(other)], ['value', 'state']);
  });
  await context.test('it fails if entries that it has passed are replaced between two looks', async () => {
    await Promise.all([log.truncateSuffix(3), log.appendBatch(letters('XYZ'))]);
    await assert.rejects(next(entries), { code: 'RANGE_GONE', nextIndex: 3 });
    assert.equal(await joined(view.read()), 'abXYZ');
  });
  await context.test('it ends without an error at an abort, and when the log is closed', async () => {
    const stop = new AbortController();
    const [aborted, closed] = [all(view.follow({ from: 6, signal: stop.signal })), all(view.follow({ from: 6 }))];
    stop.abort();
    assert.deepEqual(await aborted, []);
    await view.close();
    assert.deepEqual(await closed, []);
  });
});

test('a read-only log catches up after the writer has freed all that it knew', async () => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  await log.append(bytes('a'));
  await using view = await DurableLog.openReadOnly({ directory });
  await log.truncatePrefix(await log.append(Buffer.alloc(MEBIBYTE)));
  do await log.append(bytes('b'));
  while (readdirSync(directory).includes(FIRST_SEGMENT));
  const [, replaced] = await Promise.all([view.refresh(), view.get(1)]);
  assert.equal(replaced, null);
  assert.deepEqual([view.firstIndex, view.lastIndex, text(await view.get(3))], [3, log.lastIndex, 'b']);
});

test('a read-only log answers reads while it is refreshed without a pause', async () => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  await log.append(bytes('a'));
  await using view = await DurableLog.openReadOnly({ directory });
  let isRead = false;
  const refreshing = [1, 2].map(async () => {
    while (!isRead) await view.refresh();
  });
  assert.equal(text(await view.get(1)), 'a');
  isRead = true;
  await Promise.all(refreshing);
});

for (const [place, offset] of [
  ['an entry', 0],
  ["a record's header", -65],
] as const)
  test(`a follower does not wait for ever at a new block with damage in ${place}`, async () => {
    const directory = temporaryDirectory();
    await using log = await open(directory, FROM_DISK);
    await log.append(bytes('a'));
    await using view = await DurableLog.openReadOnly({ directory });
    for (const word of ['rotten', 'later']) await log.append(bytes(word));
    damage(directory, 'rotten', offset);
    await assert.rejects(next(view.follow({ from: 2 })), { code: 'CORRUPT' });
  });

test('a read-only log follows a writing process through its kill, and shows only states that it had', async (context) => {
  const directory = temporaryDirectory();
  await (await open(directory)).close();
  await using view = await DurableLog.openReadOnly({ directory });
  const writer = spawn(process.execPath, [join(import.meta.dirname, 'script-writer.js'), directory], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  context.after(() => writer.kill('SIGKILL'));
  let acknowledged = 0;
  await once(
    createInterface({ input: writer.stdout }).on('line', () => acknowledged++),
    'line',
  );
  const script = new LogScript();
  while (acknowledged < 1200) {
    assert.equal(writer.exitCode, null);
    const oldest = acknowledged;
    await view.refresh();
    const content = await contentOf(view.sublog(2)).catch((error: unknown) => error);
    if (isScriptoriumError(content) && content.code === 'RANGE_GONE') continue;
    // A snapshot or a new fence leaves the value of the step before it.
    const step = Number(text(view.sublog(2).value));
    assert.ok(
      [step, step + 1].some((steps) => steps >= oldest && script.contentAfter(steps) === content),
      `${oldest}: ${content}`,
    );
  }
  writer.kill('SIGKILL');
  await once(writer, 'exit');
  await using log = await open(directory);
  await log.sublog(2).append(bytes('after the kill'), { fence: await log.sublog(2).acquire() });
  await view.refresh();
  assert.equal(await contentOf(view.sublog(2)), await contentOf(log.sublog(2)));
});

test('closing a log frees its descriptors and threads, although the object is still referenced', async () => {
  const held = (): number[] => ['fd', 'task'].map((folder) => readdirSync(`/proc/self/${folder}`).length);
  const use = async (): Promise<DurableLog> => {
    await using log = await open(undefined, FROM_DISK);
    await log.appendBatch(Array.from({ length: 64 }, () => Buffer.alloc(16 * KIB)));
    await Promise.all(Array.from({ length: 64 }, (_, at) => log.get(at + 1)));
    return log;
  };
  const logs = [await use()];
  const [descriptors, threads] = held();
  for (let count = 0; count < 10; count++) logs.push(await use());
  assert.equal(held()[0], descriptors);
  // The kernel may keep a worker of io_uring for a while.
  await until('the threads to end', async () => held()[1]! <= threads! + 2 || undefined);
  assert.deepEqual([logs[0]!.lastIndex, logs[0]!.sublogs(), logs[0]!.sublog(9).lastIndex], [64, [0], 0]);
  assert.ok(logs[0]!.stats().blockBytes > MEBIBYTE);
});
