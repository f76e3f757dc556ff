/** Writers, consumer groups and followers of named logs in a real cluster that loses its leader. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { parseDeadLetter } from '../../src/apps/logs/format/dead-letter.ts';
import { encodeRead } from '../../src/apps/logs/format/queries.ts';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { withConnection } from '../../src/net/rpc/status-queries.ts';
import { openSecurity } from '../../src/net/security.ts';
import { Client } from '../../src/node/client/client.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { ANY_CLUSTER } from '../../src/wire/handshake.ts';
import { withCluster } from '../harness/cluster.ts';
import { sharedCluster } from './shared-cluster.ts';

const WRITERS = 3;
const RECORDS = 60;
const deadlineMillis = 60_000;
const JOBS = 60;
const isPoison = (index: number): boolean => index % 20 === 0;

describe('named logs on two workers', () => {
  const onCluster = sharedCluster({ scribes: 1, workers: 2, machine: 'scriptorium/logs' });

  test('a link that is full of waiting reads still takes appends', () =>
    onCluster(async (cluster) => {
      await using client = await Client.connect({ workers: [(await cluster.leader()).address] });
      await client.ready({ deadlineMillis });
      const query = encodeRead({ log: 'a', from: 1, sinceMillis: 0, limit: 1, waitMillis: 600_000 });
      const reads = Promise.all(Array.from({ length: 4096 }, () => client.read(query, { deadlineMillis: 600_000 })));
      await client.status({ deadlineMillis });
      await new NamedLogs(client, { deadlineMillis }).log('a').append(Buffer.from('woken'));
      assert.ok((await reads).every((page) => Buffer.from(page).includes('woken')));
    }));

  test('C01: exactly one of several writers wins each index of a named log, also when the leader is killed', () =>
    onCluster(async (cluster) => {
      const workers = cluster.workers.map(({ address }) => address);
      await using client = await Client.connect({ workers });
      const log = new NamedLogs(client, { deadlineMillis }).log('order-17');
      const written: string[] = [];
      const write = async (text: string): Promise<void> => {
        await using own = await Client.connect({ workers });
        const mine = new NamedLogs(own, { deadlineMillis }).log('order-17');
        for (let next = 1; next <= RECORDS; ) {
          try {
            const index = await mine.append(Buffer.from(text), { at: next });
            assert.equal(written[index], undefined, 'two writers won an index');
            written[index] = text;
            next = index + 1;
          } catch (error) {
            if (!isScriptoriumError(error) || error.nextIndex === undefined) throw error;
            next = error.nextIndex;
          }
        }
      };
      const stop = new AbortController();
      const followed: string[] = [];
      const follow = async (): Promise<void> => {
        for await (const { index, bytes } of log.follow({ signal: stop.signal })) {
          followed[index] = Buffer.from(bytes).toString();
          if (index === RECORDS) stop.abort();
        }
      };
      const all = Promise.all([follow(), ...Array.from({ length: WRITERS }, (_, at) => write(`writer ${at}`))]);
      all.catch(() => {}); // awaited below, unless something else fails first
      await until('a third of the records', () => (written.length > RECORDS / 3 ? true : undefined));
      await cluster.process((await cluster.leader()).id).killHard();
      await all;
      assert.equal(Object.keys(written).length, RECORDS);
      assert.deepEqual(followed, written);
    }));

  test('a consumer group acknowledges or dead-letters each job exactly once, also when the leader is killed', () =>
    onCluster(async (cluster) => {
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      const logs = new NamedLogs(client, { deadlineMillis: 60_000 });
      const jobs = logs.log('jobs');
      const group = jobs.group('mail', { ackMillis: 1000, maxDeliveries: 5, deadLetter: 'failed' });
      const stop = new AbortController();
      const settled: number[] = [];
      const consume = async (): Promise<void> => {
        for await (const message of group.consume({ max: 3, signal: stop.signal })) {
          assert.equal(Buffer.from(message.bytes).toString(), `job ${message.index}`);
          if (isPoison(message.index)) await message.release();
          else if (await message.ack()) settled.push(message.index);
        }
      };
      const all = Promise.all(Array.from({ length: 8 }, consume));
      all.catch(() => {}); // awaited below, unless something else fails first
      try {
        for (let index = 1; index <= JOBS; index++) {
          await jobs.append(Buffer.from(`job ${index}`));
          if (index === JOBS / 2) await cluster.process((await cluster.leader()).id).killHard();
        }
        await until('no lag', async () => ((await group.status())?.lag === 0 ? true : undefined));
      } finally {
        stop.abort();
        await all;
      }
      assert.ok(!settled.some(isPoison));
      for await (const { bytes } of logs.log('failed').read()) settled.push(parseDeadLetter(bytes).index);
      assert.deepEqual(
        settled.sort((one, other) => one - other),
        Array.from({ length: JOBS }, (_, position) => position + 1),
      );
    }));

  test('a burst of appends keeps its order when the leader is killed in the middle of it', () =>
    onCluster(async (cluster) => {
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      const log = new NamedLogs(client, { deadlineMillis }).log('import');
      const leader = cluster.process((await cluster.leader()).id);
      const record = Buffer.alloc(300_000);
      const appends = Array.from({ length: RECORDS }, () => log.append(record));
      await appends[0];
      await leader.killHard();
      assert.deepEqual(
        await Promise.all(appends),
        appends.map((_, at) => at + 1),
      );
    }));
});

// Followers of named logs in a real cluster.

const BYTE = Buffer.from('x');

test('thousands of followers on one client keep receiving records when their worker is cut off', (context) =>
  withCluster({ scribes: 1, workers: 2, machine: 'scriptorium/logs', relayed: 'all' }, async (cluster) => {
    const leader = await cluster.leader();
    const other = cluster.workers.find(({ id }) => id !== leader.id);
    assert.ok(other !== undefined);
    await using reader = await Client.connect({ workers: [leader.address] });
    await using writer = await Client.connect({ workers: [other.address] });
    const read = new NamedLogs(reader, { deadlineMillis });
    const written = new NamedLogs(writer, { deadlineMillis });
    const names = Array.from({ length: 5000 }, (_, at) => `log-${at}`);
    const follows = [read.follow({ prefix: 'log-4999' }), ...names.map((name) => read.log(name).follow())];
    const expect = async (index: number): Promise<void> => {
      for (const { value } of await Promise.all(follows.map((follow) => follow.next())))
        assert.equal(value?.index, index);
    };
    await Promise.all([expect(1), ...names.map((name) => read.log(name).append(BYTE))]);

    const second = expect(2);
    await read.log('log-0').status();
    cluster.split([leader.id]);
    await cluster.leader([leader.id]);
    await Promise.all([second, ...names.map((name) => written.log(name).append(BYTE))]);

    await context.test('closing the client ends all followers', async () => {
      const ends = Promise.all(follows.map((follow) => assert.rejects(follow.next(), { code: 'CLOSED' })));
      await reader.close();
      await ends;
    });
  }));

test("a client's certificate allows reading data blobs from the scribes only with a read token", (context) => {
  const workerFlags = ['--flushing', JSON.stringify({ flushMillis: 200 })];
  return Cluster.with(
    { scribes: 1, workers: 1, tls: true, machine: 'scriptorium/logs', workerFlags },
    async (cluster) => {
      const tls = await cluster.certify('client', 'reader');
      await using client = await Client.connect({ workers: [(await cluster.leader()).address], tls });
      const { mock } = context.mock.method(client, 'readRanges');
      const log = new NamedLogs(client, { deadlineMillis: 60_000 }).log('large');
      const records = Array.from({ length: 12 }, (_, number) => Buffer.alloc(700_000, `record ${number}`));
      for (const record of records) await log.append(record);
      await until('a read from the scribe', async () => {
        let count = 0;
        for await (const { bytes } of log.read()) assert.ok(records[count++]!.equals(bytes));
        assert.equal(count, records.length);
        return await mock.calls.at(-1)?.result?.catch(() => undefined);
      });
      const { security, release } = await openSecurity(tls);
      await withConnection(cluster.scribes[0]!.address, { clusterId: ANY_CLUSTER, security }, async (scribe) => {
        for (const call of [
          { kind: 'askReadTokenKey' },
          { kind: 'readBlob', id: 1, block: 0, blocks: 1 },
          { kind: 'readRanges', ranges: [{ dataBlob: 1, offset: 0, length: 1 }], mac: new Uint8Array(32) },
          { kind: 'keepOutOfLineValues', through: { index: 1, term: 1 } },
        ] as const)
          await assert.rejects(scribe.call(call), { code: 'FORBIDDEN' });
      }).finally(release);
    },
  );
});
