/** Tests the operator's request for a dry run of new code, against a scripted worker. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dryRunAt } from '../../../src/ops/operator/control/upgrade-code.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { ScriptedWorker } from '../../node/client/scripted-worker.ts';

test('a dry run whose answer is lost fails with the outcome not-executed', async () => {
  await using worker = await ScriptedWorker.welcoming();
  const code = { file: 'next.js', hash: 'ab'.repeat(16) };
  const dryRunResult = dryRunAt(worker.address, { clusterId: worker.clusterId }, code, Uint8Array.of(1));
  await worker.request();
  worker.dropLinks();
  await assert.rejects(dryRunResult, {
    code: 'CONNECTION_LOST',
    outcome: 'not-executed',
    message: /nothing has changed/,
  });
});

test('a dry run outlasts a stall of the worker after which a client would have moved on', async () => {
  await using worker = await ScriptedWorker.welcoming();
  const code = { file: 'next.js', hash: 'ab'.repeat(16) };
  const dryRun = dryRunAt(worker.address, { clusterId: worker.clusterId }, code, Uint8Array.of(1));
  const { request, answer } = await worker.request();
  worker.hangs = true;
  // A connection pings ten times a second, and a client gives up after four pings.
  await Promise.race([dryRun, until('ten pings', () => worker.missedPings >= 10 || undefined)]);
  answer({
    kind: 'failure',
    request: request.request,
    code: 'CHANGE_REFUSED',
    outcome: 'not-executed',
    message: 'late',
    leader: null,
  });
  await assert.rejects(dryRun, { code: 'CHANGE_REFUSED', message: /late/ });
});
