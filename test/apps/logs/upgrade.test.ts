/** Tests, on a real cluster, a rolling upgrade from the oldest version of the named logs to the newest. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import type { WorkerNode } from '../../../src/node/worker/node.ts';
import { startRig } from '../../harness/cluster.ts';

const LONG = { deadlineMillis: 600_000 };
const OLD = { ...NAMED_LOGS, version: NAMED_LOGS.oldestVersion };

const logOn = (worker: WorkerNode) => new NamedLogs(worker, LONG).log('jobs');

test('named logs keep their old version until all workers have the new one, and keep their state', async (context) => {
  const rig = await startRig(context);
  const start = async (name: string, machine: typeof OLD | typeof NAMED_LOGS): Promise<WorkerNode> => {
    const worker = await rig.startWorker(name, { machine });
    await worker.ready(LONG);
    return worker;
  };
  const old = await start('w1', OLD);
  await logOn(old).appendBatch(['a', 'b', 'c', 'd'].map((text) => Buffer.from(text)));
  await logOn(old).setCursor('mailer', 1);
  const upgraded = await start('w2', NAMED_LOGS);
  assert.equal(await logOn(upgraded).truncatePrefix(2), 0, 'by the old rules, a cursor does not hold its log');

  await start('w1', NAMED_LOGS);
  while (Number(upgraded.status().code) !== NAMED_LOGS.version) await pause(20);
  assert.equal(await logOn(upgraded).truncatePrefix(3), 1);

  const restarted = await start('w1', NAMED_LOGS);
  assert.equal((await logOn(restarted).status()).firstIndex, 3);
});
