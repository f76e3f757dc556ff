/**
 * Tests flushing, compaction, retention and reads of data blobs. Readers must never notice that records move. Most
 * tests use `FlushedLogs`, which runs in simulated time.
 */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import type { NamedLog, ReadOptions } from '../../../src/apps/logs/client/named-log.ts';
import { decodeFlushedPage } from '../../../src/apps/logs/format/flushed-page.ts';
import { decodePage, encodeRead, type LogRecord } from '../../../src/apps/logs/format/queries.ts';
import { DEFAULT_SETTINGS, STREAM_OPERATION } from '../../../src/apps/logs/format/streams.ts';
import { type Move, TIER_OPERATION, TIER_STATUS } from '../../../src/apps/logs/format/tiers.ts';
import { Victims } from '../../../src/apps/logs/server/tiers/flusher.ts';
import { TieredDataBlobs } from '../../../src/apps/logs/server/tiers/tiered-data-blobs.ts';
import { Records } from '../../../src/apps/logs/state/records.ts';
import { Ledger } from '../../../src/apps/logs/state/tiers/ledger.ts';
import { pause, systemClock } from '../../../src/base/clock.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { Pace } from '../../../src/net/rpc/data-blobs.ts';
import type { ColdTier } from '../../../src/node/worker/built-in-service.ts';
import { MAX_LATER_DATA_BLOBS } from '../../../src/wire/data-blob.ts';
import { fc } from '../../harness/property.ts';
import { FlushedLogs } from './flushed-logs.ts';
import { MemoryDataBlobs } from './memory-data-blobs.ts';

interface Written {
  readonly index: number;
  readonly timestampMillis: number;
  readonly text: string;
}

async function readAll(log: NamedLog, options: ReadOptions = {}): Promise<Written[]> {
  const records: Written[] = [];
  for await (const { index, timestampMillis, bytes } of log.read(options))
    records.push({ index, timestampMillis, text: Buffer.from(bytes).toString() });
  return records;
}

const sizeOf = (records: readonly Written[]): number => records.reduce((sum, { text }) => sum + 12 + text.length, 0);
const NAMES = ['a', 'b', 'c', 'd'];
const name = fc.constantFrom(...NAMES);
const sizes = fc.array(
  fc.oneof({ weight: 27, arbitrary: fc.nat(40) }, { weight: 3, arbitrary: fc.nat(900) }, fc.constant(17_000)),
  { minLength: 1, maxLength: 9 },
);
const step = fc.oneof(
  { weight: 12, arbitrary: fc.record({ kind: fc.constant('append'), name, sizes, isForTail: fc.boolean() }) },
  { weight: 8, arbitrary: fc.record({ kind: fc.constant('pass'), millis: fc.constantFrom(0, 3, 20, 150, 1200) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('read'), name, at: fc.nat(), limit: fc.nat(20) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('trim'), name, count: fc.nat(8) }) },
  fc.record({ kind: fc.constant('delete'), name }),
  fc.record({ kind: fc.constant('fork'), name, at: fc.nat() }),
  fc.record({ kind: fc.constant('failOver') }),
);
/** The faults of successive calls to the scribes: an error, or a delay in milliseconds. */
const faults = fc.array(fc.constantFrom(0, 0, 0, 2, 30, 400, 'error'), { minLength: 1, maxLength: 23 });

test('logs keep their records and free unused data blobs under random faults', async (context) => {
  const steps = fc.array(step, { minLength: 60, maxLength: 150 });
  await fc.assert(
    fc.asyncProperty(steps, faults, (steps, faults) =>
      inOwnWorld(context, 2048, async (world) => {
        const model = new Map(NAMES.map((name) => [name, { next: 1, records: [] as Written[] }]));
        const reads: Promise<void>[] = [];
        world.dataBlobs.disturb = () => {
          const fault = faults[world.dataBlobs.calls % faults.length];
          if (fault === 'error') throw new ScriptoriumError('UNREACHABLE', 'a fault');
          return fault === 0 ? undefined : pause(Number(fault));
        };
        for (const step of steps) {
          if (step.kind === 'pass') await world.pass(step.millis);
          if (step.kind === 'failOver') world.failOver();
          if (!('name' in step)) continue;
          const log = world.logs.log(step.name);
          const expected = model.get(step.name)!;
          if (step.kind === 'append') {
            const texts = step.sizes.map((size, at) => `${world.index}.${at}`.padEnd(size, '-').slice(0, size));
            const records = texts.map((text) => Buffer.from(text));
            await (step.isForTail ? world.appendToTail(step.name, ...records) : log.appendBatch(records));
            for (const text of texts)
              expected.records.push({ index: expected.next++, timestampMillis: world.now, text });
          } else if (step.kind === 'trim') {
            await log.truncatePrefix(expected.records.splice(0, step.count).at(-1)?.index ?? 0);
          } else if (step.kind === 'fork') {
            const records = expected.records.slice(0, 1 + (step.at % expected.records.length));
            const lastIndex = records.at(-1)?.index;
            if (lastIndex === undefined) continue;
            model.set(await fork(world, step.name, lastIndex), { next: lastIndex + 1, records });
          } else if (step.kind === 'delete') {
            await log.delete();
            Object.assign(expected, { next: 1, records: [] });
          } else if (expected.records.length > 0) {
            const wanted = expected.records[step.at % expected.records.length]!;
            const all = expected.records;
            const read = readAll(log, { from: wanted.index, limit: 1 }).then(
              // A read that was retried may see a log that was deleted and recreated.
              (found) => void (expected.records === all && assert.deepEqual(found, [wanted])),
              ({ code }) => assert.ok(code === 'UNREACHABLE' || !expected.records.includes(wanted), code),
            );
            read.catch(() => {});
            reads.push(read);
          }
        }
        world.dataBlobs.disturb = () => {};
        await world.pass(20_000);
        await Promise.all(reads);
        for (const [name, { records }] of model) {
          const log = world.logs.log(name);
          assert.deepEqual(await readAll(log), records);
          assert.equal((await log.status()).bytes, sizeOf(records));
          for (const since of new Set(records.flatMap(({ timestampMillis: time }) => [time, time + 1])))
            assert.deepEqual(
              await readAll(log, { since, limit: 7 }),
              records.filter(({ timestampMillis }) => timestampMillis >= since).slice(0, 7),
            );
        }
        const { tailBytes, storedBytes, live } = world.catalog;
        assert.deepEqual([tailBytes, world.flusher.error, world.isAsleep], [0, null, true]);
        assert.deepEqual(new Set(world.dataBlobs.stored.keys()), new Set(live));
        assert.ok(world.dataBlobs.bytes <= 1.5 * storedBytes, `${world.dataBlobs.bytes} bytes hold ${storedBytes}`);
      }),
    ),
    { numRuns: 40 },
  );
});

/** Forks the log `source` at `lastIndex`, and returns the name of the fork. */
async function fork(world: FlushedLogs, source: string, lastIndex: number): Promise<string> {
  const log = `${source}-${world.index}`;
  const { id } = decodePage(
    await world.ask(encodeRead({ log: source, from: 2 ** 40, sinceMillis: 0, limit: 1, waitMillis: 0 })),
  );
  const fork = { source, sourceId: id, lastIndex, anchor: 0, subOffset: 0 };
  const stream = { log, settings: DEFAULT_SETTINGS, retention: {}, closes: false, fork, records: [] };
  const { status } = await world.sender.send({ kind: STREAM_OPERATION.create, ...stream });
  assert.equal(status, 0);
  return log;
}

/** Calls `run` with a new `FlushedLogs`, and restores the system clock right afterwards instead of after the test. */
async function inOwnWorld(context: TestContext, flushBytes: number, run: (world: FlushedLogs) => Promise<void>) {
  let restore = (): void => {};
  const world = new FlushedLogs(
    { ...context, after: (hook: () => void) => (restore = hook) } as TestContext,
    flushBytes,
  );
  await run(world).finally(restore);
}

test('the space of a log that is deleted while the catalog is being sent is freed', async (context) => {
  const world = new FlushedLogs(context, 2048);
  await world.logs.log('kept').append(Buffer.alloc(100));
  await world.logs.log('deleted').append(Buffer.alloc(1000));
  await world.pass(20_000);
  // A new leader sends the catalog, and then chooses what to compact.
  const sending = context.mock.method(world.dataBlobs, 'retain');
  sending.mock.mockImplementationOnce(async () => void (await world.logs.log('deleted').delete()));
  world.failOver();
  await world.pass(20_000);
  assert.deepEqual([world.catalog.storedBytes, world.dataBlobs.bytes], [112, 112]);
});

test('logs with interleaved appends end up with few extents in few data blobs', async (context) => {
  const world = new FlushedLogs(context, 64 * 1024);
  for (let round = 0; round < 200; round++) {
    await Promise.all(NAMES.map((name) => world.logs.log(name).append(Buffer.from(`${round}`))));
    await world.pass(1300);
  }
  const query = encodeRead({ log: 'a', from: 1, sinceMillis: 0, limit: 1000, waitMillis: 0 });
  assert.ok(decodeFlushedPage(await world.ask(query))!.extents.length <= 16);
  assert.ok(world.dataBlobs.stored.size <= 33);
  assert.equal((await readAll(world.logs.log('a'))).length, 200);
});

describe('appends of a few KiB', () => {
  const recordOf = (log: number, round: number) => Buffer.alloc(12_000, `${log}:${round};`);
  const appendTo = async ({ logs }: FlushedLogs, length: number, rounds: number): Promise<void> => {
    for (let round = 0; round < rounds; round++)
      await Promise.all(Array.from({ length }, (_, log) => logs.log(`${log}`).append(recordOf(log, round))));
  };

  test('bypass the tails when spread over many logs, and are merged later', async (context) => {
    const world = new FlushedLogs(context, 8 * 2 ** 20);
    await appendTo(world, 750, 9);
    assert.equal(world.catalog.tailBytes, 0);
    await world.pass(5000);
    const query = encodeRead({ log: '7', from: 1, sinceMillis: 0, limit: 1000, waitMillis: 0 });
    assert.ok(decodeFlushedPage(await world.ask(query))!.extents.length <= 2);
    assert.deepEqual(
      (await readAll(world.logs.log('7'))).map(({ text }) => text),
      Array.from({ length: 9 }, (_, round) => recordOf(7, round).toString()),
    );
  });

  test('are held back while merging is far behind, but only for a few data blobs', async (context) => {
    const world = new FlushedLogs(context, 2 ** 20);
    await appendTo(world, 750, 1);
    await world.pass(5000);
    await appendTo(world, 750, 5);
    world.dataBlobs.disturb = (call) => (call === 'write' ? pause(500) : undefined);
    await world.pass(300);
    assert.equal(world.flusher.admit(1), null);
    world.flusher.expectSmall(2 ** 40);
    assert.match(world.flusher.admit(1)!, /wait to be compacted/);
    await world.pass(4000);
    assert.equal(world.flusher.admit(1), null);
    assert.notDeepEqual(world.catalog.writing, [], 'merging goes on');
  });
});

test('a log with very many extents is flushed after a restore from a snapshot', async (context) => {
  const world = new FlushedLogs(context, 8 * 2 ** 20);
  const texts = Array.from({ length: 500 }, (_, at) => `${at}`.padEnd(9));
  for (const [at, text] of texts.entries())
    await (at % 2 === 0 ? world.appendToTail('a', Buffer.from(text)) : world.logs.log('a').append(Buffer.from(text)));
  world.failOver();
  await world.pass(5000);
  assert.equal(world.catalog.tailBytes, 0);
  assert.deepEqual(
    (await readAll(world.logs.log('a'))).map(({ text }) => text),
    texts,
  );
});

test('compaction frees the space of a deleted log that shared data blobs with another', async (context) => {
  const world = new FlushedLogs(context, 16 * 1024);
  const quiet = world.logs.log('quiet');
  const busy = world.logs.log('busy');
  for (let round = 0; round < 6; round++) {
    await Promise.all([quiet.append(Buffer.alloc(600)), busy.appendBatch(Array(20).fill(Buffer.alloc(500)))]);
    await world.pass(2000);
  }
  await busy.delete();
  await world.pass(2000);
  assert.equal(world.dataBlobs.bytes, 6 * 612);
  assert.equal((await readAll(quiet)).length, 6);
});

test('retention by size or age drops exactly the excess records, flushed or not', async (context) => {
  const world = new FlushedLogs(context, 16 * 1024);
  const log = world.logs.log('a');
  const range = async (): Promise<number[]> => log.status().then(({ firstIndex, bytes }) => [firstIndex, bytes]);
  const start = world.now;
  for (let count = 0; count < 100; count++) {
    await log.append(Buffer.alloc(88));
    await world.pass(100);
  }
  await log.setRetention({ maxBytes: 7550 });
  await world.pass(2000);
  assert.deepEqual(await range(), [26, 7500]);
  await log.setRetention({ maxAgeMillis: 60_000 });
  world.failOver();
  assert.deepEqual((await log.status()).retention, { maxAgeMillis: 60_000 });
  await world.pass(start + 65_050 - world.now);
  assert.deepEqual(await range(), [52, 4900]);
  await log.setRetention({ maxBytes: 1 });
  await world.pass(200);
  assert.deepEqual(await range(), [100, 100]);
  await log.appendBatch([Buffer.alloc(88), Buffer.alloc(8)]);
  await world.pass(200);
  assert.deepEqual(await range(), [102, 20]);
  await log.setRetention({ maxAgeMillis: 5000 });
  await world.pass(6000);
  assert.deepEqual([await range(), world.dataBlobs.bytes, world.isAsleep], [[103, 0], 0, true]);
});

test("retention by age ignores a jump of the leader's wall clock", async (context) => {
  const world = new FlushedLogs(context, 16 * 1024);
  const log = world.logs.log('a');
  await log.append(Buffer.alloc(88));
  systemClock.wallMillis = () => world.now + 86_400_000;
  await log.setRetention({ maxAgeMillis: 60_000 });
  await world.pass(2000);
  assert.equal((await log.status()).firstIndex, 1);
  await world.pass(60_000);
  assert.equal((await log.status()).firstIndex, 2);
});

test('a retention that is lifted while the leader reads a data blob drops nothing', async (context) => {
  const world = new FlushedLogs(context, 16 * 1024);
  const log = world.logs.log('a');
  await log.appendBatch(Array(9).fill(Buffer.alloc(88)));
  await world.pass(2000);
  world.dataBlobs.disturb = () => log.setRetention({});
  await log.setRetention({ maxBytes: 100 });
  await world.pass(2000);
  assert.equal((await log.status()).firstIndex, 1);
});

test('a move is ignored if it contradicts the log or its data blob is outdated', async (context) => {
  const world = new FlushedLogs(context, 16 * 1024);
  await world.appendToTail('a', ...Array(3).fill(Buffer.alloc(8)));
  const open = async (): Promise<number> => await world.sender.ask({ kind: TIER_OPERATION.openDataBlob });
  const commit = (dataBlob: number, move: Move) =>
    world.sender.send({ kind: TIER_OPERATION.commitDataBlob, dataBlob, moves: [move] });
  const { logId: id } = await world.logs.log('a').status();
  const right = { log: 'a', id, firstIndex: 1, count: 2, bytes: 40, oldestMillis: world.now };
  const mistakes = [
    { id: id + 1 },
    { firstIndex: 2 },
    { firstIndex: 0, count: 3 },
    { count: 4 },
    { count: 0 },
    { bytes: 41 },
  ];
  for (const wrong of [...mistakes, { oldestMillis: 1 }])
    assert.equal((await commit(await open(), { ...right, ...wrong })).value, 0, JSON.stringify(wrong));
  const outdated = await open();
  const newest = await open();
  for (let later = 1; later < MAX_LATER_DATA_BLOBS; later++) await open();
  assert.equal((await commit(outdated, right)).status, TIER_STATUS.stale);
  assert.deepEqual([world.catalog.tailBytes, world.catalog.live], [60, []]);
  assert.equal((await commit(newest, right)).value, 1);
  assert.deepEqual([world.catalog.tailBytes, world.catalog.live], [20, [newest]]);
});

test('a flush is spread over time, unless the tails are far behind', async (context) => {
  const world = new FlushedLogs(context, 2 ** 20);
  const pacedMillis: (number | null)[] = [];
  const write = world.dataBlobs.write.bind(world.dataBlobs);
  context.mock.method(
    world.dataBlobs,
    'write',
    async (id: number, bytes: Buffer[], isCompacted: boolean, pace?: Pace) => {
      const since = world.now;
      await pace?.(1);
      if (!isCompacted) pacedMillis.push(pace === undefined ? null : world.now - since);
      await write(id, bytes, isCompacted);
    },
  );
  for (const halves of [2, 20]) {
    for (let left = halves; left > 0; left--) await world.appendToTail('a', Buffer.alloc(2 ** 19));
    await world.pass(5000);
  }
  assert.ok(pacedMillis[0]! > 0 && pacedMillis[1] === null, `${pacedMillis}`);
  assert.equal(world.catalog.tailBytes, 0);
});

test('a fork keeps the extents that it shares after its origin is trimmed', () => {
  const ledger = new Ledger();
  const origin = new Records(ledger);
  for (let count = 0; count < 6; count++) origin.append(Buffer.alloc(8), 5);
  const place = (records: Records, count: number): number => {
    ledger.index++;
    const extent = { dataBlob: ledger.open()!, offset: 0, firstIndex: 1, count, bytes: 20 * count, oldestMillis: 5 };
    ledger.commit(extent.dataBlob, extent.bytes, () => assert.ok(records.place(extent)));
    return extent.dataBlob;
  };
  const live = (): number[] => ledger.catalog.dataBlobs.map(({ id }) => id);
  const shared = place(origin, 4);
  const inExtent = origin.fork(3);
  const inTail = origin.fork(6);
  origin.truncatePrefix(6);
  assert.deepEqual([inTail.nextIndex, inTail.byteLength, ledger.tailBytes], [6, 100, 20]);
  inTail.truncatePrefix(5);
  assert.deepEqual([inExtent.nextIndex, inExtent.ownPartOf(0).count, live()], [3, 2, [shared]]);
  const own = place(inExtent, 2);
  assert.deepEqual([inExtent.byteLength, live()], [40, [own]]);
});

test('the flusher logs no warning when it fails because its worker stops', async (context) => {
  const warn = context.mock.method(silentLogger, 'warn');
  const world = new FlushedLogs(context, 1024);
  world.dataBlobs.disturb = () => {
    throw new ScriptoriumError('CLOSED', 'the worker was stopped');
  };
  await world.appendToTail('a', Buffer.alloc(4000));
  await world.pass(500);
  assert.match(String(world.flusher.error), /^flushing: the worker was stopped/);
  assert.equal(warn.mock.callCount(), 0);
});

for (const isTrimmed of [true, false])
  test(`compaction ${isTrimmed ? 'ignores a data blob that a trim has freed meanwhile' : 'reports a lost data blob'}`, async (context) => {
    const warn = context.mock.method(silentLogger, 'warn');
    const world = new FlushedLogs(context, 16 * 1024);
    const quiet = world.logs.log('quiet');
    const busy = world.logs.log('busy');
    await Promise.all([quiet.append(Buffer.alloc(600)), busy.appendBatch(Array(20).fill(Buffer.alloc(500)))]);
    await world.pass(2000);
    world.dataBlobs.disturb = async (call) => {
      if (call !== 'read') return;
      if (isTrimmed) await quiet.truncatePrefix(1);
      world.dataBlobs.stored.clear();
    };
    await busy.delete();
    await world.pass(2000);
    assert.deepEqual([world.dataBlobs.bytes, warn.mock.callCount()], [0, isTrimmed ? 0 : 1]);
  });

test('the flusher reports no failure while the cluster is being stopped, but does if the scribes stay away', async (context) => {
  const warn = context.mock.method(silentLogger, 'warn');
  const world = new FlushedLogs(context, 1024);
  world.isClusterStopping = true;
  world.dataBlobs.disturb = () => assert.fail('too few scribes answer');
  await world.logs.log('a').append(Buffer.alloc(4000));
  await world.pass(500);
  assert.deepEqual([world.flusher.error, warn.mock.callCount()], [null, 0]);
  world.isClusterStopping = false;
  assert.match(String(world.flusher.error), /too few scribes answer/);
});

test('failures of data blobs', async (context) => {
  const world = new FlushedLogs(context, 1024);
  const log = world.logs.log('a');
  await context.test('a flusher that cannot write reports the cause', async () => {
    world.dataBlobs.disturb = (call) => assert.notEqual(call, 'write', 'the disks are full');
    await world.appendToTail('a', Buffer.alloc(4000));
    await world.pass(500);
    assert.match(String(world.flusher.error), /^flushing: the disks are full/);
    assert.match(String(world.flusher.admit(1)), /the disks are full/);
  });
  await context.test('the flusher recovers when writes succeed again', async () => {
    world.dataBlobs.disturb = () => {};
    await world.pass(500);
    assert.deepEqual([world.flusher.error, world.flusher.admit(1)], [null, null]);
  });
  await context.test('a read fails with CORRUPT for as long as its data blob is missing', async () => {
    const [id, dataBlob] = [...world.dataBlobs.stored][0]!;
    world.dataBlobs.stored.clear();
    await assert.rejects(readAll(log), { code: 'CORRUPT' });
    world.dataBlobs.stored.set(id, dataBlob);
    assert.equal((await readAll(log)).length, 1);
  });
});

// Cold data blobs, which may exist only in the archive.

const FLUSH_BYTES = 4096;
const flushing = { flushBytes: FLUSH_BYTES, flushMillis: 1000 };

class MemoryArchive implements ColdTier {
  readonly url = 's3://bucket';
  readonly stored = new Map<number, Buffer>();
  through = 0;
  /** Awaited before each read. */
  disturb: () => Promise<void> | void = () => {};

  async read(id: number, offset: number, length: number): Promise<Uint8Array | null> {
    await this.disturb();
    return this.stored.get(id)?.subarray(offset, offset + length) ?? null;
  }
}

const away = (): never => assert.fail('the store is away');
const forEver = (): Promise<void> => new Promise(() => {});

/** Appends to the log `old` until there are `dataBlobs` data blobs. */
async function filled(context: TestContext, dataBlobs: number): Promise<FlushedLogs> {
  const it = new FlushedLogs(context, FLUSH_BYTES);
  while (it.catalog.dataBlobs.length < dataBlobs) {
    await it.logs.log('old').appendBatch(Array(32).fill(Buffer.alloc(116)));
    await it.pass(200);
  }
  return it;
}

describe('full disks', () => {
  const LOGS = Array.from({ length: 16 }, (_, at) => `log-${at}`);

  /** Fills the disks with data blobs that each hold records of all logs. The reserve has room for two data blobs. */
  async function full(context: TestContext): Promise<FlushedLogs> {
    const world = new FlushedLogs(context, FLUSH_BYTES);
    world.dataBlobs.reserveBytes = 2 * FLUSH_BYTES;
    world.dataBlobs.capacityBytes = 0;
    while (world.catalog.dataBlobs.length < 40) {
      // Each data blob just fits, so the small extents are never merged.
      world.dataBlobs.capacityBytes += FLUSH_BYTES;
      await Promise.all(LOGS.map((name) => world.appendToTail(name, Buffer.alloc(FLUSH_BYTES / 16 - 12))));
      await world.pass(200);
    }
    return world;
  }

  test('one deleted log of sixteen gives its space back', async (context) => {
    const world = await full(context);
    await world.logs.log('log-3').delete();
    await world.pass(60_000);
    assert.equal(world.dataBlobs.bytes, (15 / 16) * world.dataBlobs.capacityBytes);
    assert.equal((await readAll(world.logs.log('log-4'))).length, 40);
  });

  test('an unreadable data blob does not keep the others from giving their space back', async (context) => {
    const world = await full(context);
    world.dataBlobs.stored.delete(world.catalog.dataBlobs[0]!.id);
    world.dataBlobs.capacityBytes = world.dataBlobs.bytes;
    await world.logs.log('log-3').delete();
    await world.pass(60_000);
    assert.equal(world.dataBlobs.bytes, (15 / 16) * world.dataBlobs.capacityBytes);
  });

  test('a refused append starts compaction if something else has filled the disks', async (context) => {
    const world = new FlushedLogs(context, FLUSH_BYTES);
    for (let round = 0; round < 20; round++) {
      // These extents are too large to be merged, and their waste is too little for ordinary compaction.
      await Promise.all([world.appendToTail('a', Buffer.alloc(3000)), world.appendToTail('b', Buffer.alloc(1100))]);
      await world.pass(200);
    }
    await world.logs.log('b').delete();
    await world.pass(60_000);
    assert.ok(world.isAsleep && world.dataBlobs.bytes > world.catalog.storedBytes);
    world.dataBlobs.capacityBytes = world.catalog.storedBytes;
    world.dataBlobs.reserveBytes = world.dataBlobs.bytes;
    world.flusher.admit(100);
    await world.pass(60_000);
    assert.equal(world.dataBlobs.bytes, world.catalog.storedBytes);
  });
});

describe('eviction', () => {
  test('a cold data blob is compacted only when little of it is used', () => {
    const dataBlobs = [0.5, 0.2, 0.5].map((share, at) => ({
      id: at + 1,
      bytes: 4000,
      usedBytes: 4000 * share,
      hasOutOfLineValues: false,
    }));
    assert.deepEqual(new Victims(flushing).choose(dataBlobs, 0), [1, 2, 3]);
    assert.deepEqual(new Victims(flushing).choose(dataBlobs, 2), [3]);
    assert.deepEqual(
      new Victims(flushing).choose([{ id: 1, bytes: 4000, usedBytes: 100, hasOutOfLineValues: false }], 2),
      [1],
    );
  });

  test('tails are flushed while a trim waits for the archive', async (context) => {
    const it = await filled(context, 2);
    it.cold = Object.assign(new MemoryArchive(), { through: it.catalog.through });
    let reads = 0;
    it.dataBlobs.disturb = (call) => (call === 'read' && ++reads > 0 ? forEver() : undefined);
    await it.logs.log('old').truncatePrefix(1);
    await it.pass(2000);
    assert.equal(reads, 1);
    for (let round = 0; round < 5; round++) {
      await it.appendToTail('new', ...Array(32).fill(Buffer.alloc(116)));
      await it.pass(200);
      assert.equal(it.catalog.tailBytes, 0);
    }
  });
});

describe('a read of a data blob', () => {
  const setUp = () => {
    const scribes = new MemoryDataBlobs();
    const archive = new MemoryArchive();
    archive.stored.set(1, Buffer.from('cold')).set(2, Buffer.from('newly cold'));
    archive.through = 1;
    return { scribes, archive, dataBlobs: new TieredDataBlobs(scribes, () => archive) };
  };

  test('finds the data blob in the archive, even before the worker knows that it is cold', async () => {
    const { scribes, dataBlobs } = setUp();
    assert.equal(String(await dataBlobs.read(1, 1, 3)), 'old');
    assert.equal(scribes.calls, 0);
    assert.equal(String(await dataBlobs.read(2, 0, 3)), 'new');
    await assert.rejects(dataBlobs.read(3, 0, 1), { code: 'RANGE_GONE' });
  });

  test('fails with a retryable error if the store is unreachable or looks empty', async () => {
    const { archive, dataBlobs } = setUp();
    const retryable = { code: 'UNREACHABLE', outcome: 'not-executed', message: /s3:\/\/bucket/ };
    archive.stored.clear();
    await assert.rejects(dataBlobs.read(1, 0, 1), retryable);
    archive.disturb = away;
    for (const id of [1, 2]) await assert.rejects(dataBlobs.read(id, 0, 1), retryable);
    archive.disturb = forEver;
    void dataBlobs.read(1, 0, 1);
    await assert.rejects(dataBlobs.read(1, 0, 1), retryable, 'only one reader waits for a store that has failed');
  });
});

describe('a reader with read tokens', () => {
  /** 65 records of 20 kB, of which the last five are not flushed. */
  async function written(context: TestContext, recordBytes = 20_000) {
    const world = new FlushedLogs(context, 512 * 1024);
    const log = world.logs.log('a');
    const records: Written[] = [];
    for (let index = 1; index <= 65; index++) {
      records.push({ index, timestampMillis: world.now, text: `${index}`.padEnd(recordBytes, '-') });
      await log.append(Buffer.from(records.at(-1)!.text));
      await world.pass(index === 60 ? 3000 : 1);
    }
    return { world, log, records };
  }

  for (const [how, bytes] of [
    ['in commands', 15_000],
    ['as out-of-line values', 20_000],
  ] as const)
    test(`gets the right records of a fork or a trimmed log if they came ${how}`, async (context) => {
      const { world, log, records } = await written(context, bytes);
      for (const from of [1, 2, 5, 30, 59, 60, 61])
        for (const limit of [1, 4, 7, 33, 100])
          assert.deepEqual(await readAll(log, { from, limit }), records.slice(from - 1, from - 1 + limit));
      assert.deepEqual(await readAll(log, { since: records[6]!.timestampMillis }), records.slice(6));
      const forked = world.logs.log(await fork(world, 'a', 10));
      await forked.append(Buffer.from('own'));
      await log.truncatePrefix(2);
      const before = world.dataBlobs.readTokensUsed;
      assert.deepEqual(await readAll(forked), [
        ...records.slice(0, 10),
        { index: 11, timestampMillis: world.now, text: 'own' },
      ]);
      assert.deepEqual(await readAll(log), records.slice(2));
      assert.ok(world.dataBlobs.readTokensUsed >= before + 2);
    });

  test('fetches a first page that is no larger than a page from a worker', async (context) => {
    const { world, log } = await written(context);
    const read = context.mock.method(world.dataBlobs, 'read');
    await log.read().next();
    const bytes = read.mock.calls.reduce((sum, call) => sum + call.arguments[2], 0);
    assert.ok(world.dataBlobs.readTokensUsed > 0 && bytes <= 2 ** 20, `${bytes} bytes`);
  });

  /** Writes 40 MB in extents of 200 kB, with records in memory between them and a long record among them. */
  async function writtenLong(context: TestContext) {
    const world = new FlushedLogs(context, 2 ** 30);
    const log = world.logs.log('a');
    const sizes = Array.from({ length: 220 }, (_, at) => (at === 100 ? 5_000_000 : at % 7 === 6 ? 10 : 200_000));
    for (const [at, size] of sizes.entries()) await log.append(Buffer.alloc(size, at));
    const expected = sizes.map((size, at) => [at + 1, size, at, at]);
    const queries = context.mock.method(world as { ask: FlushedLogs['ask'] }, 'ask').mock;
    return { world, log, expected, queries };
  }
  const outline = ({ index, bytes }: LogRecord) => [index, bytes.length, bytes[0], bytes.at(-1)];

  test('asks the worker only a few times for a long range, and holds only a few pages of it', async (context) => {
    const { world, log, expected, queries } = await writtenLong(context);
    const reads = context.mock.method(world.dataBlobs, 'read').mock;
    const found = [];
    let takenBytes = 0;
    let mostAheadBytes = 0;
    for await (const record of log.read()) {
      found.push(outline(record));
      takenBytes += record.bytes.length;
      const fetchedBytes = reads.calls.reduce((sum, call) => sum + call.arguments[2], 0);
      mostAheadBytes = Math.max(mostAheadBytes, fetchedBytes - takenBytes);
    }
    assert.deepEqual(found, expected);
    assert.ok(queries.callCount() <= 5, `${queries.callCount()} queries`);
    assert.ok(mostAheadBytes > 4 * 2 ** 20 && mostAheadBytes < 12 * 2 ** 20, `${mostAheadBytes} bytes ahead`);
  });

  test('gets exactly the wanted records from any part of a long range', async (context) => {
    const { log, expected } = await writtenLong(context);
    for (const [from, limit] of [
      [7, 60],
      [90, 12],
      [101, 50],
      [190, 100],
    ] as const) {
      const found = [];
      for await (const record of log.read({ from, limit })) found.push(outline(record));
      assert.deepEqual(found, expected.slice(from - 1, from - 1 + limit));
    }
  });

  test('notices a trim within a few pages after a pause, although its read tokens cover more', async (context) => {
    const { world, log } = await writtenLong(context);
    let last = 0;
    await assert.rejects(
      async () => {
        for await (const { index } of log.read()) {
          last = index;
          if (index !== 130) continue;
          world.flusher.stop(); // The data blobs stay, so only the worker can tell.
          await log.truncatePrefix(219);
          world.now += 1000;
        }
      },
      { code: 'RANGE_GONE' },
    );
    assert.ok(last < 175, `read up to ${last}`);
  });

  test('loses and repeats no record if a page that was fetched ahead fails', async (context) => {
    const { world, log, expected } = await writtenLong(context);
    let reads = 0;
    world.dataBlobs.disturb = (call) => {
      if (call === 'read' && ++reads === 60) throw new ScriptoriumError('FORBIDDEN', 'a fault');
    };
    const found = [];
    for await (const record of log.read({ from: 102 })) found.push(outline(record));
    assert.deepEqual(found, expected.slice(101));
    assert.ok(reads > 60);
  });

  test('gets no read token for only a part of an extent', async (context) => {
    const { world, log } = await written(context, 15_000);
    for (const from of [1, 2, 3, 4]) await readAll(log, { from, limit: 1 });
    assert.equal(world.dataBlobs.readTokensUsed, 0);
  });

  test('falls back to the worker for a while when the scribes fail', async (context) => {
    const { world, log, records } = await written(context);
    world.dataBlobs.disturb = () => {
      world.dataBlobs.disturb = () => {};
      throw new ScriptoriumError('FORBIDDEN', 'a fault');
    };
    assert.deepEqual(await readAll(log), records);
    const tried = world.dataBlobs.readTokensUsed;
    assert.deepEqual([await readAll(log), world.dataBlobs.readTokensUsed], [records, tried]);
    await world.pass(2000);
    assert.deepEqual(await readAll(log), records);
    assert.ok(world.dataBlobs.readTokensUsed > tried);
  });

  test('gets RANGE_GONE if a trim deletes the data blobs of its read token', async (context) => {
    const { world, log } = await written(context);
    world.dataBlobs.disturb = (call) => (call === 'read' ? pause(5000) : undefined);
    const refused = assert.rejects(readAll(log, { from: 1 }), { code: 'RANGE_GONE', message: /the first one is 61/ });
    await world.pass(1);
    await log.truncatePrefix(60);
    await world.pass(12_000);
    await refused;
  });
});

test('a flush copes with a large record in one log and 9 MB of tiny ones in another', async (context) => {
  const world = new FlushedLogs(context, 16 * 2 ** 20);
  await world.appendToTail('a', Buffer.alloc(4096));
  for (let count = 0; count < 10; count++) await world.appendToTail('m', ...Array(4500).fill(Buffer.alloc(200)));
  await world.pass(3000);
  assert.deepEqual([world.catalog.tailBytes, world.flusher.error], [0, null]);
});
