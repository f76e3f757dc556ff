/** Tests when a `DurableLog` reports damage, the ways out of it, and backups. The tests use the real addon on a real disk. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import {
  DurableLog,
  type EntryRange,
  inspectDirectory,
  type LogEntry,
  planRepair,
  repairDirectory,
} from '../../src/journal.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { contentOf, LogScript } from './log-script.ts';
import { all, bytes, damage, FIRST_SEGMENT, joined, letters, MEBIBYTE, open, snapshotOf, text } from './logs.ts';

const QUIET = { scrubBytesPerSecond: 0, windowBytes: 0 };
const FIFTIES = { sublog: 0, from: 51, to: 60 };

const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, at) => from + at);
const indexesOf = async (entries: AsyncIterable<LogEntry>): Promise<number[]> =>
  (await all(entries)).map(({ index }) => index);

/**
 * Returns the directory of a closed log of 100 entries in ten writes, in which entry 55 is damaged.
 * @param isOld - Whether the entries are in a full segment, of which `open` reads only the footer.
 */
async function damagedLog(isOld = false, offset = 1): Promise<string> {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  for (let tens = 0; tens < 100; tens += 10)
    await Promise.all(range(tens + 1, tens + 10).map((index) => log.append(bytes(`<order ${index}>`))));
  if (isOld) await log.sublog(1).append(Buffer.alloc(MEBIBYTE));
  await log.close();
  await (await open(directory)).close(); // This writes the trailer, if the first process has not.
  damage(directory, offset < 0 ? '<order 51>' : '<order 55>', offset);
  return directory;
}

test('`open` rejects for damage in the newest segment, unless `onDamage` is told', async () => {
  const directory = await damagedLog();
  await assert.rejects(open(directory), { code: 'CORRUPT', message: /entries 51 to 60 of log 0.*scriptorium repair/ });
  const told: EntryRange[] = [];
  await using log = await open(directory, { onDamage: ({ sublog, from, to }) => told.push({ sublog, from, to }) });
  assert.deepEqual(told, [FIFTIES]);
  assert.equal(text(await log.get(61)), '<order 61>');
});

test('damage in an older segment is found by the background check, and causes a warning', async () => {
  const directory = await damagedLog(true);
  const warned = once(process, 'warning');
  await using log = await open(directory);
  await log.append(bytes('keeps the process alive'));
  const timer = setInterval(() => {}, 1000);
  assert.match((await warned.finally(() => clearInterval(timer)))[0].message, /entries 51 to 60 of log 0/);
});

test('a reader gets every entry before damage that it is the first to find, and cannot pass it', async () => {
  const directory = await damagedLog(true);
  await using view = await DurableLog.openReadOnly({ directory });
  for (const reverse of [false, true]) {
    await using log = await open(directory, { ...QUIET, onDamage: () => {} });
    for (const source of [log, view]) {
      const seen: number[] = [];
      const reading = async (): Promise<void> => {
        for await (const { index } of source.read({ reverse, onLost: () => {} })) seen.push(index);
      };
      await assert.rejects(reading(), { code: 'CORRUPT', message: /planRepair/ });
      assert.deepEqual(seen, reverse ? range(61, 100).reverse() : range(1, 50));
    }
  }
});

test('readers that run beside the one that finds the damage do not pass it either', async () => {
  const directory = temporaryDirectory();
  await using first = await open(directory);
  const entries = range(1, 3000).map((index) => bytes(`<${index}>`.padEnd(1000)));
  await first.appendBatch(entries);
  await first.sublog(1).saveSnapshot(() => ({ index: 0, pieces: entries.map((entry) => entry.subarray(1)) }));
  for (let count = 0; count < 4; count++) await first.sublog(2).append(Buffer.alloc(MEBIBYTE));
  await first.close();
  await (await open(directory)).close();
  for (const word of ['<1500>', '\x001500>']) damage(directory, word, 2);
  await using log = await open(directory, { ...QUIET, onDamage: () => {} });
  const readers = range(1, 16).flatMap(() => [log.read(), log.read({ reverse: true }), log.sublog(1).snapshot]);
  await Promise.all(readers.map((reader) => assert.rejects(all<unknown>(reader), { code: 'CORRUPT' })));
});

for (const [where, isOld, offset] of [
  ['an entry of the newest segment', false, 1],
  ['an entry of an older segment', true, 1],
  ["a batch's header in an older segment", true, -20],
] as const)
  test(`marking entries as lost, after damage to ${where}`, async (context) => {
    const directory = await damagedLog(isOld, offset);
    const { markLost, cut } = await planRepair(directory);
    assert.deepEqual([markLost, cut], [{ kind: 'markLost', loses: [FIFTIES] }, null]);
    const { setAside } = await repairDirectory(directory, markLost);
    await context.test('the copy has the log as it was, and the directory has no more damage', async () => {
      assert.deepEqual((await planRepair(setAside[0]!)).markLost, markLost);
      const { damage, lost } = await inspectDirectory(directory);
      assert.deepEqual([damage, lost.map(({ from, to }) => [from, to])], [[], [[51, 60]]]);
    });
    await using log = await open(directory, QUIET);
    await context.test('no reader passes the lost entries unless it asks to be told', async () => {
      for (const entries of [log.read(), log.read({ reverse: true }), log.follow(), log.readAll()])
        await assert.rejects(all(entries), { code: 'ENTRIES_LOST', message: /entries 51 to 60 of log 0/ });
      await assert.rejects(log.get(55), { code: 'ENTRIES_LOST' });
    });
    await context.test('`onLost` is told of exactly the lost entries that were asked for', async () => {
      const told: EntryRange[] = [];
      const onLost = (lost: EntryRange): number => told.push(lost);
      const kept = [...range(1, 50), ...range(61, 100)];
      assert.deepEqual(await indexesOf(log.read({ onLost })), kept);
      assert.deepEqual(await indexesOf(log.read({ onLost, reverse: true })), kept.toReversed());
      assert.deepEqual(
        (await all(log.readAll({ onLost }))).filter(({ sublog }) => sublog === 0).map(({ index }) => index),
        kept,
      );
      for (const reverse of [false, true])
        assert.deepEqual(await indexesOf(log.read({ onLost, reverse, from: 55, limit: 2 })), []);
      assert.deepEqual(told, [
        FIFTIES,
        FIFTIES,
        FIFTIES,
        { ...FIFTIES, from: 55, to: 56 },
        { ...FIFTIES, from: 54, to: 55 },
      ]);
    });
    await context.test('a reader of batches gets the entries before the lost ones first', async () => {
      for (const reverse of [false, true]) {
        const seen: (number | 'lost')[] = [];
        for await (const batch of log.readBatches({ reverse, onLost: () => seen.push('lost') }))
          seen.push(...batch.map(({ index }) => index));
        assert.deepEqual(reverse ? seen.reverse() : seen, [...range(1, 50), 'lost', ...range(61, 100)]);
      }
    });
    await context.test('the mark survives compaction and a backup', async () => {
      const segment = (await inspectDirectory(directory)).lost[0]!.segment!;
      const filler = log.sublog(1);
      while (readdirSync(directory).includes(segment))
        await filler.truncatePrefix(await filler.append(Buffer.alloc(MEBIBYTE)));
      const copy = temporaryDirectory();
      await log.backup(copy);
      await using restored = await open(copy);
      await assert.rejects(restored.get(51), { code: 'ENTRIES_LOST' });
    });
  });

test('truncating at the damage leaves a log without a gap, which takes appends', async () => {
  const directory = await damagedLog();
  const { truncate } = await planRepair(directory);
  assert.deepEqual(truncate?.loses, [{ sublog: 0, from: 51, to: 100 }]);
  const copyTo = join(temporaryDirectory(), 'else', 'where');
  assert.deepEqual((await repairDirectory(directory, truncate, { copyTo })).setAside, [copyTo]);
  await using log = await open(directory);
  assert.equal(await log.append(bytes('new')), 51);
  assert.deepEqual(await indexesOf(log.read()), range(1, 51));
  await using copy = await DurableLog.openReadOnly({ directory: copyTo });
  assert.equal(text(await copy.get(100)), '<order 100>');
});

test('truncating leaves no half of an atomic append, but marking loses only the damaged part', async () => {
  const directory = temporaryDirectory();
  await using log = await open(directory);
  const entries = range(4, 103).map((index) => bytes(`<${index}>`.padEnd(1000)));
  await Promise.all([log.appendBatch(letters('abc')), log.appendBatch(entries), log.close()]);
  damage(directory, '<70>');
  const { markLost, truncate } = await planRepair(directory);
  assert.deepEqual(
    [markLost?.loses, truncate?.loses],
    [[{ sublog: 0, from: 68, to: 83 }], [{ sublog: 0, from: 4, to: 103 }]],
  );
});

test('truncating finds the start of an append that was cut short, or has lost entries already', async (context) => {
  const entries = range(4, 103).map((index) => bytes(`<${index}>`.padEnd(1000)));
  const truncatedFrom = async (directory: string) => (await planRepair(directory)).truncate?.loses[0]?.from;
  await context.test('after truncateSuffix, the appends before it stay', async () => {
    await using log = await open();
    const directory = temporaryDirectory();
    await Promise.all([log.appendBatch(letters('abc')), log.appendBatch(entries), log.truncateSuffix(5)]);
    await log.append(bytes('rotten'));
    await log.backup(directory);
    damage(directory, 'rotten');
    assert.equal(await truncatedFrom(directory), 4);
  });
  await context.test('after markLost, the entries before the lost ones go too', async () => {
    const directory = temporaryDirectory();
    await using log = await open(directory);
    await Promise.all([log.appendBatch(letters('abc')), log.appendBatch(entries), log.close()]);
    damage(directory, '<60>');
    await repairDirectory(directory, (await planRepair(directory)).markLost);
    damage(directory, '<70>');
    assert.equal(await truncatedFrom(directory), 4);
  });
});

/** Unpacks a golden directory. Its log got the entries `<1>` to `<100>`, of 1,000 bytes each, in one atomic append. */
function goldenLog(name: string): string {
  const golden = join(ROOT, 'test/golden/disk', name);
  const directory = temporaryDirectory();
  for (const file of readdirSync(golden))
    writeFileSync(join(directory, basename(file, '.gz')), gunzipSync(readFileSync(join(golden, file))));
  return directory;
}

test('the golden log of version 0.3.0, which stored an append as one batch, is read and repaired', async () => {
  const directory = goldenLog('whole-append');
  await using log = await open(directory);
  assert.equal(text(await log.get(70))?.trim(), '<70>');
  assert.deepEqual(await indexesOf(log.read({ from: 30, reverse: true })), range(1, 30).reverse());
  await log.close();
  damage(directory, '<70>');
  assert.deepEqual((await planRepair(directory)).markLost?.loses, [{ sublog: 0, from: 1, to: 100 }]);
});

test('the golden log with a split append and a placeholder tells what was lost, and where the append began', async () => {
  const directory = goldenLog('split-append');
  await using log = await open(directory);
  const told: EntryRange[] = [];
  const entries = await all(log.read({ onLost: (lost) => told.push(lost) }));
  assert.deepEqual(
    [entries.map((entry) => text(entry.bytes)?.trim()), told],
    [[...range(1, 80), ...range(97, 100)].map((index) => `<${index}>`), [{ sublog: 0, from: 81, to: 96 }]],
  );
  await log.close();
  damage(directory, '<70>');
  assert.deepEqual((await planRepair(directory)).truncate?.loses, [{ sublog: 0, from: 1, to: 100 }]);
});

test('a repair that does not fit, or cannot keep its copy, gives nothing up', async () => {
  const directory = await damagedLog();
  const { markLost, truncate } = await planRepair(directory);
  await assert.rejects(repairDirectory(directory, null), { code: 'CORRUPT', message: /still damaged/ });
  const occupied = temporaryDirectory();
  writeFileSync(join(occupied, 'notes'), '');
  await assert.rejects(repairDirectory(directory, truncate, { copyTo: occupied }), { code: 'NOT_EMPTY' });
  await using log = await open(directory, { onDamage: () => {} });
  await assert.rejects(repairDirectory(directory, markLost), { code: 'LOCKED' });
  await Promise.all([log.append(bytes('newer than the plan')), log.close()]);
  await assert.rejects(repairDirectory(directory, truncate), { code: 'BAD_OPTION', message: /plan again/ });
  assert.deepEqual((await planRepair(directory)).truncate?.loses, [{ sublog: 0, from: 51, to: 101 }]);
});

test('the pieces of a damaged snapshot can be marked as lost, and the others read', async () => {
  const directory = temporaryDirectory();
  await using first = await open(directory);
  await first.saveSnapshot(() => ({
    index: 0,
    pieces: ['one', 'two', 'six'].map((word) => bytes(word.padEnd(10_000))),
  }));
  await first.close();
  damage(directory, 'two');
  const { markLost, truncate } = await planRepair(directory);
  const lost = { sublog: 0, inSnapshot: true, from: 2, to: 2 };
  assert.deepEqual([markLost?.loses, truncate], [[lost], null]);
  await repairDirectory(directory, markLost);
  await using log = await open(directory);
  await assert.rejects(snapshotOf(log), { code: 'ENTRIES_LOST' });
  const told: EntryRange[] = [];
  const pieces = await all(log.snapshot!.read({ onLost: (range) => told.push(range) }));
  assert.deepEqual([pieces.map((piece) => piece.toString().trim()), told], [['one', 'six'], [lost]]);
});

test('a damaged batch that compaction has moved is still found by an inspection', async () => {
  const directory = await damagedLog();
  await using log = await open(directory, { ...QUIET, onDamage: () => {} });
  const filler = log.sublog(1);
  while (readdirSync(directory).includes(FIRST_SEGMENT))
    await filler.truncatePrefix(await filler.append(Buffer.alloc(MEBIBYTE)));
  await log.close();
  assert.deepEqual((await planRepair(directory)).markLost?.loses, [FIFTIES]);
});

test('a backup during appends, truncations and snapshots shows one moment, with all that was acknowledged', async () => {
  await using log = await open();
  const script = new LogScript();
  let acknowledged = 0;
  let isDone = false;
  const writing = (async () => {
    while (!isDone) acknowledged = await script.step(log.sublog(2));
  })();
  try {
    for (let backups = 0; backups < 3 || acknowledged < 800; backups++) {
      const oldest = acknowledged;
      const directory = join(temporaryDirectory(), 'backup');
      await log.backup(directory);
      await using copy = await open(directory);
      const content = await contentOf(copy.sublog(2));
      // A snapshot or a new fence leaves the value of the step before it.
      const step = Number(text(copy.sublog(2).value));
      assert.ok(
        [step, step + 1].some(
          (steps) => steps >= oldest && steps <= acknowledged + 1 && script.contentAfter(steps) === content,
        ),
      );
      await copy.append(bytes('the copy is a log of its own'));
    }
  } finally {
    isDone = true;
    await writing;
  }
});

test('backups that fail', async (context) => {
  const directory = temporaryDirectory();
  await using log = await open(directory, { ...QUIET, onDamage: () => {} });
  await log.appendBatch(letters('abc'));
  await context.test('a backup overwrites neither its own log nor an older backup', async () => {
    const older = temporaryDirectory();
    await log.backup(older);
    for (const target of [directory, older]) await assert.rejects(log.backup(target), { code: 'NOT_EMPTY' });
    assert.equal(await joined(log.read()), 'abc');
  });
  await context.test('a backup refuses a path with a file or a broken link in it, and keeps the file', async () => {
    const file = join(temporaryDirectory(), 'file');
    const link = join(temporaryDirectory(), 'link');
    writeFileSync(file, 'mine');
    symlinkSync('nowhere', link);
    for (const obstacle of [file, link])
      for (const below of ['', 'backup', 'parent/backup'])
        await assert.rejects(log.backup(join(obstacle, below)), { code: 'BAD_OPTION', message: /is not a directory/ });
    assert.equal(readFileSync(file, 'utf8'), 'mine');
  });
  await context.test('an interrupted backup is not replaced by an empty log, but by a further backup', async () => {
    const target = temporaryDirectory();
    await log.backup(target);
    renameSync(join(target, 'IDENTITY'), join(target, 'COPYING')); // This undoes the last step of a backup.
    await assert.rejects(open(target), { code: 'NOT_EMPTY', message: /interrupted/ });
    await assert.rejects(DurableLog.openReadOnly({ directory: target }), { code: 'NOT_FORMATTED' });
    await log.backup(target);
    await using copy = await open(target);
    assert.equal(await joined(copy.read()), 'abc');
  });
  await context.test('a backup of a damaged log says so, and has the other entries', async () => {
    await log.append(bytes('rotten'));
    await log.append(bytes('later'));
    damage(directory, 'rotten');
    const target = temporaryDirectory();
    await assert.rejects(log.backup(target), { code: 'CORRUPT', message: /but not entry 4 of log 0/ });
    await using copy = await DurableLog.openReadOnly({ directory: target });
    assert.equal(text(await copy.get(5)), 'later');
  });
  await context.test('closing the log abandons a backup, which leaves no log', async () => {
    const target = temporaryDirectory();
    await Promise.all([assert.rejects(log.backup(target), { code: 'CLOSED' }), log.close()]);
    await assert.rejects(DurableLog.open({ directory: target }), { code: 'NOT_FORMATTED' });
  });
});
