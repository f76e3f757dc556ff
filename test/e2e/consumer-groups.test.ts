/** A consumer group in a real cluster, whose leader dies while consumers work and wait. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { parseDeadLetter } from '../../src/apps/logs/format/dead-letter.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';

const JOBS = 60;
const isPoison = (index: number): boolean => index % 20 === 0;

test('each job is acknowledged once or a dead letter once, over a killed leader', () =>
  withCluster({ scribes: 1, workers: 2, machine: 'scriptorium/logs' }, async (cluster) => {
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
