/** Tests how tools wait for a leader and poll the status of servers, with scripted workers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { awaitLeader } from '../../../src/net/rpc/status-queries.ts';
import { ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { madeUpScribe, madeUpWorker } from '../../harness/made-up-status.ts';
import { ScriptedWorker } from '../../node/client/scripted-worker.ts';

test('the wait for a leader can be aborted', async () => {
  const [port] = await freePorts(1);
  const controller = new AbortController();
  const waiting = awaitLeader([`127.0.0.1:${port}`], { signal: controller.signal });
  controller.abort();
  await assert.rejects(waiting, { code: 'ABORTED', outcome: 'not-executed' });
});

/** Starts a worker that replays its log, one entry for every two status requests, and leads after the last entry. */
async function replayingWorker(entries: number): Promise<ScriptedWorker> {
  const worker = await ScriptedWorker.welcoming();
  const answerAll = async (asked = 0): Promise<void> => {
    const { request, answer } = await worker.request();
    const appliedIndex = Math.min(entries, Math.floor(asked / 2));
    const status = {
      leader: null,
      role: appliedIndex === entries ? 'leader' : 'learner',
      term: 1,
      appliedIndex,
      commitIndex: 0,
      tailIndex: entries,
    };
    answer({ kind: 'statusReply', request: request.request, status });
    return answerAll(asked + 1);
  };
  void answerAll();
  return worker;
}

test('the wait for a leader does not time out while a worker makes progress in its replay', async () => {
  await using worker = await replayingWorker(100);
  const started = systemClock.now();
  const seen: number[] = [];
  const leader = await awaitLeader([worker.address], {
    timeoutMillis: 500,
    onReplay: ({ appliedIndex }) => seen.push(appliedIndex),
  });
  assert.equal(leader.appliedIndex, 100);
  assert.ok(systemClock.now() - started > 500, 'the replay took longer than the timeout');
  assert.deepEqual(
    seen,
    Array.from({ length: 100 }, (_, index) => index),
  );
});

test('the wait for a leader fails with NO_LEADER when a worker makes no progress', async () => {
  await using worker = await replayingWorker(Number.MAX_SAFE_INTEGER);
  await assert.rejects(awaitLeader([worker.address], { timeoutMillis: 0 }), { code: 'NO_LEADER' });
});

test('a server whose status is malformed counts as unreachable', async () => {
  await using worker = await ScriptedWorker.welcoming();
  const lacking = [
    { ...madeUpWorker({}), history: undefined },
    { ...madeUpScribe({}), host: undefined },
    { ...madeUpScribe({}), address: 7100 },
  ];
  for (const status of [null, 5, {}, ...lacking]) {
    const polled = new ClusterWatch().poll({ scribes: [], workers: [worker.address] });
    await worker.answerStatus(status);
    assert.deepEqual((await polled).unreachableWorkers, [worker.address]);
  }
});
