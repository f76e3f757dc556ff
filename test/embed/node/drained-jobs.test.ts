/** Tests what the stop of a real node, or of a real worker, does to a job that does not end. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { startNode } from '../../../src/index.ts';
import { type LogService, NAMED_LOGS, NamedLogs } from '../../../src/logs.ts';
import { startRig } from '../../harness/cluster.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE } from './rig.ts';

const SETTINGS = { ackMillis: 3_600_000, maxDeliveries: 1, deadLetter: 'failed' };

const jobsOn = (service: LogService) => new NamedLogs(service, LONG_DEADLINE).log('jobs');

/** Begins a job that ignores its signal, and resolves with that signal. */
async function beginEndlessJob(service: LogService): Promise<AbortSignal> {
  await jobsOn(service).append(Buffer.from('job'));
  return await new Promise((resolve) => {
    void jobsOn(service)
      .group('mail', SETTINGS)
      .work(({ signal }) => new Promise(() => resolve(signal)));
  });
}

async function assertGivenBack(service: LogService): Promise<void> {
  const [message] = await jobsOn(service).group('mail').receive();
  assert.deepEqual([message?.index, message?.deliveries], [1, 1]);
}

test("a node's drain aborts the signal of a job, and gives the job back", async () => {
  const options = { directory: temporaryDirectory(), machine: NAMED_LOGS, logger: silentLogger };
  await using node = await startNode(options);
  const signal = await beginEndlessJob(node);
  await node.stop({ drainMillis: 200 });
  assert.equal(signal.reason.code, 'ABORTED');
  await using restarted = await startNode(options);
  await assertGivenBack(restarted);
});

test("a worker's stop aborts the signal of a job, and gives the job back", async (context) => {
  const rig = await startRig(context);
  const worker = await rig.startWorker('w1', { machine: NAMED_LOGS });
  const signal = await beginEndlessJob(worker);
  await worker.stop();
  assert.equal(signal.reason.code, 'CLOSED');
  await assertGivenBack(await rig.startWorker('w1', { machine: NAMED_LOGS }));
});
