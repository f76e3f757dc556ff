/** A leader that asks other workers for their digests. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { Troubles } from '../../../src/base/troubles/troubles.ts';
import { Peers } from '../../../src/net/rpc/peers.ts';
import { ANYBODY } from '../../../src/net/rpc/status-queries.ts';
import { StateComparison } from '../../../src/node/worker/health/state-comparison.ts';
import { ScriptedWorker } from '../client/scripted-worker.ts';

test('a status that makes no sense is a trouble, and the leader asks again', async (context) => {
  await using worker = await ScriptedWorker.welcoming();
  const troubles = new Troubles(silentLogger);
  const peers = new Peers(ANYBODY);
  context.after(() => peers.close());
  let index = 0;
  const comparison = new StateComparison({
    troubles,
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
  assert.match(`${troubles.list()[0]?.what}`, /cannot compare/);
});
