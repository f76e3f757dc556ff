/** Named logs in a real cluster, whose leader dies while writers compete. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';

const WRITERS = 3;
const RECORDS = 60;
const deadlineMillis = 60_000;

test('C01: one of several writers wins each index, and readers see what it wrote, over a killed leader', () =>
  withCluster({ scribes: 1, workers: 2, machine: 'scriptorium/logs' }, async (cluster) => {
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
