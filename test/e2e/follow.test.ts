/** Followers of named logs in a real cluster. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { encodeRead } from '../../src/apps/logs/format/queries.ts';
import { Client } from '../../src/node/client/client.ts';
import { withCluster } from '../harness/cluster.ts';

const deadlineMillis = 60_000;
const BYTE = Buffer.from('x');

test('more followers than a link has requests outlive a worker that is cut off, and end with their client', () =>
  withCluster({ scribes: 1, workers: 2, machine: 'scriptorium/logs', relayed: 'all' }, async (cluster) => {
    const leader = await cluster.leader();
    const other = cluster.workers.find(({ id }) => id !== leader.id);
    assert.ok(other !== undefined);
    await using reader = await Client.connect({ workers: [leader.address] });
    await using writer = await Client.connect({ workers: [other.address] });
    const [read, written] = [new NamedLogs(reader, { deadlineMillis }), new NamedLogs(writer, { deadlineMillis })];
    const names = Array.from({ length: 10_000 }, (_, at) => `log-${at}`);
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

    const ends = Promise.all(follows.map((follow) => assert.rejects(follow.next(), { code: 'CLOSED' })));
    await reader.close();
    await ends;
  }));

test('a link that is full of waiting reads still takes appends', () =>
  withCluster({ scribes: 1, workers: 1, machine: 'scriptorium/logs' }, async (cluster) => {
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    await client.ready({ deadlineMillis });
    const query = encodeRead({ log: 'a', from: 1, sinceMillis: 0, limit: 1, waitMillis: 600_000 });
    const reads = Promise.all(Array.from({ length: 4096 }, () => client.read(query, { deadlineMillis: 600_000 })));
    await client.status();
    await new NamedLogs(client, { deadlineMillis }).log('a').append(Buffer.from('woken'));
    assert.ok((await reads).every((page) => Buffer.from(page).includes('woken')));
  }));
