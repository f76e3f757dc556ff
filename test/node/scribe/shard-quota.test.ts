/** Tests the quota of a shard on a real scribe, beside a shard that has room. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { encodeCommand } from '../../../src/apps/kv/format.ts';
import { KEY_VALUE_STORE } from '../../../src/apps/kv/machine.ts';
import type { ScriptoriumError } from '../../../src/base/errors.ts';
import { scribeStatus } from '../../../src/net/rpc/status-queries.ts';
import { Client } from '../../../src/node/client/client.ts';
import { JournalStore } from '../../../src/node/scribe/log-store.ts';
import { createMachine, setMachineQuota } from '../../../src/ops/operator/control/machines.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { startRig } from '../../harness/cluster.ts';

const QUOTA_BYTES = 1024 * 1024;
const PATIENT = { deadlineMillis: 120_000 };

const set = (client: Client, key: string, bytes: number, options = PATIENT) =>
  client.propose(encodeCommand([Buffer.from('SET'), Buffer.from(key), randomBytes(bytes)]), options);

test('a shard at its quota', async (context) => {
  const rig = await startRig(context);
  const contacts = { ...rig.contacts, workers: [] };
  const connect = async (shard: number): Promise<Client> => {
    const worker = await rig.startWorker(`w${shard}`, { machine: KEY_VALUE_STORE, electionTimeoutMillis: 2000, shard });
    const client = await Client.connect({ workers: [worker.address], shard });
    context.after(() => client.close());
    await client.ready(PATIENT);
    return client;
  };
  const other = await connect(0);
  await createMachine(contacts, { name: 'small', shards: 1, quotaBytes: QUOTA_BYTES }, PATIENT);
  const small = await connect(1);
  const status = async () => (await scribeStatus(contacts.scribes[0]!, { ...contacts, shard: 1 })) ?? undefined;

  await context.test('uses the fast path, although its quota is smaller than a segment', async ({ mock }) => {
    const renewals = mock.method(JournalStore.prototype, 'renewFastPath').mock;
    await until('an append on the fast path', async () => {
      await set(small, 'same', 1);
      await status();
      return renewals.calls.find((call) => (call.this as JournalStore).sublog === 1 && call.result?.appendedBytes);
    });
  });
  await context.test('frees its log with snapshots, and holds no reserve file for so small a log', async () => {
    for (let count = 0; count < 12; count++) await set(small, 'same', QUOTA_BYTES / 8);
    assert.ok((await until('a status', status)).logStart.index > 0);
    assert.ok(!existsSync(rig.pathOf('s0/blobs/1/RESERVE')));
  });
  await context.test('waits while the others go on, says why, and resumes with a larger quota', async () => {
    await setMachineQuota(contacts, 'small', 1024, PATIENT);
    await until('the quota to be reached', async () => (await status())?.shortage === 'QUOTA' || undefined);
    const { tail, alarms } = await until('a status', status);
    const alarm = alarms?.find(({ code }) => code === 'full-quota');
    assert.match(`${alarm?.message} ${alarm?.remedy}`, /small.*quota.*scriptorium machines quota/);
    const waiting = set(small, 'late', 100);
    await until('the leader to log it', () => rig.workers.get('w1')!.status().tailIndex > tail.index || undefined);
    for (let count = 0; count < 5; count++) await set(other, 'key', 100);
    await using newcomer = await Client.connect({ workers: [rig.workers.get('w1')!.address], shard: 1 });
    for (const client of [small, newcomer]) {
      // A deadline that ends while a retry is unanswered rightly gives an unknown outcome, so such a call is repeated.
      const refusal = await until('a call that is not executed, and is told the reason', () =>
        set(client, 'refused', 1, { deadlineMillis: 500 }).then(
          () => undefined,
          (error: ScriptoriumError) =>
            error.outcome === 'not-executed' && error.message.includes('quota') ? error : undefined,
        ),
      );
      assert.match(refusal.message, /disk quota on scribe s0.*scriptorium machines quota/);
    }
    const retried = set(newcomer, 'retried', 1);
    const stored = (await until('a status', status)).tail.index;
    await setMachineQuota(contacts, 'small', null, PATIENT);
    assert.ok((await waiting).index > stored);
    await retried;
  });
});
