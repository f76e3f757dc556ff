/** Three embedded nodes, one step after the other: forming, a busy application, a stop and a crash. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { close, closeSync, open, openSync } from 'node:fs';
import { join } from 'node:path';
import { after, mock, test } from 'node:test';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { pause } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { startNode } from '../../../src/index.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { block, LONG_DEADLINE, type Node, start, told } from './rig.ts';

const running = new Map<Node, Worker>();
/** The first leader comes back without its worker. */
let scribe: Node | undefined;
after(() => Promise.all([...running.keys(), scribe].map((node) => node?.stop())));

const root = temporaryDirectory();
const [fourth, ...peers] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
const warnings: string[] = [];
const warn = (_: object, message: string): void => void warnings.push(message);
const logger = { ...silentLogger, warn, error: warn };
const common = { peers, secret: '4f1c9a7be2d05836'.repeat(4), electionTimeoutMillis: 1500 };
const tasks: { node: Node; term: number; signal: AbortSignal }[] = [];

/** Keeps what the machine prints out of the report. */
const write = process.stdout.write.bind(process.stdout);
let printed = 0;
mock.method(process.stdout, 'write', (bytes: Uint8Array) => (bytes.length > 60_000 ? ++printed > 0 : write(bytes)));

async function startAt(address: string): Promise<Node> {
  const { node, thread } = await start({ ...common, address, directory: join(root, address), logger });
  running.set(node, thread);
  void node.whileLeader((signal, term) => tasks.push({ node, term, signal }));
  return node;
}

async function roles(): Promise<{ leader: Node; follower: Node }> {
  const nodes = [...running.keys()];
  for (const node of nodes) await node.queries.count(undefined, LONG_DEADLINE);
  const leader = await until('one leader for all', () =>
    nodes.find(({ leader }) => leader?.isSelf && nodes.every((node) => node.leader?.term === leader.term)),
  );
  return { leader, follower: nodes.find((node) => node !== leader)! };
}

/** Keeps commands in flight during `fault`. Each must be answered, and count once. */
async function tickThrough(node: Node, fault: () => Promise<unknown>): Promise<void> {
  const first = await node.commands.tick(undefined, LONG_DEADLINE);
  const counts: number[] = [];
  let isOver = false;
  const writers = Array.from({ length: 8 }, async (_, writer) => {
    while (!isOver) counts.push(await node.commands.tick(undefined, { deadlineMillis: 60_000 + writer }));
  });
  await fault().finally(() => (isOver = true));
  await Promise.all(writers);
  counts.push(await node.commands.tick(undefined, LONG_DEADLINE));
  assert.deepEqual(
    counts.toSorted((left, right) => left - right),
    counts.map((_, at) => first + 1 + at),
  );
}

/** Each thread of libuv's pool waits for a writer of a named pipe. */
function fillThreadPool(): AsyncDisposable {
  const pipe = join(temporaryDirectory(), 'pipe');
  execFileSync('mkfifo', [pipe]);
  const readers = Array.from({ length: 16 }, () => promisify(open)(pipe, 'r').then(promisify(close)));
  return {
    async [Symbol.asyncDispose]() {
      const writer = openSync(pipe, 'r+');
      await Promise.all(readers);
      closeSync(writer);
    },
  };
}

test('calls wait for the cluster to form, and say at their deadline who is missing', async () => {
  const node = await startAt(peers[0]!);
  while ((await node.status()).notReady === 'it is starting') await pause(10);
  const refusal = { code: 'DEADLINE_BEFORE_SEND', outcome: 'not-executed', message: new RegExp(peers[2]!) };
  await assert.rejects(node.commands.tick(undefined, { deadlineMillis: 50 }), refusal);
  await assert.rejects(node.propose(Buffer.of(1), { deadlineMillis: 50 }), refusal);
  await assert.rejects(node.ready({ deadlineMillis: 50 }), refusal);
  const early = node.commands.tick(undefined, LONG_DEADLINE);
  const members = once(node, 'members');
  for (const address of peers.slice(1)) await startAt(address);
  assert.equal(await early, 1);
  await members;
  for (const each of running.keys()) await each.ready(LONG_DEADLINE);
  assert.deepEqual(
    node.members,
    peers.map((address) => ({ address, isVoter: true })),
  );
  const { leader, follower } = await roles();
  assert.deepEqual(follower.leader, { address: leader.address, term: leader.leader?.term, isSelf: false });
  // A host may be so busy that the first leader is lost, and that is rightly told.
  const excused = tasks.length > 1 ? ['cannot serve', 'serves again'] : [];
  assert.deepEqual(
    warnings.filter((message) => !excused.includes(message)),
    [],
  );
});

test('a blocked event loop and a full thread pool change no leader and hold up no other node, even if the machine prints', async (context) => {
  const left = new Int32Array(new SharedArrayBuffer(4)).fill(50);
  const options = { ...common, address: fourth, roles: ['worker'] };
  const writer = new Worker(new URL('./writer-thread.js', import.meta.url), {
    workerData: { options, left },
    stdout: true,
  });
  context.after(() => writer.terminate());
  writer.stdout.resume();
  await once(writer, 'message');
  const { leader } = await roles();
  const before = leader.leader;
  {
    await using _ = fillThreadPool();
    block(2000);
    writer.postMessage('write');
    Atomics.wait(left, 0, 50, LONG_DEADLINE.deadlineMillis);
    assert.equal(Atomics.load(left, 0), 0);
  }
  await roles();
  assert.deepEqual(leader.leader, before);
  assert.ok(printed > 0 && printed < 3 * 50, `what waits is bounded: ${printed} lines`);
  writer.postMessage('stop');
  await once(writer, 'exit');
});

test('a stop ends the task of the leader, and then transfers leadership', async () => {
  const { leader, follower } = await roles();
  const task = tasks.at(-1)!;
  assert.deepEqual([task.node.address, task.term, task.signal.aborted], [leader.address, leader.leader?.term, false]);
  await tickThrough(follower, () => leader.stop());
  running.delete(leader);
  assert.deepEqual([task.signal.aborted, leader.leader], [true, null]);
  const { leader: next } = await roles();
  assert.equal((await next.status()).worker?.tookOver, true);
  const { address } = leader;
  scribe = await startNode({
    ...common,
    address,
    directory: join(root, address),
    roles: ['scribe'],
    logger: silentLogger,
  });
  await scribe.ready();
  assert.ok(tasks.at(-1)!.node === next && tasks.at(-1)!.term > task.term);
});

test('when the thread of the leader dies, its application hears of it, and the calls of the others take effect once', async () => {
  const { leader, follower } = await roles();
  const task = tasks.at(-1)!;
  const failed = once(leader, 'error');
  await tickThrough(follower, async () => {
    await running.get(leader)?.terminate();
    await using _ = fillThreadPool();
    await told(follower, 'leader', () => (follower.leader?.term ?? 0) > task.term);
  });
  running.delete(leader);
  assert.match((await failed)[0].message, /thread died/);
  assert.ok(task.signal.aborted);
  await assert.rejects(leader.commands.tick(), { code: 'CLOSED', outcome: 'not-executed', message: /thread died/ });
});

test('without a quorum, the task of the leader ends and calls say why; what was in flight at a crash is unknown', async () => {
  const { leader } = await roles();
  await leader.commands.tick(undefined, LONG_DEADLINE);
  await scribe!.stop();
  await told(leader, 'leader', () => leader.leader?.isSelf !== true);
  assert.ok(tasks.every(({ signal }) => signal.aborted));
  await assert.rejects(leader.commands.tick(undefined, { deadlineMillis: 200 }), {
    code: 'NO_QUORUM',
    outcome: 'not-executed',
  });
  const ends = [
    assert.rejects(leader.propose(Buffer.of(1), LONG_DEADLINE), { code: 'CLOSED', outcome: 'unknown' }),
    assert.rejects(leader.queries.count(undefined, LONG_DEADLINE), { code: 'CLOSED', outcome: 'not-executed' }),
    once(leader, 'error'),
  ];
  await leader.status();
  await Promise.all([running.get(leader)?.terminate(), ...ends]);
});
