/** Tests the hints with which a worker reads only a part of a long extent. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Seams } from '../../../src/apps/logs/state/tiers/seams.ts';
import { fc } from '../../harness/property.ts';
import { FlushedLogs } from './flushed-logs.ts';

const recordOf = (index: number, bytes: number): Buffer => Buffer.alloc(bytes, `${index};`);

test('any part of a log is read rightly, whichever parts were read before', async (context) => {
  const world = new FlushedLogs(context, 2 ** 20);
  const log = world.logs.log('a');
  const written: (readonly [index: number, millis: number, text: string])[] = [];
  for (let round = 0; round < 40; round++) {
    const sizes = Array.from({ length: 150 }, (_, at) => (at === 70 && round % 5 === 0 ? 30_000 : (at * round) % 900));
    const records = sizes.map((size, at) => recordOf(written.length + at + 1, size));
    await world.appendToTail('a', ...records);
    for (const record of records) written.push([written.length + 1, world.now, String(record)]);
    await world.pass(7);
  }
  await world.pass(5000);
  await log.truncatePrefix(33);
  const from = fc.integer({ min: 34, max: written.length });
  await fc.assert(
    fc.asyncProperty(from, fc.constantFrom(1, 1, 2, 30, 200, 3000), async (from, limit) => {
      const found = [];
      for await (const { index, timestampMillis, bytes } of log.read({ from, limit }))
        found.push([index, timestampMillis, String(bytes)]);
      assert.deepEqual(found, written.slice(from - 1, from - 1 + limit));
    }),
    { numRuns: 300 },
  );
});

test('only the first `get` of an extent reads all of it', async (context) => {
  const world = new FlushedLogs(context, 2 ** 20);
  const log = world.logs.log('a');
  await log.appendBatch(Array.from({ length: 900 }, (_, at) => recordOf(at + 1, 1000)));
  const reads = context.mock.method(world.dataBlobs, 'read').mock;
  for (const index of [450, 1, 900, 333]) assert.deepEqual(await log.get(index), recordOf(index, 1000));
  const [first, ...later] = reads.calls.map((call) => call.arguments[2]);
  assert.equal(first, 900 * 1012);
  assert.deepEqual(
    later.map((bytes) => bytes < 10 * 1024),
    [true, true, true],
  );
});

test('a reader that keeps up gets an extent from the newest append that has its record', () => {
  const seams = new Seams();
  const extent = { dataBlob: 7, offset: 100, firstIndex: 1, count: 30, bytes: 3000, oldestMillis: 5 };
  seams.note(6, 1100, 11, 4);
  seams.note(7, 1100, 11, 6);
  seams.note(7, 2100, 21, 8);
  seams.note(7, 3500, 4, 9); // in the extent of another log
  assert.deepEqual(seams.endOf(extent, 10), extent);
  assert.deepEqual(
    [11, 20, 21, 30].map((index) => seams.endOf(extent, index)),
    [11, 11, 21, 21].map((firstIndex) => ({
      dataBlob: 7,
      offset: 100 * firstIndex,
      firstIndex,
      count: 31 - firstIndex,
      bytes: 3100 - 100 * firstIndex,
      oldestMillis: firstIndex === 11 ? 6 : 8,
    })),
  );
  for (let later = 0; later < 20_000; later++) seams.note(8, later, later, 9);
  assert.deepEqual(seams.endOf(extent, 30), extent);
});
