/** Looking at a cluster from outside. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { awaitLeader } from '../../../src/net/rpc/status-queries.ts';
import { ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { madeUpScribe, madeUpWorker } from '../../harness/made-up-status.ts';
import { ScriptedWorker } from '../../node/client/scripted-worker.ts';

test('whoever waits for a leader may stop waiting', async () => {
  const [port] = await freePorts(1);
  const controller = new AbortController();
  const waiting = awaitLeader([`127.0.0.1:${port}`], { signal: controller.signal });
  controller.abort();
  await assert.rejects(waiting, { code: 'ABORTED', outcome: 'not-executed' });
});

/** A worker that reads its log again and takes two status requests for each entry; it leads at the last of them. */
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

test('a worker that still reads its log is waited for, however long that takes', async () => {
  await using worker = await replayingWorker(100);
  const started = systemClock.now();
  const seen: number[] = [];
  const leader = await awaitLeader([worker.address], {
    timeoutMillis: 500,
    onReplay: ({ appliedIndex }) => seen.push(appliedIndex),
  });
  assert.equal(leader.appliedIndex, 100);
  assert.ok(systemClock.now() - started > 500, 'it took longer than nothing may move');
  assert.deepEqual(
    seen,
    Array.from({ length: 100 }, (_, index) => index),
  );
});

test('a worker that does not move is given up', async () => {
  await using worker = await replayingWorker(Number.MAX_SAFE_INTEGER);
  await assert.rejects(awaitLeader([worker.address], { timeoutMillis: 0 }), { code: 'NO_LEADER' });
});

test('a server whose status makes no sense counts as unreachable', async () => {
  await using worker = await ScriptedWorker.welcoming();
  const lacking = [
    { ...madeUpWorker({}), history: undefined },
    { ...madeUpScribe({}), host: undefined },
  ];
  for (const status of [null, 5, {}, ...lacking]) {
    const polled = new ClusterWatch().poll({ scribes: [], workers: [worker.address] });
    await worker.answerStatus(status);
    assert.deepEqual((await polled).unreachableWorkers, [worker.address]);
  }
});
