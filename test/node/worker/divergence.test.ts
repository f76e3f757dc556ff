/** Tests, for each kind of machine, that the state hashes in the log stop a worker whose state differs (M14). */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Dice } from '../../../examples/dice-engine.ts';
import { encodeCommand } from '../../../src/apps/kv/format.ts';
import { KEY_VALUE_STORE } from '../../../src/apps/kv/machine.ts';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import type { Rig } from '../../../src/apps/testing/rig.ts';
import { TYPED_COMMAND, TYPED_QUERY } from '../../../src/apps/typed/format/calls.ts';
import { NamedLogs } from '../../../src/logs.ts';
import type { WorkerNode } from '../../../src/node/worker/node.ts';
import { checkHealth } from '../../../src/ops/operator/health/checker.ts';
import { ClusterWatch } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { bytesOf } from '../../apps/typed/runtime/running.ts';
import { startRig } from '../../harness/cluster.ts';
import { writeTree } from '../../harness/temporary.ts';
import { flagsFor } from '../machine/machines/seats.ts';
import { stuttererFlags } from '../machine/machines/stutterer.ts';

type Machine = Parameters<Rig['startWorker']>[1]['machine'];

const TIMEOUT = { deadlineMillis: 600_000 };
const SEATS = { module: new URL('../machine/machines/seats.js', import.meta.url) };
const STUTTERER = new URL('../machine/machines/stutterer.js', import.meta.url);

const serves = (worker: WorkerNode): Promise<true> =>
  until('the worker to serve', () => worker.whyNotReady() === null || undefined);

/** Starts a worker, and waits until it serves. The first worker leads. `execArgv` gives only this worker a flaw. */
async function start(rig: Rig, workerId: string, machine: Machine, execArgv?: string[]): Promise<WorkerNode> {
  const worker = await rig.startWorker(workerId, { machine }, execArgv && { execArgv });
  await serves(worker);
  return worker;
}

/** Polls the cluster until the health checker reports the alarm, and resolves with that alarm. */
function checkFinds(rig: Rig, code: string) {
  const contacts = { ...rig.contacts, workers: [...rig.workers.values()].map(({ address }) => address) };
  return until(code, async () =>
    checkHealth({ cluster: await new ClusterWatch().poll(contacts) }).find((found) => found.code === code),
  );
}

async function assertOnlyFollowerStops(rig: Rig, reason: RegExp): Promise<void> {
  const { subject, message } = await checkFinds(rig, 'diverged-replay');
  assert.equal(subject, 'worker follower');
  assert.match(message, reason);
  assert.match(`${rig.workers.get('follower')!.whyNotReady()}`, /^HALTED/);
  assert.equal(rig.workers.get('leader')!.whyNotReady(), null);
}

const redisCommand = (...words: string[]): Buffer => encodeCommand(words.map((word) => Buffer.from(word)));

test('a byte-level state machine without a digest stops on a worker that gives other results', async (context) => {
  const rig = await startRig(context);
  const leader = await start(rig, 'leader', SEATS, flagsFor({ shows: 'results' }));
  await start(rig, 'follower', SEATS, flagsFor({ shows: 'results', accent: '!' }));
  await leader.propose(Buffer.from('1A'), TIMEOUT);
  await assertOnlyFollowerStops(rig, /gives different results/);
});

test('a worker that restores a different state from a snapshot stops, although the log is idle', async (context) => {
  const rig = await startRig(context);
  const leader = await start(rig, 'leader', SEATS, flagsFor({ shows: 'digest' }));
  const { index } = await leader.propose(Buffer.from('1A'), TIMEOUT);
  await until('a mark and its state hash', () => leader.status().appliedIndex >= index + 2 || undefined);
  await leader.takeSnapshot({ compact: true });
  await rig.startWorker('follower', { machine: SEATS }, { execArgv: flagsFor({ shows: 'results' }) });
  await assertOnlyFollowerStops(rig, /has a different `digest`/);
});

/** A faulty machine: it keeps a number outside its state, which changes only on the worker that answers a query. */
const LEAKY = `import { defineMachine } from 'scriptorium/machine';
  let visits = 0;
  export default defineMachine({
    name: 'leaky',
    state: () => ({ visits: 0 }),
    commands: (command) => ({ store: command((state) => { state.visits = visits; }) }),
    queries: (query) => ({ visit: query(() => ++visits) }),
  });`;

test('a typed machine stops on a worker whose state differs, although all results are equal', async (context) => {
  const rig = await startRig(context);
  const machine = { module: pathToFileURL(join(writeTree({ 'leaky.mjs': LEAKY }), 'leaky.mjs')) };
  const leader = await start(rig, 'leader', machine);
  await start(rig, 'follower', machine);
  await leader.read(bytesOf(TYPED_QUERY.query, 'visit'), TIMEOUT);
  await leader.propose(bytesOf(TYPED_COMMAND.calls, 'store'), TIMEOUT);
  await assertOnlyFollowerStops(rig, /has a different `digest`/);
});

async function startStutterers(rig: Rig, { name, version }: typeof KEY_VALUE_STORE | typeof NAMED_LOGS) {
  const machine = { name, version, module: STUTTERER };
  const leader = await start(rig, 'leader', machine, stuttererFlags({ name, stutters: false }));
  const follower = await start(rig, 'follower', machine, stuttererFlags({ name, stutters: true }));
  return { leader, follower };
}

test('the key-value store stops on a worker whose state differs, and recovers from a snapshot', async (context) => {
  const rig = await startRig(context);
  const { leader, follower } = await startStutterers(rig, KEY_VALUE_STORE);
  await leader.propose(redisCommand('APPEND', 'key', 'twice'), TIMEOUT);
  await leader.propose(redisCommand('APPEND', 'key', '!'), TIMEOUT);
  await assertOnlyFollowerStops(rig, /gives different results/);

  await leader.takeSnapshot();
  await serves(follower);
  await leader.stop();
  const { result } = await follower.propose(redisCommand('GETDEL', 'key'), TIMEOUT);
  assert.equal(Buffer.from(result).toString(), '$6\r\ntwice!\r\n');
});

test('named logs stop on a worker whose state differs', async (context) => {
  const rig = await startRig(context);
  const { leader } = await startStutterers(rig, NAMED_LOGS);
  const log = new NamedLogs(leader, TIMEOUT).log('twice');
  for (const text of ['first', 'second']) await log.append(Buffer.from(text));
  await assertOnlyFollowerStops(rig, /gives different results/);
});

/** Starts two engines with one throw each, and then changes the leader's throw without replicating the change. */
async function startDifferingDice(rig: Rig) {
  const ofLeader = new Dice();
  const ofFollower = new Dice();
  const leader = await start(rig, 'leader', ofLeader);
  const follower = await start(rig, 'follower', ofFollower);
  const pips = await until('the lead', async () => ofLeader.server.throwDie());
  await until('the commit', async () => ofLeader.server.throws[0] && ofFollower.server.throws[0]);
  ofLeader.server.throws[0] = 7;
  ofLeader.server.log?.requestStateHashes();
  return { leader, follower, ofLeader, ofFollower, pips };
}

test("an engine that differs stops, and is rebuilt from the leader's snapshot", async (context) => {
  const rig = await startRig(context);
  const { follower, ofFollower } = await startDifferingDice(rig);
  await until('the follower to stop', () => follower.whyNotReady()?.startsWith('HALTED') || undefined);
  await serves(follower);
  assert.deepEqual(ofFollower.server.throws, [7]);
  const { subject, message } = await checkFinds(rig, 'rebuilt-engine');
  assert.equal(subject, 'worker follower');
  assert.match(message, /differs from the state hash in entry \d+ in its throws/);
});

test('an engine that differs takes over with the logged state if the leader dies first', async (context) => {
  const rig = await startRig(context);
  const { leader, ofLeader, ofFollower, pips } = await startDifferingDice(rig);
  ofLeader.server.copy = () => Promise.reject(new Error('no copy today'));
  await assertOnlyFollowerStops(rig, /in its throws/);
  await leader.kill();
  await checkFinds(rig, 'accepted-difference');
  const next = await until('the lead', async () => ofFollower.server.throwDie());
  await until('the commit', async () => ofFollower.server.throws[1]);
  assert.deepEqual(ofFollower.server.throws, [pips, next]);
});
