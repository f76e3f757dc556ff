/** Tests how HTTP streams and forks interact with consumer groups, on a real port without a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { ConsumerGroup } from '../../../src/apps/logs/client/consumer-group.ts';
import { parseDeadLetter } from '../../../src/apps/logs/format/dead-letter.ts';
import { decodeCatalog, encodeCatalogQuery } from '../../../src/apps/logs/format/queries.ts';
import type { LocalLogs } from '../logs/local-logs.ts';
import { appendToTail } from '../logs/local-logs.ts';
import { JSON_TYPE, localStreams, TEXT } from './local-streams.ts';

const MIB = 2 ** 20;
const ONCE = { maxDeliveries: 1, deadLetter: 'failed' };

async function failAll(group: ConsumerGroup) {
  for (const message of await group.receive({ max: 9 })) await message.release();
  assert.deepEqual(await group.receive(), []);
  return await group.status();
}

async function originals({ logs }: LocalLogs): Promise<string[]> {
  const found = [];
  for await (const { bytes } of logs.log('failed').read()) found.push(Buffer.from(parseDeadLetter(bytes).bytes));
  return found.map(String);
}

test('consumers end when the stream is closed and all its records are acknowledged', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 'jobs', { ...JSON_TYPE, 'stream-closed': 'true' }, '[1,2]');
  const group = local.logs.log('jobs').group('mail');
  const [held] = await group.receive();
  const seen: number[] = [];
  const consuming = (async () => {
    for await (const message of group.consume()) if (await message.ack()) seen.push(message.index);
  })();
  while (seen.length === 0) await turn();
  await held?.release();
  await consuming;
  assert.deepEqual(seen, [2, 1]);
  await assert.rejects(group.receive(), { code: 'LOG_CLOSED' });
});

test('a waiting consumer ends when its empty stream is closed', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 'quiet', TEXT);
  const waiting = local.logs.log('quiet').group('mail').consume().next();
  await ask('POST', 'quiet', { 'stream-closed': 'true' });
  assert.equal((await waiting).done, true);
});

test('a JSON stream accepts dead letters even if the original records are not JSON', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 'failed', JSON_TYPE);
  const log = local.logs.log('"deliveries":1,"json":');
  const texts = ['{"a":\n1} ', '1,"b":2', ''];
  await log.appendBatch(texts.map((text) => Buffer.from(text)));
  await failAll(log.group('mail', ONCE));
  assert.deepEqual(await originals(local), texts);
  const [first] = JSON.parse((await ask('GET', 'failed')).text);
  assert.deepEqual(first, { log: log.name, group: 'mail', index: 1, deliveries: 1, json: { a: 1 } });
});

test('dead letters of the longest record', async (context) => {
  const { local, ask } = await localStreams(context);
  const name = 'n'.repeat(200);
  const body = 'x'.repeat(16 * MIB);
  await ask('PUT', name, TEXT, body);
  await context.test('a record of 16 MiB becomes a dead letter', async () => {
    assert.equal((await failAll(local.logs.log(name).group('g'.repeat(200), ONCE)))?.deadLetters, 1);
    assert.ok((await originals(local)).join('') === body);
  });
  await context.test('a dead letter that would be too long is refused without failing its group', async () => {
    // A dead letter of a dead letter is longer by the names of the log and the group.
    const worse = 'w'.repeat(200);
    const worst = 'x'.repeat(200);
    await failAll(local.logs.log('failed').group('g'.repeat(200), { ...ONCE, deadLetter: worse }));
    const status = await failAll(local.logs.log(worse).group('g'.repeat(200), { ...ONCE, deadLetter: worst }));
    assert.deepEqual([status?.deadLetters, status?.refused], [0, 1]);
  });
});

test('forks and dead letters wait while too many records are in memory', async (context) => {
  const { local, ask } = await localStreams(context);
  const fork = (name: string) => ask('PUT', name, { 'stream-forked-from': '/v1/stream/source' });
  const tailBytes = () => decodeCatalog(local.ask(encodeCatalogQuery())).tailBytes;
  await ask('PUT', 'jobs', TEXT, 'job');
  await ask('PUT', 'source', TEXT);
  const records = Array(256).fill(Buffer.alloc(8192, 'x'));
  for (const at of [0, 64, 128, 192]) local.apply(appendToTail('source', records.slice(at, at + 64)));
  for (let number = 1; number < 32; number++) await fork(`fork${number}`);
  const bytes = tailBytes();
  const index = local.index;
  const waiting = fork('last');
  while (local.index === index) await turn();
  assert.equal((await failAll(local.logs.log('jobs').group('mail', ONCE)))?.refused, 1);
  assert.equal(tailBytes(), bytes);
  await local.logs.log('fork1').delete();
  assert.equal((await waiting).status, 201);
});
