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

const groupOn = (worker: WorkerNode) => new NamedLogs(worker, LONG).log('jobs').group('mail', { maxPending: 2 });

test('named logs keep their old version until all workers have the new one, and keep their state', async (context) => {
  const rig = await startRig(context);
  const start = async (name: string, machine: typeof OLD | typeof NAMED_LOGS): Promise<WorkerNode> => {
    const worker = await rig.startWorker(name, { machine });
    await worker.ready(LONG);
    return worker;
  };
  const old = await start('w1', OLD);
  await new NamedLogs(old, LONG).log('jobs').appendBatch(['a', 'b', 'c'].map((text) => Buffer.from(text)));
  const upgraded = await start('w2', NAMED_LOGS);
  const [held, failed] = await groupOn(upgraded).receive({ max: 3 });
  await failed?.release({ delayMillis: 3_600_000 });
  await held?.extend(3_600_000);
  assert.deepEqual(await groupOn(upgraded).receive(), [], 'by the old rules, the failed record keeps the third out');

  await start('w1', NAMED_LOGS);
  while (Number(upgraded.status().code) !== NAMED_LOGS.version) await pause(20);
  assert.equal((await groupOn(upgraded).receive())[0]?.index, 3);
  assert.equal(await held?.ack(), true);

  const restarted = await start('w1', NAMED_LOGS);
  assert.equal((await groupOn(restarted).status())?.floor, 1);
});
