/** Tests how the change feed and readers of snapshots cope with compaction of the log, on a real cluster. */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { pause } from '../../../src/base/clock.ts';
import { ORIGIN } from '../../../src/core/types.ts';
import * as api from '../../../src/index.ts';
import { readClusterLog } from '../../../src/net/rpc/log-reader.ts';
import { listSnapshots, readSnapshot } from '../../../src/net/rpc/snapshots.ts';
import { type CommittedOptions, committedCommands } from '../../../src/ops/operator/control/committed-commands.ts';
import type { WorkerNodeOptions } from '../../../src/start-worker.ts';
import { Relay } from '../../../src/tools/cluster/relay.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { startRig } from '../../harness/cluster.ts';

const MACHINE = { module: new URL('../../node/machine/machines/list.js', import.meta.url) };

async function start(context: TestContext, more: Partial<WorkerNodeOptions> = {}) {
  const rig = await startRig(context);
  const where = rig.contacts;
  const worker = await rig.startWorker('w1', { machine: MACHINE, ...more });
  const write = async (text: string): Promise<number> =>
    (await worker.propose(Buffer.from(text), { deadlineMillis: 600_000 })).index;
  const read = async (options: Partial<CommittedOptions>): Promise<string[]> => {
    const seen: string[] = [];
    for await (const { command } of committedCommands({ ...where, ...options })) seen.push(textOf(command));
    return seen;
  };
  return { where, scribe: rig.scribes[0]!, worker, write, read };
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

test('a feed finds its cluster through the peers, and refuses an unexpected cluster', async (context) => {
  const { where, write } = await start(context);
  const index = await write('a');
  const peers = where.scribes;
  const seen: number[] = [];
  for await (const command of api.committedCommands({ peers })) seen.push(command.index);
  assert.deepEqual(seen, [index]);
  await assert.rejects(api.committedCommands({ peers, clusterId: 'c'.repeat(32) }).next(), { code: 'WRONG_CLUSTER' });
});

test('a feed', async (context) => {
  const { scribe, worker, write, read } = await start(context);
  await write('a');
  const from = await write('b');
  await worker.takeSnapshot();
  const c = await write('c');
  await context.test('reads across a snapshot while the log is kept', async () => {
    assert.deepEqual(await read({ from }), ['b', 'c']);
  });
  await until('a state hash', () => worker.status().appliedIndex > c || undefined);
  const { id } = await worker.takeSnapshot({ compact: true });
  await write('d');
  assert.deepEqual(scribe.status().logStart, id);
  await context.test('starts after the compacted entries if it misses no command', async () => {
    assert.deepEqual(await read({}), ['d']);
    assert.deepEqual(await read({ from: c + 1 }), ['d'], 'it has missed only a state hash');
  });
  await context.test('fails with RANGE_GONE if compaction has dropped a command that it needs', async () => {
    await assert.rejects(read({ from: c }), { code: 'RANGE_GONE', message: /onSnapshot/ });
  });
  await context.test('passes the snapshot to onSnapshot in place of dropped commands', async () => {
    const states: unknown[] = [];
    const onSnapshot: CommittedOptions['onSnapshot'] = ({ index, pieces }) =>
      void states.push([index, Array.from(pieces, textOf)]);
    assert.deepEqual(await read({ from, onSnapshot }), ['d']);
    assert.deepEqual(await read({ from: id.index + 1, onSnapshot }), ['d']);
    assert.deepEqual(states, [[id.index, ['a', 'b', 'c']]]);
  });
});

test('a feed can start at a point in time, unless compaction has dropped commands since then', async (context) => {
  const { where, worker, write, read } = await start(context);
  const timeOfLast = async (): Promise<number> => {
    let millis = 0;
    for await (const { timestampMillis } of committedCommands(where)) millis = timestampMillis;
    return millis;
  };
  await write('a');
  const since = (await timeOfLast()) + 1;
  // Commands can share a millisecond of the log's time. Only the last `b` is later than `a`.
  do await write('b');
  while ((await timeOfLast()) < since);
  await write('c');
  assert.deepEqual(await read({ since: new Date(since) }), ['b', 'c']);
  await worker.takeSnapshot({ compact: true });
  await assert.rejects(read({ since }), { code: 'RANGE_GONE' });
  assert.deepEqual(await read({ since: Date.now() + 60_000 }), []);
});

test('C01: a feed delivers a retried call once, although the call is in the log twice', async (context) => {
  const rig = await startRig(context);
  const advertise = await rig.addressOf('relay');
  const relay = await Relay.start(advertise, await rig.addressOf('w1'));
  context.after(() => relay.close());
  const worker = await rig.startWorker('w1', { machine: MACHINE, advertise });
  await using client = await api.Client.connect({ workers: [advertise] });
  const propose = (text: string) => client.propose(Buffer.from(text), { deadlineMillis: 600_000 });
  const first = await propose('first');

  relay.cutOff([process.pid], 'from-server');
  const retried = propose('retried');
  const state = async (): Promise<string> => textOf(await worker.read(Buffer.from('all'), { deadlineMillis: 600_000 }));
  await until('the command to be applied', async () => (await state()).includes('retried') || undefined);
  relay.interrupt(process.pid);
  relay.heal();
  const answers = [first, await retried, await propose('last')];

  const delivered: number[] = [];
  for await (const { index } of committedCommands(rig.contacts)) delivered.push(index);
  assert.deepEqual(
    delivered,
    answers.map(({ index }) => index),
  );
  assert.ok(answers[2]!.index > answers[1]!.index + 1, 'the retry has an entry of its own');
});

test('a live feed that compaction overtakes continues from the snapshot, without gap or repeat', async (context) => {
  const { where, worker, write } = await start(context);
  await write('a');
  let copy: string[] = [];
  const onSnapshot: CommittedOptions['onSnapshot'] = ({ pieces }) => {
    copy = Array.from(pieces, (piece) => textOf(piece).toUpperCase());
  };
  for await (const { command } of committedCommands({ ...where, live: true, onSnapshot })) {
    copy.push(textOf(command));
    if (copy.at(-1) === 'd') break;
    if (copy.length > 1) continue;
    for (const text of ['b', 'c']) await write(text);
    await worker.takeSnapshot({ compact: true });
    await write('d');
  }
  assert.deepEqual(copy, ['A', 'B', 'C', 'd']);
});

test('a scribe keeps a snapshot that is being read, although newer snapshots replace it', async (context) => {
  const { where, scribe, worker, write } = await start(context, { retainLogMillis: 0 });
  await write('a');
  const first = await worker.takeSnapshot({ compact: true });
  const blocks = readSnapshot(where, where.scribes, first);
  context.after(() => blocks.return());
  await blocks.next();
  await write('b');
  await worker.takeSnapshot();
  assert.deepEqual(scribe.status().logStart, first.id);
  await write('c');
  const last = await worker.takeSnapshot({ compact: true });
  assert.deepEqual(scribe.status().logStart, last.id);
  const listed = await listSnapshots(where, where.scribes);
  assert.deepEqual(listed.at(-1)?.snapshot.id, first.id);
});

test('entries are not reported as gone while a quorum of the scribes is silent', async (context) => {
  const rig = await startRig(context, { scribes: 3 });
  const { clusterId, scribes } = rig.contacts;
  const [compacted, other, complete] = rig.scribes;
  const worker = await rig.startWorker('w1', { machine: MACHINE });
  const { index } = await worker.propose(Buffer.from('a'), { deadlineMillis: 600_000 });
  await until('the commit', () => complete!.status().commitIndex >= index || undefined);
  await complete!.stop();
  await worker.takeSnapshot({ compact: true });
  await until('the compaction', () => [compacted, other].every((it) => it!.status().logStart.index > 0) || undefined);
  await worker.stop();
  const feed = (live: boolean) => committedCommands({ clusterId, scribes, from: index, live }).next();
  await assert.rejects(feed(true), { code: 'RANGE_GONE' }, 'one silent scribe does not hold a reader up');

  await other!.stop();
  await assert.rejects(feed(false), { code: 'UNREACHABLE', message: /may have them/ });
  const reader = readClusterLog({ clusterId }, scribes, ORIGIN, { until: Number.POSITIVE_INFINITY });
  const first = reader.next();
  // No event shows that the reader keeps waiting. This pause is longer than its wait for a silent minority.
  await Promise.race([first, pause(2500)]);
  await rig.startScribe(2);
  assert.equal((await first).value?.firstIndex, 1);
  await reader.return();
});
