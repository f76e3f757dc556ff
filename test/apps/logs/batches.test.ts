/** Tests `readBatches`, and that the records which a reader keeps neither change nor keep much memory alive. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { LogRecord } from '../../../src/apps/logs/format/queries.ts';
import { FlushedLogs } from './flushed-logs.ts';

async function allOf<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** Writes records of mixed sizes. The last of them stays in memory, and the others go to data blobs. */
async function written(context: TestContext) {
  const world = new FlushedLogs(context, 512 * 1024);
  const log = world.logs.log('a');
  const sizes = [...Array(100).fill(256), 0, 1, 3000, 3000, 3000, 9000, 10, 70_000, 70_000, 300, 400_000];
  const sent: Buffer[] = [];
  for (let round = 0; round < 5; round++) {
    const records = sizes.map((size, position) => Buffer.alloc(size, `${round}:${position};`));
    await log.appendBatch(records);
    sent.push(...records);
    await world.pass(1);
  }
  sent.push(Buffer.alloc(3 * 2 ** 20, 'long'), Buffer.from('in memory'));
  for (const record of sent.slice(-2)) await log.append(record);
  return { world, log, sent };
}

const summaryOf = ({ bytes, ...place }: LogRecord) => ({ ...place, length: bytes.length });

test('batches are never empty, and have the records that read yields for the same options', async (context) => {
  const { world, log } = await written(context);
  for (const options of [{}, { from: 7, limit: 300 }, { since: world.now - 2 }, { limit: 1 }, { from: 558 }]) {
    const batches = await allOf(log.readBatches(options));
    assert.ok(batches.every(({ length }) => length > 0));
    assert.deepEqual(batches.flat().map(summaryOf), (await allOf(log.read(options))).map(summaryOf));
  }
  assert.deepEqual(await allOf(world.logs.log('absent').readBatches()), []);
  assert.throws(() => log.readBatches({ limit: 0 }), { code: 'BAD_OPTION' });
});

for (const [method, readAll] of Object.entries({
  read: (world: FlushedLogs) => allOf(world.logs.log('a').read()),
  readBatches: async (world: FlushedLogs) => (await allOf(world.logs.log('a').readBatches())).flat(),
}))
  test(`a record from ${method} outlives the memory that it arrived in, and keeps little alive`, async (context) => {
    const { world, sent } = await written(context);
    const records = await readAll(world);
    assert.ok(world.dataBlobs.readTokensReleased > 0);
    assert.equal(records.length, sent.length);
    for (const { index, bytes } of records) {
      assert.ok(sent[index - 1]!.equals(bytes), `record ${index} has changed`);
      assert.ok(bytes.buffer.byteLength <= Math.max(8192, 4 * bytes.length), `record ${index} keeps too much memory`);
    }
  });

test('if a decoder throws, the records before the refused one are yielded first', async (context) => {
  const { logs } = new FlushedLogs(context, 512 * 1024);
  await logs.log('a').appendBatch(['1', '2', 'no JSON', '4'].map((text) => Buffer.from(text)));
  const batches = logs.log('a', (bytes): number => JSON.parse(Buffer.from(bytes).toString())).readBatches();
  const { value: first } = await batches.next();
  assert.deepEqual(
    (first ?? []).map(({ value }) => value),
    [1, 2],
  );
  await assert.rejects(batches.next(), SyntaxError);
});

test('small records from data blobs come in short batches, with their indexes and times', async (context) => {
  const world = new FlushedLogs(context, 512 * 1024);
  const log = world.logs.log('a');
  const sent = Array.from({ length: 12_000 }, (_, position) => Buffer.alloc(100, `${position};`));
  for (let at = 0; at < sent.length; at += 3000) {
    await log.appendBatch(sent.slice(at, at + 3000));
    await world.pass(1);
  }
  // A read since a given time is delivered by the worker, which decodes the records with other code.
  const expected = (await allOf(log.read({ since: 1 }))).map(summaryOf);
  for (const from of [1, 700, 3001]) {
    const batches = await allOf(log.readBatches({ from }));
    assert.ok(batches[0]!.length > 0 && batches[0]!.length < 600, `the first batch has ${batches[0]!.length} records`);
    assert.deepEqual(batches.flat().map(summaryOf), expected.slice(from - 1));
    assert.ok(batches.flat().every(({ index, bytes }) => sent[index - 1]!.equals(bytes)));
  }
});
