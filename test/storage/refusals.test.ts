/**
 * Tests on a real file system which directories a journal refuses to open or format, and how it handles damaged
 * batches.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  statfsSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { type DamagedRange, inspectDirectory, Journal, type JournalOptions } from '../../src/storage/journal.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { formattedDirectory, freshJournal, IDENTITY, makeBatch, SEGMENT_BYTES, TestJournal } from './temporary.ts';

const FIRST = 'segment-0000000000000001.log';
/** The offset of the first block, which follows the headers and the table with a checksum for each sector. */
const FIRST_BLOCK = 8192 + SEGMENT_BYTES / 128;
const TMPFS_MAGIC = 0x01021994;
const hasTmpfs = existsSync('/dev/shm') && statfsSync('/dev/shm').type === TMPFS_MAGIC;

test('S04 S05: opening refuses another cluster id, scribe id or storage uuid, and names both ids', async () => {
  const directory = await formattedDirectory();
  const other = 'ab'.repeat(16);
  for (const [key, value] of [
    ['clusterId', other],
    ['scribeId', 'scribe-2'],
    ['storageUuid', other],
  ] as const) {
    await assert.rejects(TestJournal.open(directory, { identity: { ...IDENTITY, [key]: value } }), (error: Error) => {
      assert.equal((error as Error & { code: string }).code, 'WRONG_IDENTITY');
      assert.ok(error.message.includes(value) && error.message.includes(IDENTITY[key]), error.message);
      return true;
    });
  }
});

test('opening refuses an absent or empty directory as NOT_FORMATTED', async () => {
  const directory = temporaryDirectory();
  await assert.rejects(TestJournal.open(join(directory, 'absent')), { code: 'NOT_FORMATTED' });
  await assert.rejects(TestJournal.open(directory), { code: 'NOT_FORMATTED' });
});

test('formatting refuses a directory that holds other files, and leaves it unchanged', async () => {
  const directory = temporaryDirectory();
  writeFileSync(join(directory, 'letter.txt'), 'dear all');
  await assert.rejects(Journal.format({ directory, identity: IDENTITY }), { code: 'NOT_EMPTY' });
  assert.deepEqual(readdirSync(directory), ['letter.txt']);
});

test('formatting refuses a directory that holds a journal', async () => {
  const directory = await formattedDirectory();
  await assert.rejects(Journal.format({ directory, identity: IDENTITY }), { code: 'NOT_EMPTY' });
});

test('a directory whose formatting was interrupted does not open, and can be formatted again', async () => {
  const directory = await formattedDirectory();
  renameSync(join(directory, 'IDENTITY'), join(directory, 'FORMATTING'));
  await assert.rejects(TestJournal.open(directory), { code: 'NOT_FORMATTED' });
  await (await freshJournal(directory)).journal.close();
});

test('S08 S09: opening and inspection report an unrecoverable bit flip with its file and offset', async () => {
  const directory = temporaryDirectory();
  const { journal } = await freshJournal(directory, { genesis: [makeBatch({ firstIndex: 1 })] });
  await journal.close();
  const path = join(directory, FIRST);
  const bytes = readFileSync(path);
  bytes[FIRST_BLOCK + 100] = (bytes[FIRST_BLOCK + 100] as number) ^ 4;
  writeFileSync(path, bytes);
  await assert.rejects(TestJournal.open(directory), (error: Error & { code?: string }) => {
    assert.equal(error.code, 'CORRUPT');
    assert.ok(error.message.startsWith(`${path} at offset ${FIRST_BLOCK}: block 1 was durable`), error.message);
    return true;
  });
  const found = await inspectDirectory(directory);
  assert.equal(found.verdict, 'refused');
  assert.equal(found.failure?.error.code, 'CORRUPT');
  assert.equal(found.failure?.offset, FIRST_BLOCK);
  assert.ok(readFileSync(path).equals(bytes));
});

test('S52: a link, a FIFO or a directory named like a segment is refused without blocking', async () => {
  const parent = temporaryDirectory();
  for (const kind of ['link', 'fifo', 'directory'] as const) {
    const directory = join(parent, kind);
    await (await freshJournal(directory)).journal.close();
    const path = join(directory, FIRST);
    renameSync(path, join(directory, 'aside'));
    if (kind === 'link') symlinkSync('aside', path);
    if (kind === 'fifo') execFileSync('mkfifo', [path]);
    if (kind === 'directory') mkdirSync(path);
    await assert.rejects(TestJournal.open(directory), { code: 'CORRUPT' });
  }
});

test('S32: a file system without direct I/O is refused by name, unless buffering is allowed', {
  skip: !hasTmpfs,
}, async () => {
  const directory = temporaryDirectory('/dev/shm');
  const format = { directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES };
  await assert.rejects(Journal.format(format), (error: Error & { code?: string }) => {
    assert.equal(error.code, 'NO_DIRECT_IO');
    assert.match(error.message, /tmpfs/);
    return true;
  });
  await Journal.format({ ...format, allowBuffered: true });
  await assert.rejects(TestJournal.open(directory), { code: 'NO_DIRECT_IO' });
  const { journal, ...rest } = await TestJournal.open(directory, { allowBuffered: true });
  assert.ok(rest);
  assert.equal(journal.stats().directIo, false);
  journal.append(makeBatch({ firstIndex: 1 }));
  await journal.close();
});

test('S28: refused calls of open and format leak no file descriptor', async () => {
  const directory = await formattedDirectory();
  const identity = { ...IDENTITY, scribeId: 'scribe-2' };
  const path = join(directory, FIRST);
  const bytes = readFileSync(path);
  bytes[FIRST_BLOCK + 100] = 1;
  writeFileSync(path, bytes);
  await assert.rejects(TestJournal.open(directory));
  const openFiles = (): number => readdirSync('/proc/self/fd').length;
  const before = openFiles();
  for (let round = 0; round < 50; round++) {
    await assert.rejects(TestJournal.open(directory, { identity }));
    await assert.rejects(TestJournal.open(join(directory, 'absent')));
    await assert.rejects(Journal.format({ directory, identity: IDENTITY }));
  }
  assert.ok(openFiles() <= before);
});

test('an invalid option is refused with an error that names the option', async () => {
  const directory = temporaryDirectory();
  const format = { directory, identity: IDENTITY };
  await assert.rejects(Journal.format({ ...format, segmentBytes: 1 << 20 }), {
    code: 'BAD_OPTION',
    message: /segmentBytes/,
  });
  await assert.rejects(Journal.format({ directory, identity: { ...IDENTITY, clusterId: 'xyz' } }), {
    code: 'BAD_OPTION',
    message: /clusterId/,
  });
  await assert.rejects(Journal.format({ directory, identity: { ...IDENTITY, scribeId: '' } }), { message: /scribeId/ });
  await assert.rejects(TestJournal.open(directory, { maxBlockBytes: 1 }), {
    code: 'BAD_OPTION',
    message: /maxBlockBytes/,
  });
  await assert.rejects(TestJournal.open(directory, { maxPendingBytes: 2 ** 53 }), { message: /maxPendingBytes/ });
});

// The following tests damage one batch on a real disk, and check that the journal finds, reports and repairs it.

const BATCHES = 20;

const batchAt = (firstIndex: number): Uint8Array => makeBatch({ firstIndex, entryBytes: 5000 });

/** Returns the offset of a batch within the first MiB of a segment file. */
function findBatch(file: string, batch: Uint8Array): number {
  const descriptor = openSync(file, 'r');
  const bytes = Buffer.alloc(1 << 20);
  readSync(descriptor, bytes, 0, bytes.length, 0);
  closeSync(descriptor);
  const at = bytes.indexOf(batch);
  assert.notEqual(at, -1);
  return at;
}

function overwrite(file: string, offset: number, bytes: Uint8Array): void {
  const descriptor = openSync(file, 'r+');
  writeSync(descriptor, bytes, 0, bytes.length, offset);
  closeSync(descriptor);
}

/** Returns a closed journal in which part of batch 7 is overwritten, and the offset of that batch. */
async function damagedDirectory(): Promise<{ directory: string; offset: number }> {
  const directory = await soundDirectory();
  const file = join(directory, 'segment-0000000000000001.log');
  const offset = findBatch(file, batchAt(7));
  overwrite(file, offset + 1000, new Uint8Array(300));
  return { directory, offset };
}

async function soundDirectory(): Promise<string> {
  const directory = temporaryDirectory();
  const opened = await freshJournal(directory);
  let writeSequence = 0;
  for (let index = 1; index <= BATCHES; index++) writeSequence = opened.journal.append(batchAt(index));
  await opened.durable(writeSequence);
  await opened.journal.close();
  return directory;
}

async function open(context: TestContext, directory: string, options: Partial<JournalOptions>): Promise<TestJournal> {
  const opened = await TestJournal.open(directory, options);
  context.after(() => opened.journal.close());
  return opened;
}

test('S08 S09 O08: opening and inspection both report a single damaged batch', async (context) => {
  const { directory, offset } = await damagedDirectory();
  const inspected = await inspectDirectory(directory);
  const { journal } = await open(context, directory, { scrubBytesPerSecond: 0 });
  const damage = [{ sublog: 0, from: 7, to: 7, segment: 'segment-0000000000000001.log', offset }];
  assert.deepEqual(journal.damage(), damage);
  assert.deepEqual(inspected.damage, damage);
  assert.equal(inspected.verdict, 'clean');
  assert.equal(journal.report.damagedBlocks, 1);
  assert.equal(journal.sublog(0).tail.index, BATCHES);
  const before = await journal.read(0, 1, 1 << 24);
  assert.deepEqual(Buffer.from(before), Buffer.concat([1, 2, 3, 4, 5, 6].map(batchAt)));
  await assert.rejects(journal.read(0, 7, 1), { code: 'CORRUPT' });
  assert.deepEqual(Buffer.from(await journal.read(0, 8, 1)), Buffer.from(batchAt(8)));
});

test('S09 S11: repair refuses any batch that differs from the damaged one', async (context) => {
  const { directory } = await damagedDirectory();
  const first = await open(context, directory, { scrubBytesPerSecond: 0 });
  const refused = { code: 'BAD_OPTION', outcome: 'not-executed' };
  assert.throws(() => first.journal.repair(batchAt(8)), refused);
  assert.throws(() => first.journal.repair(makeBatch({ firstIndex: 7, entryBytes: 5000, term: 2 })), refused);
  assert.throws(() => first.journal.repair(makeBatch({ firstIndex: 7, entryBytes: 5001 })), refused);
});

test('S09 S11: a repaired batch is readable, also after a restart', async (context) => {
  const { directory } = await damagedDirectory();
  const first = await TestJournal.open(directory, { scrubBytesPerSecond: 0 });
  await first.durable(first.journal.repair(batchAt(7)));
  assert.deepEqual(first.journal.damage(), []);
  assert.equal(first.journal.stats().repaired, 1);
  const all = Buffer.concat(Array.from({ length: BATCHES }, (_, at) => batchAt(at + 1)));
  assert.deepEqual(Buffer.from(await first.journal.read(0, 1, 1 << 24)), all);
  await first.journal.close();
  const second = await open(context, directory, { scrubBytesPerSecond: 0 });
  assert.deepEqual(second.journal.damage(), []);
  assert.deepEqual(Buffer.from(await second.journal.read(0, 1, 1 << 24)), all);
});

test('S53: the scrubber reports a batch that is damaged while the journal is open', async (context) => {
  const directory = await soundDirectory();
  const file = join(directory, 'segment-0000000000000001.log');
  const offset = findBatch(file, batchAt(BATCHES));
  // An idle journal does not keep the process alive.
  const alive = setInterval(() => {}, 1000);
  context.after(() => clearInterval(alive));
  const found = new Promise<DamagedRange>((resolve) => {
    // Slow enough that the last batch is not read before it is overwritten.
    void open(context, directory, { onDamage: resolve, scrubBytesPerSecond: 1 << 20 }).then(() =>
      overwrite(file, offset + 1000, new Uint8Array(300)),
    );
  });
  assert.deepEqual(await found, {
    sublog: 0,
    from: BATCHES,
    to: BATCHES,
    segment: 'segment-0000000000000001.log',
    offset,
  });
});
