/** A leader that asks other workers for their digests. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { Peers } from '../../../src/net/rpc/peers.ts';
import { ANYBODY } from '../../../src/net/rpc/status-queries.ts';
import { StateComparison } from '../../../src/node/worker/health/state-comparison.ts';
import { ScriptedWorker } from '../client/scripted-worker.ts';

test('a status that makes no sense is an alarm, and the leader asks again', async (context) => {
  await using worker = await ScriptedWorker.welcoming();
  const alarms = new Alarms(silentLogger);
  const peers = new Peers(ANYBODY);
  context.after(() => peers.close());
  let index = 0;
  const comparison = new StateComparison({
    alarms,
    peers,
    workerId: 'w1',
    log: silentLogger,
    digests: () => [{ index: ++index, digest: 'same' }],
    applied: () => 0,
    checkpoint: async () => {},
    followers: () => [worker.address],
  });
  context.after(() => comparison.stop());
  await worker.answerStatus({ digests: 5 });
  await worker.request();
  assert.match(`${alarms.list()[0]?.message}`, /cannot compare/);
});
