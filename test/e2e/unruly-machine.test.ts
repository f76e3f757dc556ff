/** Tests state machines that throw, exit their thread or diverge, in real clusters. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { isScriptoriumError, type ScriptoriumError } from '../../src/base/errors.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere, succeedHere } from '../cli/in-process.ts';
import { succeed } from '../cli/program.ts';
import { createCluster, withCluster } from '../harness/cluster.ts';
import { writeTree } from '../harness/temporary.ts';
import { verifyLogs } from './operations.ts';
import { assertRefused, whereAllStopped } from './refusals.ts';

const machine = join(import.meta.dirname, 'unruly-machine.js');

const connect = (cluster: Cluster): Promise<Client> =>
  Client.connect({ workers: cluster.workers.map(({ address }) => address) });
const propose = async (client: Client, text: string): Promise<string> =>
  Buffer.from((await client.propose(Buffer.from(text))).result).toString();
const read = async (client: Client, query = ''): Promise<string> =>
  Buffer.from(await client.read(Buffer.from(query))).toString();

/** Resolves with the error of a call that must fail. */
async function failureOf(call: Promise<unknown>): Promise<ScriptoriumError> {
  const error: unknown = await call.then(
    (value) => assert.fail(`it answered ${value}`),
    (reason: unknown) => reason,
  );
  assert.ok(isScriptoriumError(error), String(error));
  return error;
}

describe('a state machine', () => {
  test('that throws fails only that call, and all workers continue with the same state (M01, R33)', () =>
    withCluster({ scribes: 1, workers: 2, machine }, async (cluster) => {
      await using client = await connect(cluster);
      assert.equal(await propose(client, 'one'), '1');
      const error = await failureOf(client.propose(Buffer.from('throw')));
      assert.deepEqual([error.code, error.outcome], ['COMMAND_FAILED', 'executed']);
      assert.match(error.message, /told to throw/);
      assert.equal((await failureOf(read(client, 'throw'))).code, 'COMMAND_FAILED');
      assert.equal(await propose(client, 'two'), '2');
      // This machine takes no snapshots, so a benchmark's load stays in the log. The machine never sees that load.
      const load = ['bench', '--workers', cluster.workers[0]!.address, '--seconds', '1'];
      await assertRefused(load, { exit: 2, code: 'BAD_OPTION', reason: /takes no snapshots.*--allow-log-growth/ });
      await succeed(...load, '--allow-log-growth', '--queue-depth', '1', '--warmup-seconds', '0');

      const { id } = await cluster.leader();
      await cluster.process(id).killHard();
      await cluster.leader([id]);
      assert.equal(await read(client), 'one,two', 'the other worker went over the same log');
      assert.equal(await propose(client, 'three'), '3');
    }));

  test('that exits its thread at a command stops all workers until that entry is skipped (M06, R33)', () =>
    withCluster({ workers: 2, machine }, async (cluster) => {
      await using client = await connect(cluster);
      assert.equal(await propose(client, 'one'), '1');
      const error = await failureOf(client.propose(Buffer.from('exit'), { deadlineMillis: 30_000 }));
      assert.equal(error.outcome, 'unknown', 'it is committed, and nobody has said with what result');
      const index = await whereAllStopped(cluster);
      const skip = ['skip', '--cluster', cluster.clusterFile, '--index'];
      await assertRefused([...skip, String(index - 1)], { exit: 1, code: 'CHANGE_REFUSED', reason: /before entry/ });
      const [scribe] = cluster.scribes;
      await cluster.process(scribe!.id).killHard(); // it may hold a snapshot with this entry
      await assertRefused([...skip, String(index)], { exit: 1, code: 'CHANGE_REFUSED', reason: /do not answer/ });
      await cluster.startScribe(scribe!.id);
      await succeedHere(...skip, String(index));
      assert.equal(await propose(client, 'two'), '2');
      assert.equal(await read(client), 'one,two');

      for (const { id } of cluster.workers) await cluster.process(id).killHard();
      await cluster.startWorker('w1'); // its replay reaches the poison entry before the order to skip it
      assert.equal(await read(client), 'one,two');
      await verifyLogs(cluster);
    }));

  test('whose module is missing or exports no factory is refused before the worker starts', async () => {
    const cluster = await createCluster({ scribes: 1, workers: 1 });
    await cluster.endAfter(async () => {
      const [worker] = cluster.workers;
      await cluster.startScribe('a');
      const from = ['worker', '--peers', cluster.peers.join(), '--id', 'w1', '--listen', worker!.address];
      const module = join(writeTree({ 'helper.mjs': 'export const limit = 1;' }), 'helper.mjs');
      const reason = /helper\.mjs cannot be loaded: it exports no state machine/;
      await assertRefused([...from, '--machine', module], { exit: 2, code: 'BAD_OPTION', reason });
      const absent = join(cluster.directory, 'absent.js');
      const missing = /there is no file .*absent\.js/;
      await assertRefused([...from, '--machine', absent], { exit: 2, code: 'BAD_OPTION', reason: missing });
    });
  });
});

// Workers whose state machines come to different states, as real processes.

const keeper = join(import.meta.dirname, '../node/machine/machines/keeper.js');

test('M14: a worker whose state differs stops, and `status` says after which entry', () =>
  withCluster({ scribes: 1, workers: 2, machine: keeper }, async (cluster) => {
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const { index } = await client.propose(Buffer.from('drift'));
    const leader = await cluster.leader();
    const [learner] = cluster.workers.filter(({ id }) => id !== leader.id);
    const found = await until('the learner to stop', async () => {
      const status = await cluster.workerStatus(learner!.id);
      // The worker restarts first, and has no port for a moment. The alarm is raised after that.
      if (!status?.alarms?.some(({ code }) => code === 'diverged-replay')) return undefined;
      return /^HALTED: applying entries \d+ to (\d+) /.exec(status.notReady ?? '')?.[1];
    });
    assert.ok(Number(found) > index);
    const { code, stdout, stderr } = await runHere('status', '--cluster', cluster.clusterFile);
    assert.equal(code, 5, stderr);
    assert.match(stdout, /does\s+not\s+reproduce\s+the\s+state\s+hash/);
  }));
