/**
 * Tests a journal against a hostile operating system, for real: files that are deleted or moved, limits on file size,
 * descriptors and inodes, and file systems that cannot make writes durable.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { DurableLog } from '../../src/journal.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { missing } from '../harness/missing.ts';
import { mount, mountMemory, undoAfter } from '../harness/mount.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { formattedDirectory, freshJournal, makeBatch, SEGMENT_BYTES, TestJournal } from './temporary.ts';

const MEBIBYTE = 1 << 20;
const HOLDER = join(import.meta.dirname, 'holder.js');

/** Appends until the journal fails, and returns the failure. Rejects if the journal still works after four segments. */
async function appendUntilFailure(opened: TestJournal): Promise<Error & { code?: string }> {
  const appending = (async () => {
    let index = opened.journal.sublog(0).tail.index;
    for (let bytes = 0; bytes < 4 * SEGMENT_BYTES; bytes += MEBIBYTE)
      await opened.durable(opened.journal.append(makeBatch({ firstIndex: ++index, entryBytes: MEBIBYTE })));
    throw new Error('it never failed');
  })();
  // An append may throw before onFailure is called.
  appending.catch(() => {});
  return Promise.race([opened.failure, appending]);
}

test('S56: an open journal fails and names the file after one of its segments is unlinked', async () => {
  const directory = temporaryDirectory();
  const opened = await freshJournal(directory);
  await opened.durable(opened.journal.append(makeBatch({ firstIndex: 1 })));
  const name = readdirSync(directory).find((entry) => entry.startsWith('segment-'))!;
  unlinkSync(join(directory, name));
  const failure = await appendUntilFailure(opened);
  assert.equal(failure.code, 'JOURNAL_FAILED');
  assert.ok(failure.message.includes(name), failure.message);
  await assert.rejects(opened.journal.close(), { code: 'JOURNAL_FAILED' });
});

test('S56: an open journal fails when its directory is renamed, and reopens at the new path', async () => {
  const folder = temporaryDirectory();
  const directory = join(folder, 'before');
  const opened = await freshJournal(directory);
  await opened.durable(opened.journal.append(makeBatch({ firstIndex: 1 })));
  renameSync(directory, join(folder, 'after'));
  const failure = await appendUntilFailure(opened);
  assert.equal(failure.code, 'JOURNAL_FAILED');
  const { index } = opened.journal.sublog(0).tail;
  await assert.rejects(opened.journal.close(), { code: 'JOURNAL_FAILED' });
  const again = await TestJournal.open(join(folder, 'after'));
  const kept = again.journal.sublog(0).tail.index;
  assert.ok(kept >= 1 && kept <= index);
  await again.journal.close();
});

test('S56: an open journal fails when its directory is replaced, and never writes to the replacement', async () => {
  const folder = temporaryDirectory();
  const directory = join(folder, 'journal');
  const opened = await freshJournal(directory);
  await opened.durable(opened.journal.append(makeBatch({ firstIndex: 1 })));
  renameSync(directory, join(folder, 'moved'));
  cpSync(join(folder, 'moved'), directory, { recursive: true });
  opened.journal.append(makeBatch({ firstIndex: 2 }));
  // The journal checks its directory after writes, so it fails without having to fill a segment.
  const alive = setInterval(() => {}, 60_000);
  const failure = await opened.failure;
  clearInterval(alive);
  assert.match(failure.message, /moved, removed or replaced/);
  await assert.rejects(opened.journal.close(), { code: 'JOURNAL_FAILED' });
  const tails = await Promise.all(
    [join(folder, 'moved'), directory].map(async (place) => {
      const { journal } = await TestJournal.open(place);
      const { index } = journal.sublog(0).tail;
      await journal.close();
      return index;
    }),
  );
  assert.deepEqual(tails, [2, 1]);
});

const segmentsIn = (directory: string): string[] =>
  readdirSync(directory)
    .filter((name) => name.startsWith('segment-'))
    .sort()
    .map((name) => join(directory, name));

/** Ways to take the files away from an open log that has one segment. */
const REMOVALS: Record<string, (directory: string) => void> = {
  // The journal's background thread may create a file while the directory is being emptied.
  'its directory was deleted': (directory) => rmSync(directory, { recursive: true, maxRetries: 10 }),
  'its directory was renamed': (directory) => renameSync(directory, `${directory}-moved`),
  'its directory was replaced': (directory) => {
    renameSync(directory, `${directory}-moved`);
    cpSync(`${directory}-moved`, directory, { recursive: true });
  },
  'its segment was deleted': (directory) => unlinkSync(segmentsIn(directory)[0]!),
  'its segment was replaced': (directory) => {
    cpSync(segmentsIn(directory)[0]!, `${directory}-copy`);
    renameSync(`${directory}-copy`, segmentsIn(directory)[0]!);
  },
};

/** Twice the time for which the journal relies on its last look at the directory. */
const REST_MILLIS = 20;

for (const [what, remove] of Object.entries(REMOVALS))
  test(`S56: the first append after a rest is not acknowledged if ${what}`, async () => {
    const directory = join(temporaryDirectory(), 'log');
    const log = await DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES });
    await log.append(Buffer.from('before'));
    remove(directory);
    await pause(REST_MILLIS);
    await assert.rejects(log.append(Buffer.from('after')), { code: 'JOURNAL_FAILED' });
    await log.close().catch(() => {});
  });

test('S56: the first append after a long rest is not acknowledged if an older segment was deleted', async () => {
  const directory = join(temporaryDirectory(), 'log');
  const log = await DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES });
  for (let bytes = 0; bytes <= SEGMENT_BYTES; bytes += MEBIBYTE) await log.append(Buffer.alloc(MEBIBYTE));
  // Rest until the check that follows a write is over.
  await pause(1200);
  unlinkSync(segmentsIn(directory)[0]!);
  await assert.rejects(log.append(Buffer.from('after')), { code: 'JOURNAL_FAILED' });
  await log.close().catch(() => {});
});

test('S18: the newest segment may be missing only if it was prepared ahead and never used', async () => {
  const directory = temporaryDirectory();
  const opened = await freshJournal(directory);
  let index = 0;
  const appendMebibytes = async (count: number): Promise<void> => {
    for (let more = 0; more < count; more += 1)
      await opened.durable(opened.journal.append(makeBatch({ firstIndex: ++index, entryBytes: MEBIBYTE })));
  };
  // Fills one segment, and enough of the second that a third is prepared ahead.
  await appendMebibytes(24);
  while (opened.journal.stats().segments < 3)
    await opened.durable(opened.journal.append(makeBatch({ firstIndex: ++index })));
  await opened.journal.close();
  const segments = readdirSync(directory)
    .filter((name) => name.startsWith('segment-'))
    .sort();
  assert.equal(segments.length, 3);
  unlinkSync(join(directory, segments[2] as string));
  const again = await TestJournal.open(directory);
  assert.equal(again.journal.sublog(0).tail.index, index);
  await again.journal.close();
  unlinkSync(join(directory, segments[1] as string));
  await assert.rejects(TestJournal.open(directory), (error: Error & { code?: string }) => {
    assert.equal(error.code, 'CORRUPT');
    assert.ok(error.message.includes(segments[1] as string), error.message);
    return true;
  });
});

test('S41: an open directory stays locked through a symlink and without its original LOCK file', async () => {
  const folder = temporaryDirectory();
  const directory = join(folder, 'journal');
  const link = join(folder, 'link');
  const opened = await freshJournal(directory);
  symlinkSync(directory, link);
  const refused = async (): Promise<void> => {
    for (const path of [directory, link]) await assert.rejects(TestJournal.open(path), { code: 'LOCKED' });
    const { status } = spawnSync(process.execPath, [HOLDER, directory, 'exit']);
    assert.notEqual(status, 0);
  };
  await refused();
  unlinkSync(join(directory, 'LOCK'));
  await refused();
  writeFileSync(join(folder, 'other'), '1');
  renameSync(join(folder, 'other'), join(directory, 'LOCK'));
  await refused();
  await opened.durable(opened.journal.append(makeBatch({ firstIndex: 1 })));
  await opened.journal.close();
  const { journal } = await TestJournal.open(link);
  assert.equal(journal.sublog(0).tail.index, 1);
  await journal.close();
});

/** Runs holder.ts in `append` mode under a shell limit such as `ulimit -f`. */
const limited = (directory: string, limit: string): { status: number | null; stderr: string } =>
  spawnSync('sh', ['-c', `${limit} && exec "$0" "$1" "$2" append`, process.execPath, HOLDER, directory], {
    encoding: 'utf8',
  });

test('S28: a file size limit (EFBIG) fails the writer and leaves the directory intact', async () => {
  const directory = await formattedDirectory();
  // The limit is half a segment, in blocks of 512 bytes, so the next segment cannot be created.
  const { status, stderr } = limited(directory, `ulimit -f ${SEGMENT_BYTES / 512 / 2}`);
  assert.notEqual(status, 0);
  assert.match(stderr, /File too large/);
  const { journal } = await TestJournal.open(directory);
  assert.equal(journal.report.tail, 'clean');
  await journal.close();
});

test('S28: opening without free descriptors (EMFILE) fails as RESOURCE_EXHAUSTED and leaks none', async () => {
  const directory = await formattedDirectory();
  const script = `
    const { openSync, readdirSync, closeSync } = await import('node:fs');
    const { Journal } = await import(process.argv[1]);
    const open = () => Journal.open({ directory: process.argv[2], onDurable() {}, onFailure() {} });
    await (await open()).close();
    gc();
    await new Promise(setImmediate);
    const held = [];
    const count = () => readdirSync('/proc/self/fd').length;
    const before = count();
    try { for (;;) held.push(openSync('/dev/null')); } catch {}
    const codes = new Set();
    for (let free = 0; free < 6; free++) {
      for (let round = 0; round < 20; round++) {
        try { await (await open()).close(); codes.add('opened'); } catch (error) { codes.add(error.code); }
      }
      closeSync(held.pop());
    }
    while (held.length > 0) closeSync(held.pop());
    await (await open()).close();
    // A closed journal releases its io_uring descriptor only when it is garbage collected.
    gc();
    await new Promise(setImmediate);
    console.log(JSON.stringify({ codes: [...codes], lost: count() - before }));`;
  const { stdout, stderr } = spawnSync(
    'sh',
    [
      '-c',
      'ulimit -n 64 && exec "$0" --expose-gc --input-type=module -e "$1" "$2" "$3"',
      process.execPath,
      script,
      join(import.meta.dirname, '..', '..', 'src', 'storage', 'journal.js'),
      directory,
    ],
    { encoding: 'utf8' },
  );
  assert.notEqual(stdout, '', stderr);
  const { codes, lost } = JSON.parse(stdout);
  assert.ok(lost <= 0, `${lost} descriptors lost`);
  assert.ok(codes.includes('RESOURCE_EXHAUSTED'), codes.join(', '));
  for (const code of codes) assert.match(code, /^(opened|RESOURCE_EXHAUSTED)$/);
});

test('S28: a log keeps working while its process has temporarily used up all descriptors', () => {
  const script = `
    const { openSync, closeSync } = await import('node:fs');
    const { DurableLog } = await import(process.argv[1]);
    const directory = process.argv[2];
    const log = await DurableLog.open({ directory, create: true, segmentBytes: ${SEGMENT_BYTES} });
    const held = [];
    const takeAll = () => { try { for (;;) held.push(openSync('/dev/null')); } catch {} };
    const entry = Buffer.alloc(1 << 20);
    // The reserved descriptors are enough for new segments and for reads.
    takeAll();
    for (let entries = 0; entries < 40; entries++) await log.append(entry);
    for await (const { index } of log.read()) if (index === 40) break;
    const during = log.stats().shortage;
    while (held.length > 0) closeSync(held.pop());
    // Opening another log waits until descriptors are free again.
    takeAll();
    setTimeout(() => { while (held.length > 0) closeSync(held.pop()); }, 150);
    const other = await DurableLog.open({ directory: directory + '-other', create: true, segmentBytes: ${SEGMENT_BYTES} });
    await other.append(entry);
    await Promise.all([log.close(), other.close()]);
    console.log(JSON.stringify({ during, last: log.lastIndex }));`;
  const args = ['--input-type=module', '-e', script, join(import.meta.dirname, '..', '..', 'src', 'journal.js')];
  const directory = join(temporaryDirectory(), 'log');
  const { stdout, stderr } = spawnSync(
    'sh',
    ['-c', 'ulimit -n 64 && exec "$0" "$@"', process.execPath, ...args, directory],
    { encoding: 'utf8' },
  );
  assert.notEqual(stdout, '', stderr);
  assert.deepEqual(JSON.parse(stdout), { during: null, last: 40 });
});

/** Uses up the disk's inodes with a folder of files, and returns the folder. Removing it frees the inodes again. */
function takeInodes(disk: LoopDisk): string {
  const folder = join(disk.path, 'ballast');
  mkdirSync(folder);
  assert.throws(
    () => {
      for (let count = 0; ; count += 1) writeFileSync(join(folder, String(count)), '');
    },
    { code: 'ENOSPC' },
  );
  return folder;
}

test('S57: the journal treats a disk without free inodes as full, and continues when inodes are freed', {
  skip: noLoopDisks(),
}, async (context: TestContext) => {
  const disk = LoopDisk.create(join(temporaryDirectory(), 'disk'), 160, '-N', '64');
  context.after(() => disk.remove());
  const directory = join(disk.path, 'journal');
  await (await freshJournal(directory)).journal.close();
  let spaceReturned: () => void = () => {};
  const again = new Promise<void>((resolve) => {
    spaceReturned = resolve;
  });
  const opened = await TestJournal.open(directory, { onSpace: (shortage) => shortage === null && spaceReturned() });
  await opened.durable(opened.journal.append(makeBatch({ firstIndex: 1, entryBytes: MEBIBYTE })));
  const ballast = takeInodes(disk);
  let index = 1;
  await assert.rejects(
    async () => {
      for (; index < 32; index += 1)
        await opened.durable(opened.journal.append(makeBatch({ firstIndex: index + 1, entryBytes: MEBIBYTE })));
    },
    { code: 'NO_SPACE', outcome: 'not-executed' },
  );
  rmSync(ballast, { recursive: true });
  // An idle journal does not keep the process alive.
  const alive = setInterval(() => {}, 60_000);
  await again;
  clearInterval(alive);
  await opened.durable(opened.journal.append(makeBatch({ firstIndex: index + 1, entryBytes: MEBIBYTE })));
  await opened.journal.close();
  const reopened = await TestJournal.open(directory);
  assert.equal(reopened.journal.sublog(0).tail.index, index + 1);
  await reopened.journal.close();
});

// The following tests mount real overlay, FUSE and tmpfs file systems. They are skipped where mounting is not allowed.

const create = { create: true, segmentBytes: SEGMENT_BYTES } as const;

/** An overlay whose upper directory is made in `under`; null if mounting is not allowed. */
function overlay(context: TestContext, under: string, ...options: string[]): string | null {
  const [lower, upper, work, merged] = ['lower', 'upper', 'work', 'merged'].map((name) => {
    const path = join(name === 'upper' || name === 'work' ? under : temporaryDirectory(), name);
    mkdirSync(path);
    return path;
  }) as [string, string, string, string];
  // The kernel requires backslashes, commas and colons in a mount option to be escaped.
  const escaped = (path: string): string => path.replace(/[\\,:]/g, '\\$&');
  const layers = [`lowerdir=${escaped(lower)}`, `upperdir=${escaped(upper)}`, `workdir=${escaped(work)}`];
  return mount(context, merged, '-t', 'overlay', '-o', [...options, ...layers].join(','), 'overlay') ? merged : null;
}

const refused = (reason: RegExp) => (error: Error & { code?: string }) => {
  assert.equal(error.code, 'NO_DIRECT_IO');
  assert.match(error.message, reason);
  return true;
};

test('S32: an overlay on tmpfs is refused as tmpfs unless allowBuffered is set', async (context) => {
  const memory = join(temporaryDirectory(), 'in memory, they say');
  mkdirSync(memory);
  if (!mountMemory(context, memory, 64 << 20)) return;
  const merged = overlay(context, memory);
  if (merged === null) return;
  const directory = join(merged, 'log');
  await assert.rejects(DurableLog.open({ directory, ...create }), refused(/tmpfs.*in memory, they say.*use a disk/));
  // A bind mount of the overlay is refused too.
  const again = temporaryDirectory();
  if (!mount(context, again, '--bind', merged)) return;
  await assert.rejects(DurableLog.open({ directory: join(again, 'log'), ...create }), refused(/tmpfs/));
  const log = await DurableLog.open({ directory, ...create, allowBuffered: true });
  assert.match(log.stats().durabilityWarning ?? '', /tmpfs/);
  assert.equal(log.stats().directIo, false);
  await log.close();
});

test('S32: a backup to tmpfs is made with a warning', async (context) => {
  const memory = temporaryDirectory();
  if (!mountMemory(context, memory, 64 << 20)) return;
  await using log = await DurableLog.open({ directory: temporaryDirectory(), ...create });
  const [[warning]] = await Promise.all([once(process, 'warning'), log.backup(memory)]);
  assert.match(warning.message, /may take the copy of a log, because tmpfs/);
});

test('S32: an overlay on a disk is refused only if it is mounted volatile', async (context) => {
  const careless = overlay(context, temporaryDirectory(), 'volatile');
  if (careless === null) return;
  await assert.rejects(DurableLog.open({ directory: join(careless, 'log'), ...create }), refused(/volatile/));
  // Mounts a normal overlay over the volatile one, so that the same path now leads to another mount.
  const careful = overlay(context, temporaryDirectory());
  if (careful === null || !mount(context, careless, '--bind', careful)) return;
  const log = await DurableLog.open({ directory: join(careless, 'log'), ...create });
  assert.equal(log.stats().durabilityWarning, null);
  assert.equal(log.stats().directIo, true);
  await log.close();
});

/** Returns how many cache flushes the block device under `path` has completed. */
function flushesOf(path: string): number {
  const { dev } = statSync(path);
  const fields = readFileSync(`/sys/dev/block/${dev >> 8}:${dev & 0xff}/stat`, 'utf8')
    .trim()
    .split(/\s+/);
  return Number(fields[15]);
}

test('S32 S39: a log on FUSE warns, and uses only fdatasync, so that a flush precedes every acknowledgement', {
  skip: noLoopDisks() || missing('fuse-overlayfs'),
}, async (context) => {
  const scratch = scratchDirectory();
  undoAfter(context, () => scratch.remove());
  const disk = LoopDisk.create(join(scratch.path, 'disk'), 64);
  undoAfter(context, () => disk.remove());
  const [lower, upper, work] = ['lower', 'upper', 'work'].map((name) => join(disk.path, name)) as [
    string,
    string,
    string,
  ];
  for (const path of [lower, upper, work]) mkdirSync(path);
  const merged = temporaryDirectory();
  execFileSync('fuse-overlayfs', ['-o', `lowerdir=${lower},upperdir=${upper},workdir=${work}`, merged], {
    stdio: 'pipe',
  });
  undoAfter(context, () => execFileSync('umount', ['--lazy', merged]));
  const directory = join(merged, 'log');
  const warned = once(process, 'warning');
  const log = await DurableLog.open({ directory, ...create });
  assert.equal(log.stats().writeMode, 'fdatasync');
  assert.match((await warned)[0].message, /a power cut may take acknowledged entries, because fuse.fuse-overlayfs/);
  const before = flushesOf(disk.path);
  for (let entry = 0; entry < 50; entry += 1) await log.append(Buffer.from(`entry ${entry}`));
  assert.ok(flushesOf(disk.path) - before >= 50, 'acknowledged without a flush');
  await log.close();
  for (const writeMode of ['io_uring', 'dsync'] as const) {
    await assert.rejects(DurableLog.open({ directory, writeMode }), {
      code: 'BAD_OPTION',
      message: /fuse; use fdatasync/,
    });
  }
});

// mergerfs 2.33.5 opens a file for direct I/O, and refuses only the read or the write.
test('S32: a file system that refuses direct writes late is found out before a log is made', {
  skip: noLoopDisks() || missing('mergerfs'),
}, async (context) => {
  const merged = temporaryDirectory();
  execFileSync('mergerfs', ['-o', 'minfreespace=1M', temporaryDirectory(), merged], { stdio: 'pipe' });
  undoAfter(context, () => execFileSync('umount', ['--lazy', merged]));
  const directory = join(merged, 'log');
  await assert.rejects(DurableLog.open({ directory, ...create }), refused(/buffered/));
  await using log = await DurableLog.open({ directory, ...create, allowBuffered: true });
  await log.append(Buffer.from('entry'));
  await using view = await DurableLog.openReadOnly({ directory });
  assert.deepEqual([log.stats().directIo, String(await view.get(1))], [false, 'entry']);
});

test('S39: a log gives a durability warning on a disk that is backed by memory or mounted without barriers', {
  skip: noLoopDisks(),
}, async (context) => {
  const memory = temporaryDirectory();
  if (!mountMemory(context, memory, 80 << 20)) return;
  const disk = LoopDisk.create(join(memory, 'disk'), 64);
  undoAfter(context, () => disk.remove());
  const directory = join(disk.path, 'log');
  const log = await DurableLog.open({ directory, ...create });
  assert.match(log.stats().durabilityWarning ?? '', /file in memory/);
  await log.close();
  execFileSync('mount', ['-o', 'remount,nobarrier', disk.path]);
  const again = await DurableLog.open({ directory });
  assert.match(again.stats().durabilityWarning ?? '', /barriers/);
  await again.close();
});
