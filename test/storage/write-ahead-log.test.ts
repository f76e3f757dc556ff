/**
 * Tests the features that make `DurableLog` a complete write-ahead log: reads by index, truncation, values, snapshots
 * and read-only views. The tests use the real addon on a real disk.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { ScriptoriumError } from '../../src/base/errors.ts';
import {
  type DamagedRange,
  DurableLog,
  inspectDirectory,
  isScriptoriumError,
  planRepair,
  repairDirectory,
} from '../../src/journal.ts';
import { Journal } from '../../src/storage/journal.ts';
import { LogReader } from '../../src/storage/log-reader.ts';
import type { LogSource } from '../../src/storage/log-source.ts';
import { Logs } from '../../src/storage/logs.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { ROOT } from '../harness/root.ts';
import { rotation } from '../harness/rotation.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { contentOf, LogScript } from './log-script.ts';
import { all, bytes, damage, FIRST_SEGMENT, joined, letters, MEBIBYTE, next, open, snapshotOf, text } from './logs.ts';
import { formattedDirectory, makeBatch, SEGMENT_BYTES, TestJournal } from './temporary.ts';

test('a new log', async (context) => {
  const directory = join(temporaryDirectory(), 'a', 'b', 'log');
  await (await open(directory, { segmentBytes: 48 * MEBIBYTE })).close();
  await using log = await DurableLog.open({ directory });
  await context.test('an empty log takes at most 1 MiB, in a directory whose parents were created for it', () => {
    const taken = ['.', ...readdirSync(directory)].reduce(
      (sum, name) => sum + statSync(join(directory, name)).blocks * 512,
      0,
    );
    assert.ok(taken <= MEBIBYTE, `${taken} bytes`);
  });
  await log.appendBatch(Array(3).fill(Buffer.alloc(MEBIBYTE)), { value: bytes('first') });
  await log.close();
  await using again = await DurableLog.open({ directory });
  for (let count = 0; count < 22; count += 1) await again.append(Buffer.alloc(MEBIBYTE));
  await again.close();
  await context.test('segments double in size as the log grows', () => {
    const sizes = readdirSync(directory)
      .filter((name) => name.startsWith('segment'))
      .map((name) => statSync(join(directory, name)).size / MEBIBYTE);
    assert.deepEqual(sizes.slice(-3), [8, 16, 32]);
  });
  await context.test('compaction does not mistake small segments for nearly empty ones', () => {
    assert.ok(again.stats().blockBytes < 23 * MEBIBYTE);
  });
  await context.test('open refuses a path that leads through a file', async () => {
    await assert.rejects(open(join(directory, 'IDENTITY', 'a', 'log')), { code: 'BAD_OPTION' });
  });
});

test('every kind of read agrees with an array after random concurrent appends, truncations and restarts', async () => {
  const directory = temporaryDirectory();
  const random = new Random(rotation.seed);
  const below = (bound: number): number => random.integer(0, bound);
  let first = 1;
  let made = 0;
  const entries: string[] = [];
  const check = async (log: LogReader): Promise<void> => {
    assert.deepEqual([log.firstIndex, log.lastIndex], [first, first + entries.length - 1]);
    assert.equal(await joined(log.read()), entries.join(''));
    assert.equal(await joined(log.read({ reverse: true })), entries.toReversed().join(''));
    const at = below(entries.length + 1);
    const some = await all(log.read({ reverse: true, from: first + at, limit: 3 }));
    const expected = entries
      .map((entry, offset) => [first + offset, entry])
      .slice(0, at + 1)
      .slice(-3)
      .reverse();
    assert.deepEqual(
      some.map((entry) => [entry.index, text(entry.bytes)]),
      expected,
    );
    assert.equal(text(await log.get(first + at)), entries[at] ?? null);
    assert.equal(await log.get(first - 1), null);
  };
  for (let run = 0; run < 4; run += 1) {
    await using opened = await open(directory, { windowBytes: (run % 2) * MEBIBYTE });
    const log = opened.sublog(3);
    for (let round = 0; round < 25; round += 1) {
      await check(log);
      const calls = Array.from({ length: 6 }, (): Promise<unknown> => {
        if (random.chance(0.1)) {
          first += entries.splice(0, below(log.lastIndex - first + 2)).length;
          return log.truncatePrefix(first - 1);
        }
        if (random.chance(0.3)) {
          entries.length = Math.max(0, entries.length - below(9));
          return log.truncateSuffix(first + entries.length);
        }
        const batch = Array.from({ length: 1 + below(5) }, () => `${made++},`.repeat(below(3) * 1000));
        return log.appendBatch(batch.map(bytes), { at: first + entries.push(...batch) - batch.length });
      });
      await Promise.all(calls);
    }
    await using view = await DurableLog.openReadOnly({ directory });
    await check(view.sublog(3));
  }
});

test('truncateSuffix fails readers that have passed the cut, and hides the cut entries from others', async () => {
  await using log = await open();
  await log.appendBatch(letters('abcde'));
  const early = log.follow();
  const late = log.follow({ from: 3 });
  const reading = log.read();
  const backwards = log.read({ reverse: true });
  assert.deepEqual(await Promise.all([early, late, reading, backwards].map(next)), ['a', 'c', 'a', 'e']);
  const gone = { code: 'RANGE_GONE', nextIndex: 3 };
  const waiting = assert.rejects(log.follow({ from: 6 }).next(), gone);
  const unstarted = log.read();
  const kept = log.get(2);
  const cut = log.get(3);
  await Promise.all([log.truncateSuffix(3), log.appendBatch(letters('XYZ')), waiting]);
  assert.deepEqual([await next(early), await next(early)], ['b', 'X']);
  assert.deepEqual(
    [await joined(reading), await joined(unstarted), text(await kept), await cut],
    ['b', 'abXYZ', 'b', null],
  );
  for (const reader of [late, backwards]) await assert.rejects(reader.next(), gone);
});

test('truncateSuffix and a reverse read refuse an index outside the log', async () => {
  await using log = await open();
  await log.appendBatch(letters('abcde'));
  await Promise.all([log.truncateSuffix(3), log.appendBatch(letters('XYZ'))]);
  await log.truncatePrefix(1);
  await assert.rejects(log.truncateSuffix(1), { code: 'RANGE_GONE' });
  await assert.rejects(log.truncateSuffix(7), { code: 'BEYOND_TAIL' });
  await assert.rejects(log.read({ reverse: true, from: 1 }).next(), { code: 'RANGE_GONE' });
  assert.equal(await joined(log.read()), 'bXYZ');
});

test('a follower whose read fails because of a truncation retries, and yields only durable entries', async () => {
  const state = { logStart: { index: 0, term: 0 }, tail: { index: 3, term: 1 } };
  const read = async (): Promise<Uint8Array> => {
    if (log.lastIndex < 3) return makeBatch({ firstIndex: 1, count: 3 });
    log.cut(2);
    throw new ScriptoriumError('RANGE_GONE', 'index 3 is gone');
  };
  const logs = new Logs({
    sublog: () => state,
    extent: () => ({ firstIndex: 1, lastIndex: 3, bytes: 164 }),
    read,
    isClosed: () => false,
    changed: () => Promise.reject(new Error('waits')),
  } as unknown as LogSource);
  const log = logs.stateOf(0);
  const entries = new LogReader(logs, 0).follow();
  assert.equal((await entries.next()).value?.index, 1);
  await assert.rejects(entries.next(), /waits/);
});

test('appendBatch resolves with its first index even if the caller empties the array', async () => {
  await using log = await open(undefined, { windowBytes: 0 });
  const entries = letters('abc');
  const first = log.appendBatch(entries);
  entries.length = 0;
  assert.equal(await first, 1);
});

test('followers that are reading from the disk end without an error when the log closes', async () => {
  await using log = await open(undefined, { windowBytes: 0 });
  await log.appendBatch(letters('abc'));
  await Promise.all([...Array.from({ length: 50 }, () => all(log.follow())), log.close()]);
});

test('the stored format of an embedded log', async (context) => {
  const golden = readFileSync(join(ROOT, 'test/golden/disk/snapshot-v1.hex'), 'utf8').trim();
  const directory = temporaryDirectory();
  await Journal.format({ directory, identity: { scribeId: 'durable-log' }, segmentBytes: SEGMENT_BYTES });
  await using log = await open(directory);
  await context.test('opening raises an older directory to format 3', () => {
    assert.equal(readFileSync(join(directory, 'IDENTITY')).readUInt32LE(8), 3);
  });
  await log.saveSnapshot(() => ({ index: 0, pieces: [bytes('two'), bytes('pieces')] }));
  await log.close();
  const { journal } = await TestJournal.open(directory);
  const value = Buffer.from(journal.sublog(2 ** 52).value!);
  await context.test('the description of a snapshot matches the golden file of version 1', () => {
    assert.equal(value.toString('hex'), golden);
  });
  await journal.close();
  await using acquired = await open(directory);
  await acquired.acquire();
  await acquired.close();
  const { journal: again } = await TestJournal.open(directory);
  const withFence = Buffer.from(again.sublog(2 ** 52).value!);
  await context.test('with a fence, it matches the golden file of version 2', () => {
    assert.equal(
      withFence.toString('hex'),
      readFileSync(join(ROOT, 'test/golden/disk/snapshot-v2.hex'), 'utf8').trim(),
    );
  });
  again.apply({ sublog: 2 ** 52, value: withFence.fill(3, 0, 1) });
  await again.close();
  await context.test('a snapshot whose description has a later version is refused', async () => {
    await using later = await open(directory);
    assert.throws(() => later.snapshot, { code: 'UNSUPPORTED_FORMAT' });
  });
});

test('inspection lists a log that has only a snapshot, also when its first segment is gone', async () => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  await log.sublog(5).saveSnapshot(() => ({ index: 0, pieces: [] }));
  await log.append(Buffer.alloc(MEBIBYTE));
  while (readdirSync(directory).includes(FIRST_SEGMENT)) await log.append(bytes('a'));
  await log.close();
  const { logs } = await inspectDirectory(directory);
  assert.deepEqual([logs[1]?.sublog, logs[1]?.snapshotBytes], [5, 0]);
});

test('the plan of a repair names the values, cuts and snapshots that it undoes', async () => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  await log.appendBatch(letters('abc'));
  await log.sublog(1).setValue(bytes('a vote'));
  await log.truncateSuffix(2);
  await log.sublog(2).saveSnapshot(() => ({ index: 0, pieces: [] }));
  await log.close();
  damage(directory, 'a vote');
  const { values, cuts, batches } = (await planRepair(directory)).cut!.loses;
  assert.deepEqual([values, cuts, batches.map((it) => [it.sublog, it.inSnapshot])], [[1], [0], [[2, true]]]);
});

test('a repeated truncatePrefix does not resolve before the first is durable', async () => {
  await using log = await open();
  await log.append(bytes('a'));
  const calls = ['first', 'second'].map((name) => log.truncatePrefix(1).then(() => name));
  assert.equal(await Promise.race(calls), 'first');
});

test('the value of a log', async (context) => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  const value = bytes('one');
  await context.test('a value and its append take effect together or are refused together', async () => {
    const before = log.append(bytes('a'));
    const refused = log.append(bytes('x'), { value: Buffer.alloc(1025) });
    await assert.rejects(refused, { code: 'TOO_LARGE', outcome: 'not-executed' });
    const after = log.appendEncoded(bytes('\x01\0\0\0b'), { value });
    value.fill(0);
    assert.equal(log.value, null);
    assert.deepEqual([await before, await after, text(log.value)], [1, 2, 'one']);
  });
  await context.test('a value is refused when the values of all sublogs would exceed their total limit', async () => {
    const many = await Promise.allSettled(
      Array.from({ length: 2048 }, (_, at) => log.sublog(at + 1).setValue(Buffer.alloc(1024, at))),
    );
    assert.deepEqual(
      many.flatMap((it) => (it.status === 'rejected' ? [it.reason.code] : [])),
      ['TOO_LARGE'],
    );
  });
  await log.sublog(1).setValue(bytes(''));
  await log.sublog(2048).setValue(Buffer.alloc(1024));
  await log.truncatePrefix(2);
  while (readdirSync(directory).includes(FIRST_SEGMENT)) await log.append(bytes('c'));
  await log.close();
  await using again = await open(directory);
  await context.test('values survive the release of their segment and a restart', () => {
    assert.deepEqual(
      [text(again.value), again.sublog(1).value, again.sublog(8).value],
      ['one', null, Buffer.alloc(1024, 7)],
    );
  });
  await context.test('the total limit still applies after a restart', async () => {
    await assert.rejects(
      again.setValue(Buffer.alloc(1024)).then(() => again.sublog(1).setValue(value)),
      { code: 'TOO_LARGE' },
    );
  });
});

test('a large snapshot is streamed during appends, and replaces the old one only when complete', async () => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  await log.appendBatch(letters('abc'));
  await log.saveSnapshot(() => ({ index: 1, pieces: [bytes('old'), bytes(''), bytes('one')] }));
  const old = log.snapshot;
  async function* pieces(): AsyncGenerator<Uint8Array> {
    const piece = Buffer.alloc(1.5 * MEBIBYTE);
    for (let count = 0; count < 12; count += 1) {
      assert.ok(
        count * piece.length - log.stats().blockBytes < 2 * MEBIBYTE,
        'pieces are taken as the disk takes them',
      );
      yield piece.fill(count);
    }
    await log.append(bytes('d'));
    assert.deepEqual([await snapshotOf(log), await joined(log.read())], ['old,,one', 'bcd']);
  }
  await log.saveSnapshot(() => ({ index: 2, pieces: pieces(), immutable: true }));
  await assert.rejects(all(old), { code: 'RANGE_GONE', message: /a newer snapshot/ });
  await log.close();
  await using again = await open(directory);
  assert.deepEqual([again.snapshot?.index, again.snapshot?.byteLength, again.sublogs()], [2, 18 * MEBIBYTE, [0]]);
  const expected = Array.from({ length: 12 }, (_, count) => Buffer.alloc(1.5 * MEBIBYTE, count));
  assert.ok(Buffer.concat(await all(again.snapshot)).equals(Buffer.concat(expected)));
  assert.equal(await joined(again.read()), 'cd');
});

test('snapshots that fail', async (context) => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  await log.appendBatch(letters('abc'));
  await log.saveSnapshot(() => ({ index: 1, pieces: [bytes('old')] }));
  async function* interrupted(by: () => Promise<unknown>): AsyncGenerator<Uint8Array> {
    yield Buffer.alloc(300_000);
    await by();
  }
  await context.test('saveSnapshot rejects with the error of its source', async () => {
    const pieces = interrupted(() => Promise.reject(new Error('mine')));
    await assert.rejects(
      log.saveSnapshot(() => ({ index: 2, pieces, immutable: true })),
      /mine/,
    );
  });
  await context.test('saveSnapshot fails when its last entry is replaced while it is written', async () => {
    const replace = () => Promise.all([log.truncateSuffix(3), log.append(bytes('X'))]);
    await assert.rejects(
      log.saveSnapshot(() => ({ index: 3, pieces: interrupted(replace), immutable: true })),
      { code: 'RANGE_GONE' },
    );
  });
  await context.test('saveSnapshot keeps a newer snapshot, and refuses an index beyond the log', async () => {
    const { index, byteLength } = log.snapshot!;
    await log.saveSnapshot(() => ({ index: 0, pieces: [] }));
    assert.deepEqual([log.snapshot?.index, log.snapshot?.byteLength], [index, byteLength]);
    await assert.rejects(
      log.saveSnapshot(() => ({ index: 4, pieces: [] })),
      { code: 'BEYOND_TAIL' },
    );
  });
  await context.test('saveSnapshot refuses a source that does not yield byte arrays', async () => {
    for (const wrong of [bytes(''), '', ['text']])
      await assert.rejects(
        log.saveSnapshot(() => ({ index: 2, pieces: wrong as never })),
        { code: 'BAD_OPTION' },
      );
  });
  await context.test('truncatePrefix refuses to leave a gap between the snapshot and the log', async () => {
    await assert.rejects(log.truncatePrefix(2), { code: 'BAD_OPTION' });
  });
  await context.test('saveSnapshot fails when the log is closed while it is written', async () => {
    const pieces = interrupted(() => log.close());
    await assert.rejects(
      log.saveSnapshot(() => ({ index: 2, pieces, immutable: true })),
      { code: 'CLOSED' },
    );
  });
  await context.test('reopening frees the space of unfinished snapshots', async () => {
    await (await open(directory)).close();
    const { journal } = await TestJournal.open(directory);
    await journal.close();
    assert.equal(journal.sublog(2 ** 52).batches, 1);
  });
  await using again = await open(directory);
  await context.test('the failures leave the old snapshot and the entries in place', async () => {
    assert.deepEqual([await snapshotOf(again), await joined(again.read())], ['old', 'bX']);
  });
  // A Raft follower installs a snapshot with skipAhead. It must keep its acknowledged entries until that is complete.
  const skipAhead = true;
  await context.test('a snapshot with skipAhead fails when an entry is appended while it is written', async () => {
    const pieces = interrupted(() => again.append(bytes('y')));
    await assert.rejects(
      again.saveSnapshot(() => ({ index: 4, pieces, immutable: true }), { skipAhead }),
      { code: 'BEYOND_TAIL' },
    );
    assert.equal(await joined(again.read()), 'bXy');
  });
  await context.test('a later snapshot with skipAhead moves the log to its index', async () => {
    await again.saveSnapshot(() => ({ index: 100, pieces: [bytes('new')] }), { skipAhead });
    assert.deepEqual([await snapshotOf(again), await again.append(bytes('z'))], ['new', 101]);
  });
});

test('a log that has reached the highest index refuses appends, and other logs still take them', async () => {
  await using log = await open();
  const highest = Number.MAX_SAFE_INTEGER - 1;
  await log.saveSnapshot(() => ({ index: highest - 1, pieces: [] }), { skipAhead: true });
  const refusal = { code: 'TOO_LARGE', outcome: 'not-executed' };
  await assert.rejects(log.appendBatch(letters('ab')), refusal);
  const [last, , , other] = await Promise.all([
    log.append(bytes('c')),
    assert.rejects(log.append(bytes('d')), refusal),
    assert.rejects(log.appendEncoded(bytes('\x01\0\0\0e')), { code: 'EARLIER_FAILED' }),
    log.sublog(1).append(bytes('f')),
  ]);
  assert.deepEqual([last, other, await joined(log.read())], [highest, 1, 'c']);
});

test('a damaged snapshot', async (context) => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  await log.sublog(7).appendBatch(letters('abc'));
  await log.sublog(7).saveSnapshot(() => ({ index: 1, pieces: [bytes('older')] }));
  await log.sublog(7).saveSnapshot(() => ({ index: 2, pieces: [bytes('the newer')] }));
  await log.close();
  const named = (ranges: readonly Partial<DamagedRange>[] = []) => ranges.map((it) => [it.sublog, it.inSnapshot]);
  const told: DamagedRange[] = [];
  await using damaged = await open(directory, { scrubBytesPerSecond: 0, onDamage: (range) => told.push(range) });
  await using view = await DurableLog.openReadOnly({ directory });
  damage(directory, 'the newer');
  await context.test("reading fails with an error that names the snapshot's log", async () => {
    for (const each of [damaged, view])
      await assert.rejects(all(each.sublog(7).snapshot), { code: 'CORRUPT', message: /snapshot of log 7/ });
  });
  await damaged.close();
  const found = await inspectDirectory(directory);
  await context.test('inspection still lists the size of the snapshot', () => {
    assert.deepEqual(
      found.logs.map((it) => [it.sublog, it.snapshotBytes]),
      [[7, 9]],
    );
  });
  damage(directory, 'he newer', -65); // the record's ordinal, which nothing can reconstruct
  const { cut } = await planRepair(directory);
  await context.test('onDamage, inspection and the repair plan attribute the damage to the snapshot', () => {
    for (const ranges of [told, found.damage, cut?.loses.batches]) assert.deepEqual(named(ranges), [[7, true]]);
  });
  await context.test('a repair that cuts off the snapshot brings back the previous one', async () => {
    await repairDirectory(directory, cut);
    await using again = await open(directory);
    assert.deepEqual([await snapshotOf(again.sublog(7)), await joined(again.sublog(7).read())], ['older', 'bc']);
  });
});

test("openReadOnly refuses an unformatted directory and a scribe's directory", async () => {
  const directory = temporaryDirectory();
  await assert.rejects(DurableLog.openReadOnly({ directory }), { code: 'NOT_FORMATTED' });
  await assert.rejects(DurableLog.openReadOnly({ directory: await formattedDirectory() }), { code: 'WRONG_IDENTITY' });
});

test('a read-only view', async (context) => {
  const directory = temporaryDirectory();
  await using first = await open(directory);
  await Promise.all([first.appendBatch(letters('abc')), first.close()]);
  const files = () => readdirSync(directory).map((name) => [name, readFileSync(join(directory, name))]);
  const before = files();
  await using view = await DurableLog.openReadOnly({ directory });
  await context.test('the view reads the log without changing any file', async () => {
    assert.deepEqual([await joined(view.read()), view.sublogs(), files()], ['abc', [0], before]);
  });
  await using log = await open(directory);
  await context.test('the view keeps its content while a writer changes the log', async () => {
    await Promise.all([log.truncateSuffix(2), log.append(Buffer.alloc(MEBIBYTE))]);
    assert.equal(await joined(view.read()), 'abc');
  });
  await context.test('a read fails with RANGE_GONE after the writer has released the segment', async () => {
    await log.truncatePrefix(2);
    while (readdirSync(directory).includes(FIRST_SEGMENT)) await log.append(bytes('d'));
    await assert.rejects(view.get(1), { code: 'RANGE_GONE' });
  });
  await context.test('a read fails with CLOSED after the view is closed', async () => {
    await view.close();
    await assert.rejects(view.get(1), { code: 'CLOSED' });
  });
});

test('a view beside a writing process shows a consistent state with all acknowledged changes', async (context) => {
  const directory = temporaryDirectory();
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
  for (let seen = 0; seen < 10 || acknowledged < 1200; ) {
    assert.equal(writer.exitCode, null);
    const oldest = acknowledged;
    await using view = await DurableLog.openReadOnly({ directory });
    const content = await contentOf(view.sublog(2)).catch((error: unknown) => error);
    if (isScriptoriumError(content) && content.code === 'RANGE_GONE') continue;
    // A snapshot or a new fence leaves the value of the step before it.
    const step = Number(text(view.sublog(2).value));
    assert.ok(
      [step, step + 1].some((steps) => steps >= oldest && script.contentAfter(steps) === content),
      `${oldest}: ${content}`,
    );
    seen += 1;
  }
  writer.kill('SIGKILL');
  await once(writer, 'exit');
});

test('examples/durable-map.ts recovers a million keys of 1,000 concurrent writers from snapshot and log', () => {
  const given = [join(import.meta.dirname, '../../examples/durable-map.js'), temporaryDirectory()];
  const first = spawnSync(process.execPath, given, { encoding: 'utf8' });
  assert.deepEqual([first.status, first.stderr], [0, '']);
  const printed = execFileSync(process.execPath, given, { encoding: 'utf8' });
  const [, fromSnapshot, fromLog] = /^(\d+) keys from the snapshot, (\d+) from the log\n/.exec(printed) ?? [];
  assert.ok(Number(fromSnapshot) >= 900_000, printed);
  assert.equal(Number(fromSnapshot) + Number(fromLog), 1_000_000);
  assert.ok(printed.endsWith('\n1000000 keys, the last is 249\n'), printed);
});
