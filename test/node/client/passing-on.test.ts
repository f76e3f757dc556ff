/** Tests that a learner forwards proposals to the leader, with real workers and a real scribe. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../src/tools/cluster/until.ts';
import { startRig } from '../../harness/cluster.ts';

const RECORDER = new URL('../machine/machines/recorder.js', import.meta.url);
/** Far longer than the test may take, so that only a new leader can settle the call. */
const TIMEOUT = { deadlineMillis: 600_000 };

test('N13: a call that waits to be forwarded to a stopped leader goes to the next leader', async (context) => {
  const rig = await startRig(context);
  const machine = { module: RECORDER, settings: { prefix: '#' } };
  const first = await rig.startWorker('first', { machine });
  await first.propose(Buffer.from('one'), TIMEOUT);
  const second = await rig.startWorker('second', { machine });
  await until('a learner', () => (second.status().leader?.workerId === 'first' ? true : undefined));
  // Without a scribe no election succeeds, so the second worker still believes that the first worker leads.
  await rig.scribes[0]!.stop();
  await first.stop();
  const next = second.propose(Buffer.from('two'), TIMEOUT);
  await rig.startScribe(0);
  await next;
  assert.equal(second.status().role, 'leader');
});
