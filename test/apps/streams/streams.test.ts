/**
 * Tests what the conformance suite of Durable Streams leaves out: extensions, the Node client on the same logs,
 * snapshots and failures. The tests use a real port without a cluster.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { DurableStream, IdempotentProducer } from '@durable-streams/client';
import { PART_BYTES } from '../../../src/apps/logs/format/flushed-page.ts';
import { isJson, joinMessages, splitMessages } from '../../../src/apps/logs/format/json.ts';
import { QUERY } from '../../../src/apps/logs/format/queries.ts';
import { STREAM_STATUS } from '../../../src/apps/logs/format/streams.ts';
import { Producers } from '../../../src/apps/logs/state/producers.ts';
import { StreamStore } from '../../../src/apps/streams/store.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { fc } from '../../harness/property.ts';
import { LocalLogs } from '../logs/local-logs.ts';
import { JSON_TYPE, localStreams, producer, TEXT } from './local-streams.ts';

const BYTES = { 'content-type': 'application/octet-stream' };
const ZERO = '0000000000000000_0000000000000000';

test('the Node client and HTTP share the records and the fence of a log', async (context) => {
  const { local, ask } = await localStreams(context);
  const log = local.logs.log('a/b?c');
  await log.append(Buffer.from('one '));
  assert.equal((await ask('POST', 'a/b%3Fc', BYTES, 'two')).status, 204);
  assert.equal((await ask('GET', 'a/b%3Fc')).text, 'one two');
  assert.equal((await log.status()).lastIndex, 2);
  await log.acquire();
  assert.equal((await ask('POST', 'a/b%3Fc', BYTES, 'three')).status, 409);
  assert.equal((await ask('DELETE', 'a/b%3Fc')).status, 409);
});

test('the Node client obeys the JSON type and the closure of a stream', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 'json', JSON_TYPE, '[1]');
  const json = local.logs.log('json');
  await assert.rejects(json.appendBatch([Buffer.from('2'), Buffer.from('3,4')]), { code: 'BAD_OPTION' });
  await json.append(Buffer.from('[5]'));
  await ask('POST', 'json', { 'stream-closed': 'true' });
  await assert.rejects(json.append(Buffer.from('6')), { code: 'LOG_CLOSED' });
  assert.equal((await ask('GET', 'json')).text, '[1,[5]]');
});

test('a JSON array is split into messages without rewriting their text', async (context) => {
  const { ask } = await localStreams(context);
  await ask('PUT', 'json', JSON_TYPE, ' [9007199254740993 , {"a": 1.0, "a": "],\\"\\u00e9"}]\n');
  assert.equal((await ask('GET', 'json')).text, '[9007199254740993,{"a": 1.0, "a": "],\\"\\u00e9"}]');
  fc.assert(
    fc.property(fc.array(fc.jsonValue()), fc.nat(2), (values, indent) => {
      const messages = splitMessages(Buffer.from(JSON.stringify(values, null, indent)), 1000) ?? [];
      assert.equal(messages.length, values.length);
      assert.equal(JSON.stringify(JSON.parse(String(joinMessages(messages)))), JSON.stringify(values));
    }),
  );
});

test('only one of several appends at an offset wins, and the others get the tail', async (context) => {
  const { ask } = await localStreams(context);
  const { offset } = await ask('PUT', 's', TEXT, 'a');
  const answers = await Promise.all([1, 2, 3].map(() => ask('POST', 's', { ...TEXT, 'if-match': `"${offset}"` }, 'b')));
  assert.deepEqual(answers.map(({ status }) => status).sort(), [204, 412, 412]);
  const read = await ask('GET', 's');
  assert.equal(read.text, 'ab');
  for (const answer of answers) assert.equal(answer.offset, read.offset);
  assert.equal((await ask('POST', 's', { ...TEXT, 'if-match': read.header('etag') }, 'c')).status, 204);
});

test('a recreated stream refuses an offset of the deleted stream', async (context) => {
  const { ask } = await localStreams(context);
  const { offset } = await ask('PUT', 's', TEXT, 'old');
  await ask('DELETE', 's');
  await ask('PUT', 's', TEXT, 'new');
  assert.equal((await ask('GET', `s?offset=${offset}`)).status, 410);
  assert.equal((await ask('POST', 's', { ...TEXT, 'if-match': offset }, 'x')).status, 412);
});

test('a read at an offset plus 1 skips no record', async (context) => {
  const { ask } = await localStreams(context);
  const answers = [await ask('PUT', 's', TEXT), await ask('POST', 's', TEXT, 'a'), await ask('POST', 's', TEXT, 'b')];
  const plusOne = (offset: string) => offset.replace(/\d+$/, (position) => `${Number(position) + 1}`.padStart(16, '0'));
  const texts = answers.map(async ({ offset }) => (await ask('GET', `s?offset=${plusOne(offset)}`)).text);
  assert.deepEqual(await Promise.all(texts), ['ab', 'b', '']);
});

test('a fork accepts only the offsets of its source that it has inherited', async (context) => {
  const { ask } = await localStreams(context);
  const from = (source: string) => ({ 'stream-forked-from': `/v1/stream/${source}` });
  const shared = await ask('PUT', 'root', TEXT, 'a');
  await ask('PUT', 'fork', from('root'));
  const ofPredecessor = await ask('POST', 'fork', TEXT, 'old');
  await ask('DELETE', 'fork');
  await ask('POST', 'root', TEXT, 'b');
  await ask('PUT', 'fork', from('root'));
  const notInherited = await ask('POST', 'root', TEXT, 'c');
  await ask('POST', 'fork', TEXT, 'new');
  await ask('PUT', 'next', from('fork'));
  for (const name of ['fork', 'next']) {
    assert.equal((await ask('GET', `${name}?offset=${shared.offset}`)).text, 'bnew');
    for (const { offset } of [ofPredecessor, notInherited])
      assert.equal((await ask('GET', `${name}?offset=${offset}`)).status, 410);
  }
});

test('retention over HTTP', async (context) => {
  const { local, ask } = await localStreams(context);
  const { offset } = await ask('PUT', 's', { ...TEXT, 'stream-retention-seconds': '60' }, 'a');
  const log = local.logs.log('s');
  await context.test('PUT sets the retention, and conflicts with a different retention', async () => {
    assert.deepEqual((await log.status()).retention, { maxAgeMillis: 60_000 });
    assert.equal((await ask('PUT', 's', TEXT)).status, 200);
    assert.equal((await ask('PUT', 's', { ...TEXT, 'stream-retention-seconds': '1' })).status, 409);
  });
  await context.test('PATCH replaces the retention', async () => {
    assert.equal((await ask('PATCH', 's', { 'stream-retention-bytes': '99' })).status, 204);
    assert.deepEqual((await log.status()).retention, { maxBytes: 99 });
    assert.equal((await ask('HEAD', 's')).header('stream-retention-bytes'), '99');
  });
  await context.test('a read at a trimmed offset gets 410 with the earliest offset', async () => {
    await ask('POST', 's', TEXT, 'b');
    await log.truncatePrefix(1);
    const gone = await ask('GET', `s?offset=${ZERO}`);
    assert.deepEqual([gone.status, gone.header('stream-earliest-offset')], [410, offset]);
    assert.equal((await ask('GET', 's?offset=-1')).text, 'b');
  });
  await context.test('a fork at a trimmed offset gets 410', async () => {
    assert.equal(
      (await ask('PUT', 'f', { 'stream-forked-from': '/v1/stream/s', 'stream-fork-offset': ZERO })).status,
      410,
    );
  });
});

test('a malformed request gets a 4xx status and writes nothing to the log', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 's', JSON_TYPE);
  const before = local.index;
  const cases: [number, ...Parameters<typeof ask>][] = [
    [400, 'PUT', 'x'.repeat(201)],
    [400, 'PUT', 'a%20b'],
    [400, 'PUT', '%ff'],
    [400, 'PUT', 't', { 'content-type': 'text' }],
    [400, 'PUT', 't', { 'stream-ttl': '9007199254740992' }],
    [400, 'PUT', 't', { 'stream-expires-at': '2999-02-30T00:00:00Z' }],
    [400, 'PUT', 't', { 'stream-expires-at': '2999-13-01T00:00:00Z' }],
    [400, 'PUT', 't', { 'stream-retention-bytes': '-1' }],
    [400, 'PATCH', 's'],
    [400, 'POST', 's', JSON_TYPE, '[1,]'],
    [400, 'POST', 's', JSON_TYPE, Buffer.from([0x22, 0xff, 0x22])],
    [400, 'POST', 's', { ...JSON_TYPE, 'if-match': 'W/"1"' }, '1'],
    [400, 'POST', 's', { ...JSON_TYPE, 'stream-seq': 'x'.repeat(256) }, '1'],
    [400, 'POST', 's', producer(0, 0, 'é'), '1'],
    [413, 'POST', 's', JSON_TYPE, `[${'1,'.repeat(250_000)}1]`],
    [400, 'GET', 's?offset=0000000000000000_0000000000000002'],
    [400, 'GET', 's?offset=-1&live=yes'],
  ];
  for (const [status, ...request] of cases)
    assert.equal((await ask(...request)).status, status, JSON.stringify(request).slice(0, 99));
  assert.equal(local.index, before);
});

test('a snapshot keeps producers, sequences, deadlines and deleted sources', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 'source', TEXT, 'abc');
  const from = { 'stream-forked-from': '/v1/stream/source', 'stream-fork-offset': ZERO, 'stream-fork-sub-offset': '2' };
  await ask('PUT', 'fork', { ...from, 'stream-ttl': '100' });
  await ask('POST', 'fork', { ...producer(3, 0), 'stream-seq': 'm' }, 'x');
  await ask('DELETE', 'source');
  const snapshot = local.snapshot();
  local.restart();
  assert.deepEqual(local.snapshot(), snapshot);
  assert.equal((await ask('POST', 'fork', producer(3, 0), 'x')).status, 204);
  assert.equal((await ask('POST', 'fork', producer(2, 0), 'x')).status, 403);
  assert.equal((await ask('POST', 'fork', { ...TEXT, 'stream-seq': 'a' }, 'x')).status, 409);
  assert.equal((await ask('GET', 'fork')).text, 'abx');
  assert.equal((await ask('GET', 'source')).status, 410);
  local.now += 110_000;
  assert.equal((await ask('POST', 'fork', TEXT, 'late')).status, 404);
  assert.equal((await ask('GET', 'source')).status, 404);
});

test('many reads renew a TTL with one entry', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 's', { ...TEXT, 'stream-ttl': '1000' });
  const before = local.index;
  local.now += 900_000;
  for (let count = 0; count < 20; count++) await ask('GET', 's');
  assert.equal(local.index, before + 1);
  local.now += 900_000;
  assert.equal((await ask('POST', 's', TEXT, 'still there')).status, 204);
});

test('appends of a producer that arrive out of order are stored in order', async (context) => {
  const { ask } = await localStreams(context);
  await ask('PUT', 's', TEXT);
  for (const epoch of [0, 1]) {
    const answers = [3, 1, 2, 0].map((sequence) => ask('POST', 's', producer(epoch, sequence), `${sequence}`));
    for (const { status } of await Promise.all(answers)) assert.equal(status, 200);
  }
  assert.equal((await ask('GET', 's')).text, '01230123');
});

test('a stream forgets only a producer that was silent for an hour', () => {
  const producers = new Producers();
  const first = (id: string) => ({ id, epoch: 0, sequence: 0 });
  const limit = 10_000;
  for (let count = 0; count < limit; count++) producers.accept(first(`${count}`), count, limit);
  assert.equal(producers.check(first('new'), 3_599_999, limit)?.[0], STREAM_STATUS.tooManyProducers);
  assert.equal(producers.check(first('new'), 3_600_000, limit), null);
  producers.accept(first('new'), 3_600_000, limit);
  assert.equal(producers.check(first('1'), 3_600_000, limit)?.[0], STREAM_STATUS.duplicate);
  assert.equal(producers.check({ ...first('0'), sequence: 1 }, 3_600_000, limit)?.[0], STREAM_STATUS.gap);
});

test('batches of the official producer that exceed a command are stored whole', async (context) => {
  const { local, url } = await localStreams(context);
  const stream = await DurableStream.create({ url: url('s'), contentType: 'application/json' });
  const errors: Error[] = [];
  const writer = new IdempotentProducer(stream, 'p', { onError: (error) => errors.push(error) });
  const messages = Array.from({ length: 3000 }, (_, count) => `${count}`.padEnd(1000));
  for (const message of messages) writer.append(JSON.stringify(message));
  await writer.flush();
  assert.deepEqual(errors, []);
  const stored: unknown[] = [];
  for await (const { bytes } of local.logs.log('s').read()) stored.push(JSON.parse(Buffer.from(bytes).toString()));
  assert.deepEqual(stored, messages);
});

test('a body of up to 16 MiB is one record', async (context) => {
  const { local, ask } = await localStreams(context);
  const text = `${'€'.repeat((2 ** 24 - 1) / 3)}.`;
  assert.equal((await ask('PUT', 's', TEXT, 'before')).status, 201);
  assert.equal((await ask('POST', 's', TEXT, text)).status, 204);
  assert.ok((await ask('GET', 's')).text === `before${text}`);
  assert.equal((await local.logs.log('s').status()).lastIndex, 2);
});

test('an append that fails in the log', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 's', TEXT);
  const { propose } = local.service;
  const failOnce = (code: 'SESSION_EXPIRED' | 'NO_LEADER'): void => {
    local.service.propose = async (command, options) => {
      local.service.propose = propose;
      if (code === 'SESSION_EXPIRED') await propose(command, options);
      throw new ScriptoriumError(code, 'as the test wants');
    };
  };
  await context.test('is retried if there was no leader', async () => {
    failOnce('NO_LEADER');
    assert.equal((await ask('POST', 's', TEXT, 'a')).status, 204);
  });
  await context.test("is stored once if a producer's answer was lost", async () => {
    failOnce('SESSION_EXPIRED');
    assert.equal((await ask('POST', 's', producer(0, 0), 'b')).status, 204);
  });
  await context.test('gets 504 if its answer was lost and it has no producer', async () => {
    failOnce('SESSION_EXPIRED');
    const unknown = await ask('POST', 's', TEXT, 'c');
    assert.deepEqual([unknown.status, unknown.text.split(':')[0]], [504, 'outcome unknown']);
    assert.equal((await ask('GET', 's')).text, 'abc');
  });
  await context.test('gets 507 if memory is full, while DELETE still works', async () => {
    local.isFull = true;
    assert.equal((await ask('POST', 's', TEXT, 'd')).status, 507);
    assert.equal((await ask('DELETE', 's')).status, 204);
  });
});

test('an append is retried after a full queue or an expired session', async (context) => {
  const { local, ask } = await localStreams(context);
  await ask('PUT', 's', TEXT);
  const { propose } = local.service;
  const codes = (['OVERLOADED', 'DEADLINE_BEFORE_SEND', 'SESSION_EXPIRED'] as const).values();
  local.service.propose = async (...call) => {
    const { value: code } = codes.next();
    if (code !== undefined) throw new ScriptoriumError(code, 'refused', { outcome: 'not-executed' });
    return await propose(...call);
  };
  assert.equal((await ask('POST', 's', TEXT, 'once')).status, 204);
  assert.equal((await ask('GET', 's')).text, 'once');
});

test('isJson accepts exactly what JSON.parse accepts', () => {
  const parses = (text: string): boolean => {
    try {
      return JSON.parse(text) !== undefined;
    } catch {
      return false;
    }
  };
  const token = fc.constantFrom(...'[]{}",: \n\t\f\\u01-+.eEaé', '', 'true', 'nul', '"k":', '\\u00aF', '""');
  const changed = fc
    .tuple(fc.json(), fc.nat(40), fc.nat(1), token)
    .map(([text, at, cut, part]) => text.slice(0, at) + part + text.slice(at + cut));
  const texts = fc.oneof(changed, fc.string({ unit: token, maxLength: 7 }));
  fc.assert(
    fc.property(texts, (text) => isJson(Buffer.from(text)) === parses(text)),
    { numRuns: 30_000 },
  );
});

test('isJson checks JSON that is nested 200,000 levels deep', () => {
  const deep = `${'[{"a":'.repeat(100_000)}1${'}]'.repeat(100_000)}`;
  assert.deepEqual(
    [deep, deep.slice(0, -1), `${deep.slice(0, -1)}}`].map((text) => isJson(Buffer.from(text))),
    [true, false, false],
  );
});

test('isJson refuses a string that is not UTF-8', () => {
  assert.equal(isJson(Uint8Array.of(0x22, 0xff, 0x22)), false);
});

for (const [way, hasReadTokens, waitMillis] of [
  ['from the scribes', true, 0],
  ['from the worker', false, 0],
  ['live', true, 1000],
] as const)
  test(`only two readers at a time fetch a long record ${way}`, async () => {
    const { logs, service, dataBlobs } = new LocalLogs();
    const record = randomBytes(PART_BYTES + 1);
    await logs.log('s').append(record);
    let release = (): void => {};
    const released = new Promise<void>((resolve) => (release = resolve));
    dataBlobs.disturb = () => released;
    let parts = 0;
    const store = new StreamStore({
      ...service,
      ...(hasReadTokens && { readRanges: dataBlobs.readRanges }),
      read(query, options) {
        if (query[0] === QUERY.part) parts++;
        return service.read(query, options);
      },
    });
    const pages = Array.from({ length: 5 }, () => store.page('s', 1, 1, waitMillis, { isAborted: false }));
    await turn();
    // A reader asks the worker for one part at a time, but asks the scribes for both parts at once.
    assert.deepEqual([parts, dataBlobs.readTokensUsed], way === 'from the scribes' ? [0, 4] : [2, 0]);
    release();
    for (const { records } of await Promise.all(pages)) assert.ok(record.equals(records[0]!.bytes));
  });
