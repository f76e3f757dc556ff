/**
 * Tests a cluster of three real embedded nodes through forming, a busy application, a stop and a crash. Each test
 * continues with the cluster that the test before it has left.
 */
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
import { block, LONG_DEADLINE, type Node, start, untilEvent } from './rig.ts';

const running = new Map<Node, Worker>();
/** The first leader, after it was restarted as a scribe only. */
let scribe: Node | undefined;
after(() => Promise.all([...running.keys(), scribe].map((node) => node?.stop())));

const root = temporaryDirectory();
const [fourth, ...peers] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
const warnings: string[] = [];
const warn = (_: object, message: string): void => void warnings.push(message);
const logger = { ...silentLogger, warn, error: warn };
const common = { peers, secret: '4f1c9a7be2d05836'.repeat(4), electionTimeoutMillis: 1500 };
const tasks: { node: Node; term: number; signal: AbortSignal }[] = [];

/** Standard output is filtered, to keep the machine's long lines out of the test report. */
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

/** Keeps commands in flight during `fault`, and asserts that each is answered and applied exactly once. */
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

/** Blocks every thread of libuv's pool until disposal, by opening a named pipe that has no writer. */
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

test('while three nodes form a cluster', async (context) => {
  const node = await startAt(peers[0]!);
  while ((await node.status()).notReady === 'it is starting') await pause(10);

  await context.test('a call that reaches its deadline names the missing peers', async () => {
    const message = new RegExp(`^the node is not ready yet: .*${peers[2]}`);
    const refusal = { code: 'DEADLINE_BEFORE_SEND', outcome: 'not-executed', message };
    await assert.rejects(node.commands.tick(undefined, { deadlineMillis: 50 }), refusal);
    await assert.rejects(node.propose(Buffer.of(1), { deadlineMillis: 50 }), refusal);
    await assert.rejects(node.ready({ deadlineMillis: 50 }), refusal);
  });

  const members = once(node, 'members');
  await context.test('a call with a long deadline waits, and is then answered', async () => {
    const early = node.commands.tick(undefined, LONG_DEADLINE);
    for (const address of peers.slice(1)) await startAt(address);
    assert.equal(await early, 1);
  });

  await context.test('the nodes learn the members and the leader', async () => {
    await members;
    for (const each of running.keys()) await each.ready(LONG_DEADLINE);
    assert.deepEqual(
      node.members,
      peers.map((address) => ({ address, isVoter: true })),
    );
    const { leader, follower } = await roles();
    assert.deepEqual(follower.leader, { address: leader.address, term: leader.leader?.term, isSelf: false });
  });

  await context.test('no node logs a warning', () => {
    // On a very busy host the first leader may be lost, and then these two warnings are correct.
    const excused = tasks.length > 1 ? ['cannot serve', 'serves again'] : [];
    assert.deepEqual(
      warnings.filter((message) => !excused.includes(message)),
      [],
    );
  });
});

test('a cluster keeps its leader and serves while the event loop and the thread pool are blocked', async (context) => {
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
  assert.ok(printed > 0 && printed < 50, `what waits is bounded: ${printed} lines`);
  writer.postMessage('stop');
  await once(writer, 'exit');
});

test('stopping the leader ends its leader task and transfers leadership', async () => {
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

test("a crash of the leader's thread is reported to its application, and other nodes' calls apply once", async () => {
  const { leader, follower } = await roles();
  const task = tasks.at(-1)!;
  const failed = once(leader, 'error');
  await tickThrough(follower, async () => {
    await running.get(leader)?.terminate();
    await using _ = fillThreadPool();
    await untilEvent(follower, 'leader', () => (follower.leader?.term ?? 0) > task.term);
  });
  running.delete(leader);
  assert.match((await failed)[0].message, /thread died/);
  assert.ok(task.signal.aborted);
  await assert.rejects(leader.commands.tick(), { code: 'CLOSED', outcome: 'not-executed', message: /thread died/ });
});

test('when the quorum is lost', async (context) => {
  const { leader } = await roles();
  await leader.commands.tick(undefined, LONG_DEADLINE);
  await scribe!.stop();
  await untilEvent(leader, 'leader', () => leader.leader?.isSelf !== true);

  await context.test('the leader task is aborted', () => {
    assert.ok(tasks.every(({ signal }) => signal.aborted));
  });

  await context.test('a command fails with NO_QUORUM', async () => {
    await assert.rejects(leader.commands.tick(undefined, { deadlineMillis: 200 }), {
      code: 'NO_QUORUM',
      outcome: 'not-executed',
    });
  });

  await context.test("a crash of the node's thread leaves the outcome of a pending command unknown", async () => {
    const ends = [
      assert.rejects(leader.propose(Buffer.of(1), LONG_DEADLINE), { code: 'CLOSED', outcome: 'unknown' }),
      assert.rejects(leader.queries.count(undefined, LONG_DEADLINE), { code: 'CLOSED', outcome: 'not-executed' }),
      once(leader, 'error'),
    ];
    await leader.status();
    await Promise.all([running.get(leader)?.terminate(), ...ends]);
  });
});
