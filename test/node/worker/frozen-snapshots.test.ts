/** Tests, on a real cluster, when a snapshot is taken from the frozen live state, and that no wrong state is spread. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { listSnapshots, readSnapshot } from '../../../src/net/rpc/snapshots.ts';
import { machinePieces } from '../../../src/node/machine/runner.ts';
import type { WorkerNode } from '../../../src/node/worker/node.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import type { Snapshot } from '../../../src/wire/snapshot.ts';
import { startRig } from '../../harness/cluster.ts';
import { type TallyOptions, tallyFlags } from '../machine/machines/tally.ts';

const TIMEOUT = { deadlineMillis: 600_000 };
/** The way of a snapshot depends on the worker's role, so a stall of the host must not cause an election. */
const TIMING = { electionTimeoutMillis: 20_000, heartbeatMillis: 60 };
const TALLY = { name: 'tally', version: 1, module: new URL('../machine/machines/tally.js', import.meta.url) };

const count = (worker: WorkerNode, key: string) => worker.propose(Buffer.from(key), TIMEOUT);

async function tallyCluster(context: TestContext) {
  const rig = await startRig(context);
  const { contacts } = rig;
  /** Starts a worker, and waits until it serves. The first worker leads. */
  async function start(options: TallyOptions = {}): Promise<WorkerNode> {
    const execArgv = tallyFlags(options);
    const worker = await rig.startWorker(`w${rig.workers.size + 1}`, { ...TIMING, machine: TALLY }, { execArgv });
    await until('the worker to serve', () => worker.whyNotReady() === null || undefined);
    return worker;
  }
  /** Resolves with the state machine's pieces. The first piece names the method that has made the snapshot. */
  async function piecesOf(snapshot: Snapshot): Promise<string[]> {
    const blocks: Uint8Array[] = [];
    for await (const block of readSnapshot(contacts, contacts.scribes, snapshot)) blocks.push(new Uint8Array(block));
    return [...machinePieces(blocks)].map((piece) => Buffer.from(piece).toString());
  }
  return { start, piecesOf, snapshots: () => listSnapshots(contacts, contacts.scribes) };
}

test('a leader takes its snapshots from the frozen state, and each write counts once after a restart', async (context) => {
  const { start, piecesOf } = await tallyCluster(context);
  const worker = await start();
  await count(worker, 'a');
  let written = 1;
  let isTaken = false;
  const taking = worker.takeSnapshot().finally(() => {
    isTaken = true;
  });
  for (; !isTaken; written++) await count(worker, 'a');
  assert.equal((await piecesOf(await taking))[0], 'freeze');
  await worker.kill();
  const answer = await (await start()).read(Buffer.from('a'), TIMEOUT);
  assert.equal(Buffer.from(answer).toString(), String(written));
});

test('a machine whose `freeze` returns null has its state rebuilt', async (context) => {
  const { start, piecesOf } = await tallyCluster(context);
  const worker = await start({ isOld: true });
  await count(worker, 'a');
  assert.deepEqual(await piecesOf(await worker.takeSnapshot()), ['snapshot', '["a",1]']);
});

test('a frozen state that fails its check raises an alarm, and the state is rebuilt instead', async (context) => {
  const { start, piecesOf } = await tallyCluster(context);
  const worker = await start({ flaw: 'failsCheck' });
  await count(worker, 'a');
  assert.deepEqual(await piecesOf(await worker.takeSnapshot()), ['snapshot', '["a",1]']);
  const alarm = worker.alarms.list().find(({ code }) => code === 'unrepeatable-state');
  assert.match(alarm?.detail ?? '', /the pieces have another digest/);
});

test("a learner freezes a state that has matched the leader's digest", async (context) => {
  const { start, piecesOf } = await tallyCluster(context);
  const leader = await start();
  const learner = await start();
  const { index } = await count(leader, 'a');
  await until('a mark and its state hash', () => learner.status().appliedIndex >= index + 2 || undefined);
  assert.deepEqual(await piecesOf(await learner.takeSnapshot()), ['freeze', '["a",1]']);
});

test('a learner whose state differs stores no snapshot, although no state hash had shown that yet', async (context) => {
  const { start, snapshots } = await tallyCluster(context);
  const leader = await start();
  const learner = await start({ flaw: 'miscounts' });
  await count(leader, 'a');
  await assert.rejects(learner.takeSnapshot());
  assert.deepEqual(await snapshots(), []);
});

test('a learner rebuilds a state that has no digest, because nothing would confirm its own', async (context) => {
  const { start, piecesOf } = await tallyCluster(context);
  const leader = await start({ lacksDigest: true });
  const learner = await start({ lacksDigest: true });
  await count(leader, 'a');
  assert.deepEqual(await piecesOf(await learner.takeSnapshot()), ['snapshot', '["a",1]']);
});
