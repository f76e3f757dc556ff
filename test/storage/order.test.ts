/**
 * Tests what callers of a `DurableLog` may rely on when they do not await each call: no holes, snapshots that fit their
 * index, and results that hold little memory. The tests use the real addon on a real disk.
 */
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { ScriptoriumError } from '../../src/base/errors.ts';
import { DurableLog, type LogReader } from '../../src/journal.ts';
import { Journal } from '../../src/storage/journal.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { SEGMENT_BYTES } from './temporary.ts';

const MEBIBYTE = 1 << 20;
const LARGE = Buffer.alloc(MEBIBYTE, 'L');
const TOO_LARGE = Buffer.alloc(MEBIBYTE + 1);

const bytes = (word: string): Buffer => Buffer.from(word);
const open = (directory = temporaryDirectory()): Promise<DurableLog> =>
  DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES, maxPendingBytes: 4 * MEBIBYTE });
/** Starts enough appends to `log` that the next call has to wait for room. */
const fill = (log: DurableLog): Promise<unknown> =>
  Promise.all(Array.from({ length: 5 }, () => log.sublog(99).append(LARGE)));

/** The result of each call, or the code of its error. */
const outcomes = async (calls: readonly Promise<unknown>[]): Promise<unknown[]> =>
  (await Promise.allSettled(calls)).map((call) => (call.status === 'fulfilled' ? call.value : call.reason.code));

/** The first letter of each entry. */
async function initials(log: LogReader): Promise<string> {
  let found = '';
  for await (const entry of log.read()) found += String.fromCharCode(entry.bytes[0]!);
  return found;
}

test('a burst beyond maxPendingBytes waits for room, and is stored whole before its commit record', async () => {
  await using log = await open();
  const calls = [...Array.from({ length: 12 }, () => log.append(LARGE)), log.append(bytes('commit'))];
  assert.ok(log.needsDrain && log.stats().pendingBytes > 12 * MEBIBYTE);
  assert.deepEqual(
    await outcomes(calls),
    calls.map((_, at) => at + 1),
  );
  assert.deepEqual([await initials(log), log.needsDrain, log.stats().pendingBytes], ['LLLLLLLLLLLLc', false, 0]);
});

test('changes that wait keep their order and their bytes, and close waits for them', async () => {
  const directory = temporaryDirectory();
  const log = await open(directory);
  const buffer = bytes('a');
  const encoded = bytes('\x01\0\0\0c');
  const calls = [
    fill(log).then(() => 'filled'),
    log.append(buffer),
    log.appendBatch([buffer.fill('b'), bytes('x')], { at: 2 }),
    log.truncateSuffix(3),
    log.appendEncoded(encoded, { value: buffer.fill('1') }),
    log.sublog(1).setValue(buffer.fill('2')),
    log.close(),
    log.append(bytes('late')),
  ];
  buffer.fill('?');
  encoded.fill('?');
  assert.deepEqual(await outcomes(calls), ['filled', 1, 2, undefined, 3, undefined, undefined, 'CLOSED']);
  await using again = await open(directory);
  assert.deepEqual([await initials(again), again.value, again.sublog(1).value], ['abc', bytes('1'), bytes('2')]);
});

test('appends of every kind resolve in the order of their indexes', async () => {
  await using log = await open();
  const { signal } = new AbortController();
  const resolved: number[] = [];
  const burst = (): Promise<unknown>[] =>
    [
      log.append(bytes('a'), { signal }),
      log.appendBatch([bytes('b')]),
      log.appendEncoded(bytes('\x01\0\0\0c')),
      log.append(bytes('d')),
    ].map((call) => call.then((index) => resolved.push(index)));
  await Promise.all([...burst(), fill(log), ...burst()]);
  assert.deepEqual(resolved, [1, 2, 3, 4, 5, 6, 7, 8]);
});

const REFUSALS: Record<string, readonly [string, (log: DurableLog) => Promise<unknown>]> = {
  'an entry that is too large': ['TOO_LARGE', (log) => log.append(TOO_LARGE)],
  'a value that is too large': ['TOO_LARGE', (log) => log.append(bytes('x'), { value: LARGE })],
  'a bad argument': ['BAD_OPTION', (log) => log.appendBatch([])],
  'a bad option': ['BAD_OPTION', (log) => log.appendEncoded(bytes('\x01\0\0\0x'), { at: -1 })],
  'a wrong index': ['INDEX_TAKEN', (log) => log.append(bytes('x'), { at: 2 })],
  'an aborted signal': ['DEADLINE_BEFORE_SEND', (log) => log.append(bytes('x'), { signal: AbortSignal.abort() })],
  'a refused setValue': ['TOO_LARGE', (log) => log.setValue(LARGE)],
  'a refused truncation': ['BEYOND_TAIL', (log) => log.truncateSuffix(9)],
};

for (const isFull of [false, true])
  test(`the changes behind a refused change fail too${isFull ? ', when all wait for room' : ''}`, async (context) => {
    for (const [name, [code, refuse]] of Object.entries(REFUSALS))
      await context.test(name, async () => {
        await using log = await open();
        await log.append(bytes('a'));
        const filled = isFull && fill(log);
        const calls = [log.append(bytes('b')), refuse(log), log.sublog(1).append(bytes('other'))];
        const later = [
          log.append(bytes('c'), { at: 3 }),
          log.setValue(bytes('v')),
          log.truncatePrefix(1),
          log.drained(),
        ];
        assert.deepEqual(await outcomes([...calls, ...later]), [2, code, 1, ...later.map(() => 'EARLIER_FAILED')]);
        assert.equal(await log.append(bytes('d')), 3, 'a caller who knows of the refusal can go on');
        assert.deepEqual([await initials(log), log.value], ['abd', null]);
        await filled;
      });
  });

test('a producer that awaits its appends in order stores nothing behind a refused append', async () => {
  await using log = await open();
  const window: Promise<number>[] = [];
  await assert.rejects(
    async () => {
      for (let number = 1; ; number++) {
        window.push(log.append(number === 20 ? TOO_LARGE : bytes('a')));
        window.at(-1)!.catch(() => {});
        if (window.length === 8) await window.shift();
      }
    },
    { code: 'TOO_LARGE' },
  );
  await Promise.allSettled(window);
  assert.equal(log.lastIndex, 19);
});

test('an append that is aborted while it waits keeps its place', async () => {
  await using log = await open();
  const controller = new AbortController();
  const filled = fill(log);
  const calls = [log.append(bytes('a'), { signal: controller.signal }), log.append(bytes('b'))];
  controller.abort();
  assert.deepEqual([await outcomes(calls), await initials(log)], [['ABORTED', 2], 'ab']);
  await filled;
});

test("the loser of a race for an index does not make the winner's next append fail", async () => {
  await using log = await open();
  const winner = log.append(bytes('a'), { at: 1 }).then(() => log.append(bytes('b'), { at: 2 }));
  assert.deepEqual(await outcomes([winner, log.append(bytes('x'), { at: 1 })]), [2, 'INDEX_TAKEN']);
});

test('appends with `at` that wait for room are judged as if they had not waited', async () => {
  await using log = await open();
  await log.append(bytes('r'));
  const append = (at: number): Promise<number> => log.append(LARGE, { at });
  // The first refusal is reported while the appends behind it still wait.
  const calls = [append(9), fill(log).then(() => 'filled'), append(1), fill(log).then(() => 'filled'), append(2)];
  calls.push(append(2), log.append(TOO_LARGE), append(3));
  const expected = [
    'INDEX_TAKEN',
    'filled',
    'INDEX_TAKEN',
    'filled',
    'EARLIER_FAILED',
    2,
    'TOO_LARGE',
    'EARLIER_FAILED',
  ];
  assert.deepEqual(await outcomes(calls), expected);
});

test('a disk that is full for one append', async (context) => {
  await using log = await open();
  await log.appendBatch([bytes('a'), bytes('b')]);
  const { mock } = context.mock.method(Journal.prototype, 'finishAndAppend');
  const refuseNext = (): void =>
    mock.mockImplementationOnce(() => {
      throw new ScriptoriumError('NO_SPACE', 'the disk is full');
    });
  await context.test('smaller changes of the same burst fail, although they would fit', async () => {
    for (const first of [LARGE, bytes('staged')]) {
      refuseNext();
      const calls = [log.append(first), log.truncatePrefix(2), log.append(bytes('commit'))];
      assert.deepEqual(await outcomes(calls), ['NO_SPACE', 'NO_SPACE', 'NO_SPACE']);
    }
    assert.equal(await initials(log), 'ab');
  });
  await context.test('a truncation that is not part of the burst still frees space', async () => {
    refuseNext();
    const refused = outcomes([log.append(LARGE)]);
    await new Promise((resolve) => process.nextTick(resolve));
    assert.ok(log.needsDrain, 'the refusal is not reported yet');
    await log.truncatePrefix(1);
    assert.deepEqual([await refused, await initials(log)], [['NO_SPACE'], 'b']);
  });
});

test('a producer that awaits drained holds little more than maxPendingBytes', async () => {
  await using log = await open();
  let last: Promise<number> | undefined;
  for (let count = 0; count < 12; count++) {
    last = log.append(LARGE);
    assert.ok(log.stats().pendingBytes < 5.1 * MEBIBYTE);
    if (log.needsDrain) await log.drained();
  }
  assert.equal(await last, 12);
});

test('snapshots at lastIndex beside 1,000 writers lose no key, repeat none, and reject no write', async () => {
  const directory = temporaryDirectory();
  const log = await open(directory);
  const keys: number[] = [];
  let captures = 0;
  const store = async (key: number): Promise<number> => await log.append(bytes(String(key)));
  const set = async (key: number): Promise<void> => {
    await store(key);
    keys.push(key);
    if (key % 10 > 0 || key > 2500) return;
    await log.saveSnapshot(() => {
      captures += 1;
      return { index: log.lastIndex, pieces: [bytes(keys.join())] };
    });
  };
  const write = async (writer: number): Promise<void> => {
    for (let key = writer; key < 3000; key += 1000) await set(key);
  };
  await Promise.all(Array.from({ length: 1000 }, (_, writer) => write(writer)));
  await log.close();
  await using again = await open(directory);
  const found: string[] = [];
  for await (const piece of again.snapshot!) found.push(Buffer.from(piece).toString());
  for await (const entry of again.read()) found.push(Buffer.from(entry.bytes).toString());
  assert.deepEqual([found.join(), keys.length], [keys.join(), 3000]);
  assert.ok(captures < 25, `${captures} snapshots were taken for 251 calls`);
});

test('a snapshot from a generator over the live state includes no entry behind its index', async () => {
  await using log = await open();
  const counter = Buffer.alloc(300_000);
  let isSaved = false;
  const count = async (): Promise<void> => {
    while (!isSaved) counter.writeUInt32LE(await log.append(bytes('+')));
  };
  function* pieces(): Generator<Uint8Array> {
    for (let piece = 0; piece < 20; piece++) yield counter;
  }
  const writers = Promise.all([count(), count()]);
  await log.saveSnapshot(() => ({ index: log.lastIndex, pieces: pieces() })).finally(() => (isSaved = true));
  await writers;
  const counts = new Set<number>();
  for await (const piece of log.snapshot!) counts.add(Buffer.from(piece).readUInt32LE());
  assert.deepEqual([...counts], [log.snapshot!.index]);
});

test('refusals and snapshots settle under fake timers', async (context) => {
  await using log = await open();
  context.mock.method(globalThis, 'setImmediate', () => {});
  assert.deepEqual(await outcomes([log.append(bytes('a')), log.append(TOO_LARGE)]), [1, 'TOO_LARGE']);
  await log.saveSnapshot(() => ({ index: 1, pieces: [] }));
  assert.equal(log.firstIndex, 2);
});

test('saveSnapshot', async (context) => {
  await using log = await open();
  await context.test('a stream is refused unless it is declared immutable', async () => {
    const saved = log.saveSnapshot(() => ({ index: 0, pieces: Readable.from([bytes('state')]) }));
    await assert.rejects(saved, { code: 'BAD_OPTION', message: /immutable: true/ });
    assert.equal(log.snapshot, null);
  });
  await context.test('the state is captured after the earlier appends, even if they wait for room', async () => {
    const calls = [fill(log), log.appendBatch([bytes('a'), bytes('b'), bytes('c'), bytes('d')])];
    await log.saveSnapshot(() => ({ index: log.lastIndex - 3, pieces: [bytes('a')] }));
    assert.equal(log.snapshot?.index, 1);
    await Promise.all(calls);
  });
  await context.test('a call resolves if a newer snapshot was saved while it waited', async () => {
    await Promise.all([3, 2].map((index) => log.saveSnapshot(() => ({ index, pieces: [bytes('state')] }))));
    assert.equal(log.snapshot?.index, 3);
  });
  await context.test('an index that was read at another moment than the state is refused', async () => {
    const refusal = { code: 'BAD_OPTION' };
    await assert.rejects(log.saveSnapshot(log.lastIndex as never, [bytes('state')] as never), refusal);
    await assert.rejects(log.saveSnapshot((async () => ({ index: 4, pieces: [] })) as never), refusal);
  });
  await context.test('a skip does not drop an entry that was appended after the call', async () => {
    const calls = [log.saveSnapshot(() => ({ index: 50, pieces: [] }), { skipAhead: true }), log.append(bytes('e'))];
    assert.deepEqual(await outcomes(calls), ['BEYOND_TAIL', 5]);
  });
});

test('a log that has skipped ahead can still be trimmed', async () => {
  const directory = temporaryDirectory();
  const log = await open(directory);
  const skipAhead = true;
  await log.saveSnapshot(() => ({ index: 100, pieces: [] }), { skipAhead });
  await Promise.all([log.sublog(1).append(bytes('x')), log.sublog(1).truncatePrefix(100, { skipAhead })]);
  await Promise.all([
    log.sublog(2).appendBatch(Array(101).fill(bytes('x'))),
    log.sublog(2).truncatePrefix(99, { skipAhead }),
    log.sublog(2).truncateSuffix(101),
  ]);
  for (const number of [0, 1, 2]) {
    assert.equal(await log.sublog(number).appendBatch([bytes('a'), bytes('b')]), 101);
    await log.sublog(number).truncatePrefix(101);
  }
  await log.close();
  await using again = await open(directory);
  for (const number of [0, 1, 2])
    assert.deepEqual([again.sublog(number).firstIndex, await initials(again.sublog(number))], [102, 'b']);
});

test('entries of a large append', async (context) => {
  await using log = await open();
  await log.appendBatch(Array.from({ length: 10_000 }, (_, at) => Buffer.alloc(100, at + 1)));
  const heldBy = (views: readonly (Uint8Array | null)[]): number =>
    [...new Set(views.map((view) => view!.buffer))].reduce((sum, { byteLength }) => sum + byteLength, 0);
  const indexes = Array.from({ length: 150 }, (_, at) => at + 1);
  await context.test('neighbours in one batch are read once, and get returns copies', async () => {
    const { mock } = context.mock.method(Journal.prototype, 'read');
    const entries = await Promise.all(indexes.map((index) => log.get(index)));
    for (const entry of entries) entry!.fill(0);
    for (const index of indexes) assert.deepEqual(await log.get(index).then((it) => it![99]), index % 256);
    assert.deepEqual([mock.callCount(), heldBy(entries)], [1, 15_000]);
  });
  await context.test('an entry that read or follow yields does not keep the batch alive', async () => {
    for (const entries of [log.read(), log.read({ reverse: true }), log.follow()])
      assert.ok(heldBy([(await entries.next()).value!.bytes]) <= 8192);
  });
  await context.test('get does not return an entry that was replaced, or that of another log', async () => {
    await Promise.all([
      log.truncateSuffix(2),
      log.append(bytes('new')),
      log.sublog(1).appendBatch([LARGE, bytes('x')]),
    ]);
    assert.equal(Buffer.from((await log.get(2))!).toString(), 'new');
    assert.equal(Buffer.from((await log.sublog(1).get(2))!).toString(), 'x');
  });
  await context.test('get fails once the log is closed, although the batch was kept', async () => {
    await log.get(2);
    await log.close();
    await assert.rejects(log.get(2), { code: 'CLOSED' });
  });
});
