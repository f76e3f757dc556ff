/** Tests the journal's write path on the real disk: each write mode, lingering, the read cache and batched appends. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { Journal, type JournalOptions } from '../../src/storage/journal.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { freshJournal, IDENTITY, makeBatch, SEGMENT_BYTES, TestJournal } from './temporary.ts';

const MODES = ['io_uring', 'dsync', 'fdatasync'] as const;
/** Enough small batches for several blocks in flight, and long ones between them. */
const BATCHES = Array.from({ length: 400 }, (_, at) =>
  makeBatch({ firstIndex: at + 1, entryBytes: at % 25 === 0 ? 200_000 : 100 }),
);

async function formatted(): Promise<string> {
  const directory = temporaryDirectory();
  await Journal.format({ directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES });
  return directory;
}

/** Opens a new journal in this mode. Returns null if io_uring is unavailable, as it often is in containers. */
async function openIn(writeMode: (typeof MODES)[number], options: Partial<JournalOptions> = {}) {
  const directory = await formatted();
  try {
    return { directory, opened: await TestJournal.open(directory, { writeMode, ...options }) };
  } catch (error) {
    if (isScriptoriumError(error) && error.code === 'BAD_OPTION' && writeMode === 'io_uring') return null;
    throw error;
  }
}

for (const writeMode of MODES) {
  test(`S30 S37: acknowledged batches survive a restart in write mode ${writeMode}`, async (context) => {
    const made = await openIn(writeMode);
    if (made === null) return context.skip('not available on this machine');
    const { directory, opened } = made;
    assert.equal(opened.journal.stats().writeMode, writeMode);
    assert.equal(opened.journal.stats().blocksInFlight, writeMode === 'io_uring' ? 4 : 1);
    // Each tick makes its own block, so that several blocks are in flight.
    for (const batch of BATCHES) {
      opened.journal.append(batch);
      await new Promise(setImmediate);
    }
    await opened.durable(opened.journal.append(makeBatch({ firstIndex: BATCHES.length + 1 })));
    assert.deepEqual(
      Buffer.from(await opened.journal.read(0, 1, 1 << 24)).subarray(0, 200_060),
      Buffer.from(BATCHES[0] as Uint8Array),
    );
    await opened.journal.close();
    const again = await TestJournal.open(directory);
    context.after(() => again.journal.close());
    const bytes = Buffer.from(await again.journal.read(0, 1, 1 << 26));
    assert.deepEqual(bytes.subarray(0, bytes.length - 92), Buffer.concat(BATCHES));
  });
}

test('the journal chooses a write mode when none is given', async (context) => {
  const directory = await formatted();
  const { journal } = await TestJournal.open(directory);
  context.after(() => journal.close());
  assert.ok(MODES.includes(journal.stats().writeMode));
});

test('opening refuses an unknown write mode and write options out of range', async () => {
  const other = await formatted();
  for (const wrong of [{ writeMode: 'fsync' }, { blocksInFlight: 0 }, { blocksInFlight: 65 }, { lingerMicros: 1e7 }]) {
    await assert.rejects(TestJournal.open(other, wrong as object), { code: 'BAD_OPTION' });
  }
});

test('a lingering block collects the appends of several ticks before it is written', async () => {
  for (const writeMode of MODES) {
    // Eleven turns of the event loop must fit in, also on a busy machine.
    const made = await openIn(writeMode, { lingerMicros: 500_000, lingerBytes: 5000 });
    if (made === null) continue;
    const { journal } = made.opened;
    const before = journal.stats().blocks;
    for (let index = 1; index <= 10; index++) {
      journal.append(makeBatch({ firstIndex: index }));
      await new Promise(setImmediate);
    }
    await made.opened.durable(journal.append(makeBatch({ firstIndex: 11 })));
    assert.equal(journal.stats().blocks, before + 1, `${writeMode}: eleven ticks, one block`);
    await made.opened.durable(journal.append(makeBatch({ firstIndex: 12, entryBytes: 6000 })));
    await journal.close();
  }
});

test('reads return the appended bytes for both recent batches in memory and older ones on disk', async (context) => {
  const opened = await TestJournal.open(await formatted(), { windowBytes: 300_000 });
  const { journal } = opened;
  context.after(() => journal.close());
  for (const batch of BATCHES) await opened.durable(journal.append(batch));
  for (const at of [0, 1, 200, 398, 399]) {
    assert.deepEqual(Buffer.from(await journal.read(0, at + 1, 1)), Buffer.from(BATCHES[at] as Uint8Array));
  }
});

test('finishAndAppend checksums and appends the batches of several sublogs, all or none', async (context) => {
  const opened = await freshJournal(temporaryDirectory());
  const { journal } = opened;
  context.after(() => journal.close());
  const whole = [1, 2, 3].map((sublog) => makeBatch({ sublog, firstIndex: 1, count: sublog }));
  const unsealed = Buffer.concat(whole);
  let offset = 0;
  for (const batch of whole) {
    unsealed.fill(0xee, offset + 48, offset + 56);
    offset += batch.length;
  }
  const staged = new Uint8Array(offset + 1000);
  staged.set(unsealed);
  await opened.durable(journal.finishAndAppend(staged, offset));
  for (const [at, batch] of whole.entries()) {
    assert.deepEqual(Buffer.from(await journal.read(at + 1, 1, 1)), Buffer.from(batch));
  }
  assert.throws(() => journal.finishAndAppend(staged, offset), { code: 'BAD_OPTION' }, 'they are there already');
  assert.throws(() => journal.finishAndAppend(staged, 0), { code: 'BAD_BATCH' });
  assert.throws(() => journal.finishAndAppend(staged, offset + 1), { code: 'BAD_BATCH' });
  assert.throws(() => journal.finishAndAppend(staged, staged.length + 1), { code: 'BAD_OPTION' });
  staged[4] = 9;
  assert.throws(() => journal.finishAndAppend(staged, offset), { code: 'BAD_BATCH' });
});
