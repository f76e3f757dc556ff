/** Synthetic load is logged like commands, is seen by nothing that reads commands, and is not left on the disks unasked. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Client } from '../../../src/node/client/client.ts';
import { committedCommands } from '../../../src/ops/operator/control/committed-commands.ts';
import type { WorkerNode } from '../../../src/start-worker.ts';
import { ask, seatCluster } from './seat-cluster.ts';

const TIMEOUT = { deadlineMillis: 600_000 };
const bytes = (text: string): Buffer => Buffer.from(text);

async function clientOf(context: TestContext, worker: WorkerNode): Promise<Client> {
  const client = await Client.connect({ workers: [worker.address], responseTimeoutMillis: 60_000 });
  context.after(() => client.close());
  return client;
}

describe('synthetic', () => {
  it('is durable, and neither the state machine nor the change feed sees it', async (context) => {
    const { scribe, contacts, startWorker } = await seatCluster(context);
    const worker = await startWorker();
    const client = await clientOf(context, worker);
    await client.ready(TIMEOUT);
    const [one, , two] = await Promise.all([
      client.proposeSynthetic(bytes('1A'), TIMEOUT),
      client.propose(bytes('1B'), TIMEOUT),
      client.proposeSynthetic(bytes('1C'), TIMEOUT),
    ]);
    assert.deepEqual([two.index, two.result.length], [one.index + 1, 0]);
    assert.ok(scribe.status().durableIndex >= two.index);
    assert.deepEqual(await Promise.all(['1A', '1B', '1C'].map((seat) => ask(worker, seat))), [
      'false',
      'true',
      'false',
    ]);
    const fed: string[] = [];
    for await (const { command } of committedCommands({ clusterId: contacts.clusterId, scribes: contacts.scribes }))
      fed.push(Buffer.from(command).toString());
    assert.deepEqual(fed, ['1B']);
  });

  it('is refused by a cluster that takes no snapshots, unless the caller insists', async (context) => {
    const { startWorker } = await seatCluster(context);
    const client = await clientOf(context, await startWorker({}, { snapshotLogBytes: 0 }));
    await assert.rejects(client.proposeSynthetic(bytes('x'), TIMEOUT), {
      code: 'SNAPSHOT_REFUSED',
      outcome: 'not-executed',
    });
    await client.proposeSynthetic(bytes('x'), { ...TIMEOUT, evenIfFull: true });
  });
});
