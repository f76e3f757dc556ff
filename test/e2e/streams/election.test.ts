/** Runs the unmodified client of Durable Streams against a learner while the leader is killed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DurableStream, IdempotentProducer, stream } from '@durable-streams/client';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { Client } from '../../../src/node/client/client.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { withCluster } from '../../harness/cluster.ts';

const ROUNDS = 20;
/** The round during which the leader is killed. Its batches are larger than a command. */
const FATAL = { round: 10, messages: 3000 };

test('HTTP requests to streams wait through an election without failing', (context) =>
  withCluster({ scribes: 1, workers: 2, machine: 'scriptorium/logs' }, async (cluster) => {
    const leader = await cluster.leader();
    const other = cluster.workers.find(({ id }) => id !== leader.id);
    assert.ok(other !== undefined);
    const url = `http://${other.http}/v1/stream/s`;
    const failures: unknown[] = [];
    const watched: typeof fetch = async (...request) => {
      const response = await fetch(...request);
      if (response.status >= 500) failures.push(response.status);
      return response;
    };
    const handle = await DurableStream.create({ url, contentType: 'application/json', fetch: watched });
    const producer = new IdempotentProducer(handle, 'p', { fetch: watched, onError: (error) => failures.push(error) });
    const read: number[] = [];
    const reading = (async () => {
      const events = await stream<{ number: number }>({ url, live: 'sse', fetch: watched });
      for await (const { number } of events.jsonStream()) read.push(number);
    })();
    reading.catch(() => {}); // awaited below, unless something else fails first
    const written: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const isFatal = round === FATAL.round;
      if (isFatal) await fetch(`${url}-brief`, { method: 'PUT', headers: { 'stream-ttl': '1' } });
      for (let left = isFatal ? FATAL.messages : 5; left > 0; left--)
        producer.append(JSON.stringify({ number: written.push(written.length) - 1, padding: ' '.repeat(1000) }));
      await Promise.all([producer.flush(), isFatal && cluster.process(leader.id).killHard()]);
    }
    await producer.close();
    assert.deepEqual(failures, []);
    await reading;
    assert.deepEqual(read, written);

    await context.test('the new leader deletes a stream that has expired', async () => {
      await using client = await Client.connect({ workers: [other.address] });
      await until('the end of a stream that nobody asks for', async () => {
        for await (const name of new NamedLogs(client).list()) if (name !== 's') return undefined;
        return true;
      });
    });
  }));
