/**
 * Tests that the addon is memory-safe and loses no durable data when its caller misbehaves: buffers are detached,
 * threads and processes end abruptly, and journals are closed while in use.
 */

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { Worker } from 'node:worker_threads';
import { collectGarbage } from '../../src/node/machine/memory/collect-garbage.ts';
import { inspectDirectory, Journal } from '../../src/storage/journal.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import type { Interruption } from './interrupted-thread.ts';
import { formattedDirectory, freshJournal, IDENTITY, makeBatch, SEGMENT_BYTES, TestJournal } from './temporary.ts';

test('S54: a batch is stored intact when its buffer is overwritten, detached or collected', async () => {
  const directory = temporaryDirectory();
  const { journal } = await freshJournal(directory);
  const expected: Buffer[] = [];
  for (let index = 1; index <= 300; index++) {
    const batch = makeBatch({ firstIndex: index, entryBytes: 17 * index });
    expected.push(Buffer.from(batch));
    journal.append(batch);
    if (index % 3 === 0) batch.fill(0xee);
    if (index % 3 === 1) structuredClone(batch.buffer, { transfer: [batch.buffer as ArrayBuffer] });
    if (index % 50 === 0) collectGarbage();
  }
  collectGarbage();
  await journal.close();
  const again = await TestJournal.open(directory);
  assert.ok(Buffer.concat(expected).equals(await again.journal.read(0, 1, 1 << 24)));
  await again.journal.close();
});

test('S54: append refuses a detached buffer, an empty buffer and a value that is not a buffer', async (context) => {
  const { journal } = await freshJournal(temporaryDirectory());
  context.after(() => journal.close());
  const batch = makeBatch({ firstIndex: 1 });
  structuredClone(batch.buffer, { transfer: [batch.buffer as ArrayBuffer] });
  for (const given of [batch, new Uint8Array(0)]) assert.throws(() => journal.append(given), { code: 'BAD_BATCH' });
  for (const given of [null, undefined, 'bytes', {}, [1, 2, 3], new DataView(new ArrayBuffer(60))])
    assert.throws(() => journal.append(given as Uint8Array));
  assert.equal(journal.sublog(0).tail.index, 0);
});

test('S54: reads in flight stay memory-safe when their results are garbage collected', async () => {
  const directory = temporaryDirectory();
  const opened = await freshJournal(directory);
  let writeSequence = 0;
  for (let index = 1; index <= 50; index++)
    writeSequence = opened.journal.append(makeBatch({ firstIndex: index, entryBytes: 20_000 }));
  await opened.durable(writeSequence);
  for (let round = 0; round < 20; round++) {
    for (let index = 1; index <= 50; index++) void opened.journal.read(0, index, 1);
    collectGarbage();
  }
  const last = await opened.journal.read(0, 50, 1);
  assert.ok(Buffer.from(makeBatch({ firstIndex: 50, entryBytes: 20_000 })).equals(last));
  await opened.journal.close();
});

test('S55: durable batches survive a thread that exits, throws or returns in the middle of writing', async () => {
  const ends = ['exit', 'throw', 'leave'] as const;
  const directories = ends.map(() => temporaryDirectory());
  for (const directory of directories) await (await freshJournal(directory)).journal.close();
  for (let round = 0; round < 3; round++) {
    const durable = await Promise.all(
      ends.map(async (end, at) => {
        const worker = new Worker(new URL('./hostile-thread.js', import.meta.url), {
          workerData: { directory: directories[at], end },
        });
        let index = 0;
        worker.on('message', (told: number) => {
          index = told;
        });
        const failed = end === 'throw' ? once(worker, 'error') : Promise.resolve();
        // Not events.once: an error event would reject it.
        await new Promise((resolve) => worker.once('exit', resolve));
        await failed;
        return index;
      }),
    );
    for (const [at, directory] of directories.entries()) {
      const { journal } = await TestJournal.open(directory);
      const index = durable[at] as number;
      assert.ok(index > 0 && journal.sublog(0).tail.index >= index, `${ends[at]}: ${index}`);
      assert.deepEqual(
        Buffer.from(await journal.read(0, index, 1)),
        Buffer.from(makeBatch({ firstIndex: index, entryBytes: 3000 })),
      );
      await journal.close();
    }
  }
});

test('S55: a thread can be terminated while it formats, opens and inspects journals', async () => {
  const directory = await formattedDirectory();
  for (let round = 0; round < 5; round++) {
    const worker = new Worker(new URL('./starting-thread.js', import.meta.url), {
      workerData: { directory, fresh: temporaryDirectory() },
    });
    await once(worker, 'message');
    await worker.terminate();
  }
  const { journal } = await TestJournal.open(directory);
  await journal.close();
});

async function terminateDuring(interruption: Interruption): Promise<void> {
  const worker = new Worker(new URL('./interrupted-thread.js', import.meta.url), { workerData: interruption });
  await once(worker, 'message');
  await worker.terminate();
}

test('S55: a thread that is terminated while the addon reads a change stores no part of that change', async () => {
  const directory = await formattedDirectory();
  await terminateDuring({ call: 'apply', field: 'value', directory });
  const { journal } = await TestJournal.open(directory, { isExtended: true });
  const { tail } = journal.sublog(0);
  await journal.close();
  assert.equal(tail.index, 0);
});

for (const field of ['hardState', 'genesis', 'startsSmall'])
  test(`S55: a thread that is terminated while the addon reads the option ${field} formats nothing`, async () => {
    const directory = temporaryDirectory();
    await terminateDuring({ call: 'format', field, directory });
    assert.deepEqual(readdirSync(directory), []);
  });

test('S55: concurrent calls of close keep all appended batches, and later writes throw CLOSED', async () => {
  const directory = temporaryDirectory();
  const opened = await freshJournal(directory);
  for (let index = 1; index <= 200; index++) opened.journal.append(makeBatch({ firstIndex: index }));
  await Promise.all([opened.journal.close(), opened.journal.close(), opened.journal[Symbol.asyncDispose]()]);
  await opened.journal.close();
  for (const call of [
    () => opened.journal.append(makeBatch({ firstIndex: 201 })),
    () => opened.journal.saveHardState(0, { term: 3, votedFor: null }),
    () => opened.journal.truncateSuffix(0, 5),
    () => opened.journal.truncatePrefix(0, 5, 1),
    () => opened.journal.saveCommitHint(0, { index: 1, term: 1 }),
  ])
    assert.throws(call, { code: 'CLOSED' });
  const again = await TestJournal.open(directory);
  assert.equal(again.journal.sublog(0).tail.index, 200);
  await again.journal.close();
});

test('S41 S55: a second open in the same process is refused and does not harm the open journal', async () => {
  const directory = temporaryDirectory();
  const first = await freshJournal(directory);
  const attempts = await Promise.allSettled(Array.from({ length: 8 }, () => TestJournal.open(directory)));
  for (const attempt of attempts) {
    assert.equal(attempt.status, 'rejected');
    assert.equal((attempt.reason as { code?: string }).code, 'LOCKED');
  }
  await assert.rejects(Journal.format({ directory, identity: IDENTITY, segmentBytes: SEGMENT_BYTES }));
  await first.durable(first.journal.append(makeBatch({ firstIndex: 1 })));
  await first.journal.close();
  assert.equal((await inspectDirectory(directory)).verdict, 'clean');
});

// The following tests end a journal's process or thread, or reuse its memory, while writes are in flight.

function startHolder(directory: string, mode: string): { child: ChildProcess; lines: AsyncIterator<string> } {
  const child = spawn(process.execPath, [join(import.meta.dirname, 'holder.js'), directory, mode], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  return { child, lines: createInterface(child.stdout)[Symbol.asyncIterator]() };
}

test("S41 S42: opening is refused with the pid of the lock's owner until that process is killed", async () => {
  const directory = await formattedDirectory();
  const { child, lines } = startHolder(directory, 'hold');
  assert.equal((await lines.next()).value, 'open');
  await assert.rejects(TestJournal.open(directory), (error: Error & { code?: string }) => {
    assert.equal(error.code, 'LOCKED');
    assert.ok(error.message.endsWith(`process ${child.pid}`), error.message);
    return true;
  });
  const ended = once(child, 'exit');
  child.kill('SIGKILL');
  await ended;
  await (await TestJournal.open(directory)).journal.close();
});

for (const mode of ['append', 'exit'] as const) {
  const end = mode === 'append' ? 'kill -9' : 'process.exit';
  test(`S46 S55: durable batches survive ${end} in the middle of appending`, async () => {
    const directory = await formattedDirectory();
    for (let round = 0; round < 3; round++) {
      const { child, lines } = startHolder(directory, mode);
      const ended = once(child, 'exit');
      let durable = 0;
      for (let line = await lines.next(); !line.done; line = await lines.next()) {
        if (line.value === 'open') continue;
        durable = Number(line.value);
        if (mode === 'append' && durable > (round + 1) * 400) child.kill('SIGKILL');
      }
      const [status, signal] = await ended;
      assert.equal(mode === 'append' ? signal : status, mode === 'append' ? 'SIGKILL' : 0);
      assert.ok(durable > 100);
      const { journal } = await TestJournal.open(directory);
      assert.ok(journal.sublog(0).tail.index >= durable);
      assert.deepEqual(Buffer.from(await journal.read(0, durable, 1)), Buffer.from(makeBatch({ firstIndex: durable })));
      await journal.close();
    }
  });
}

test('S55: a worker thread that is terminated while it appends and reads leaves a consistent journal', async () => {
  const directory = await formattedDirectory();
  for (let round = 0; round < 5; round++) {
    const worker = new Worker(new URL('./appending-thread.js', import.meta.url), { workerData: directory });
    let durable = 0;
    const enough = new Promise<void>((resolve, reject) => {
      worker.once('error', reject);
      worker.on('message', (index: number) => {
        durable = index;
        if (index >= (round + 1) * 160) resolve();
      });
    });
    await enough;
    await worker.terminate();
    const { journal } = await TestJournal.open(directory);
    assert.ok(journal.sublog(0).tail.index >= durable);
    await journal.close();
  }
});

test('S54: the caller may reuse the buffer of a batch as soon as append returns', async (context) => {
  const directory = temporaryDirectory();
  const { journal } = await freshJournal(directory);
  context.after(() => journal.close());
  const expected: Uint8Array[] = [];
  const reused = new Uint8Array(4096);
  for (let index = 1; index <= 500; index++) {
    const batch = makeBatch({ firstIndex: index, entryBytes: index });
    expected.push(batch);
    reused.set(batch);
    journal.append(reused.subarray(0, batch.length));
    reused.fill(0xff);
  }
  await journal.close();
  const again = await TestJournal.open(directory);
  assert.deepEqual(Buffer.from(await again.journal.read(0, 1, 1 << 24)), Buffer.concat(expected));
  await again.journal.close();
});

test('close lets earlier reads finish and refuses later appends and reads', async () => {
  const directory = temporaryDirectory();
  const opened = await freshJournal(directory);
  await opened.durable(opened.journal.append(makeBatch({ firstIndex: 1 })));
  const reads = Array.from({ length: 50 }, () => opened.journal.read(0, 1, 1));
  const closing = opened.journal.close();
  for (const bytes of await Promise.all(reads)) assert.equal(bytes.length, makeBatch({ firstIndex: 1 }).length);
  await closing;
  assert.throws(() => opened.journal.append(makeBatch({ firstIndex: 2 })), { code: 'CLOSED' });
  await assert.rejects(opened.journal.read(0, 1, 1), { code: 'CLOSED' });
  assert.equal(opened.journal.sublog(0).tail.index, 1);
});

test('a write that completes while the journal is being opened is reported after open resolves', async () => {
  const home = temporaryDirectory('/dev/shm'); // only a very fast disk writes before `open` has ended
  const child = spawn(process.execPath, [join(import.meta.dirname, 'reopener.js'), home], { stdio: 'inherit' });
  assert.deepEqual(await once(child, 'exit'), [0, null]);
});
