/** Tests named logs that are spread over the shards of a named machine, through the library and over HTTP. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import type { NamedRecord } from '../../../src/apps/logs/client/prefix-follower.ts';
import { keyOfLog } from '../../../src/apps/logs/client/spread.ts';
import { StreamsHandler } from '../../../src/apps/streams/server.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { shardOf } from '../../../src/base/shard-of.ts';
import { sharded } from '../../../src/node/client/sharded.ts';
import { openHttp } from '../streams/http/ports.ts';
import { LocalLogs } from './local-logs.ts';

const SHARDS = 3;
const NAMES = Array.from({ length: 12 }, (_, number) => `log-${number}`);

function spread(context: TestContext) {
  const shards = Array.from({ length: SHARDS }, () => new LocalLogs());
  context.after(() => Promise.all(shards.map(({ server }) => server.stop())));
  const machine = sharded(
    'logs',
    shards.map(({ service }) => service),
  );
  return { shards, machine, logs: new NamedLogs(machine) };
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

const namesOfShard = (position: number): string[] => NAMES.filter((name) => shardOf(name, SHARDS) === position).sort();

test('the key of a log is the first text in braces, or else the whole name', () => {
  const keys = { orders: 'orders', '{a}-failed': 'a', 'x{a}{b}': 'a', '{}{a}': '{}{a}', '}a{': '}a{', '{{a}}': '{a' };
  for (const [name, key] of Object.entries(keys)) assert.equal(keyOfLog(name), key);
});

test('each log lives in the shard of its name, and the list has the logs of all shards in order', async (context) => {
  const { shards, logs } = spread(context);
  await Promise.all(NAMES.map((name) => logs.log(name).append(Buffer.from(name))));
  for (const [position, shard] of shards.entries()) {
    assert.notDeepEqual(namesOfShard(position), []);
    assert.deepEqual(await all(shard.logs.list()), namesOfShard(position));
  }
  assert.deepEqual(await all(logs.list()), NAMES.toSorted());
  assert.deepEqual(await all(logs.list({ prefix: 'log-1', after: 'log-1' })), ['log-10', 'log-11']);
  for (const name of NAMES) assert.equal(Buffer.from((await all(logs.log(name).read()))[0]!.bytes).toString(), name);
});

test('a follower gets the records of all shards, and resumes in each log after its last record', async (context) => {
  const { logs } = spread(context);
  const appendToAll = () => Promise.all(NAMES.map((name) => logs.log(name).append(Buffer.of(1))));
  async function follow(after: NamedRecord[], meanwhile = async (): Promise<unknown> => null): Promise<NamedRecord[]> {
    const records: NamedRecord[] = [];
    for await (const record of logs.follow({ after: after.values() })) {
      if (records.push(record) === NAMES.length) await meanwhile();
      if (records.length === 2 * NAMES.length) break;
    }
    return records;
  }
  const placesOf = (records: NamedRecord[]) => records.map(({ log, index }) => `${log} ${index}`).sort();
  const expected = (...indexes: number[]) => NAMES.flatMap((name) => indexes.map((at) => `${name} ${at}`)).sort();
  await appendToAll();
  const first = await follow([], appendToAll);
  assert.deepEqual(placesOf(first), expected(1, 2));
  await appendToAll();
  assert.deepEqual(placesOf(await follow(first, appendToAll)), expected(3, 4));
});

test('a follower throws the error of any shard', async (context) => {
  const { shards, logs } = spread(context);
  shards[2]!.service.read = () => Promise.reject(new ScriptoriumError('NO_SUCH_MACHINE', 'deleted'));
  await assert.rejects(all(logs.follow()), { code: 'NO_SUCH_MACHINE' });
});

test('a second log in an operation must have the same key, even if it happens to be in the same shard', async (context) => {
  const { logs } = spread(context);
  const [name, neighbour] = namesOfShard(0) as [string, string];
  const log = logs.log(name);
  await log.append(Buffer.from('job'));
  const { logId, index } = (await all(log.read()))[0]!;
  const refusal = { code: 'BAD_OPTION', message: /can be in different shards; give both names the same key/ };
  const basedOn = { log: name, logId, index };
  await assert.rejects(logs.log(neighbour).append(Buffer.of(1), { basedOn }), refusal);
  await assert.rejects(logs.log(neighbour).setCursor('reader', 1, { basedOn }), refusal);
  assert.throws(() => log.group('mail', { maxDeliveries: 1, deadLetter: neighbour }), refusal);

  assert.equal(await logs.log(`{${name}}-copy`).append(Buffer.of(1), { basedOn }), 1);
  const group = log.group('mail', { maxDeliveries: 1, deadLetter: `{${name}}-failed` });
  await (await group.receive())[0]!.release();
  assert.deepEqual(await group.receive(), []);
  assert.equal((await logs.log(`{${name}}-failed`).status()).lastIndex, 1);
});

test('a stream over HTTP is the log of the same name, and can be forked only under the same key', async (context) => {
  const { shards, machine } = spread(context);
  const handler = new StreamsHandler(machine);
  const port = await openHttp(
    context,
    {},
    (exchange) => handler.handle(exchange),
    () => handler.close(),
  );
  async function ask(method: string, name: string, body: string | null = null, headers = {}): Promise<string> {
    const request = { method, body, headers: { 'content-type': 'text/plain', ...headers } };
    const response = await fetch(`http://${port.address}/v1/stream/${encodeURIComponent(name)}`, request);
    return `${response.status} ${await response.text()}`.trim();
  }
  for (const name of NAMES) {
    assert.equal(await ask('PUT', name), '201');
    assert.equal(await ask('POST', name, name), '204');
    assert.equal(await ask('GET', name), `200 ${name}`);
    assert.equal(await ask('HEAD', name), '200');
  }
  for (const [position, shard] of shards.entries())
    assert.deepEqual(await all(shard.logs.list()), namesOfShard(position));

  const fork = { 'stream-forked-from': '/v1/stream/log-1' };
  assert.match(await ask('PUT', 'copy', null, fork), /^400 not executed: a fork must be in the shard of its source/);
  assert.equal(await ask('PUT', '{log-1}-copy', null, fork), '201');
  assert.equal(await ask('GET', '{log-1}-copy'), '200 log-1');
  for (const name of NAMES) assert.equal(await ask('DELETE', name), '204');
});
