/** A feed that is behind at a snapshot goes on, holds what it reads, and can begin again from a snapshot. */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { listSnapshots, readSnapshot } from '../../../src/net/rpc/snapshots.ts';
import { type CommittedOptions, committedCommands } from '../../../src/ops/operator/control/committed-commands.ts';
import type { WorkerNodeOptions } from '../../../src/start-worker.ts';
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

test('a feed goes on after a snapshot; after compaction it is refused, or begins again from the state', async (context) => {
  const { scribe, worker, write, read } = await start(context);
  await write('a');
  const from = await write('b');
  await worker.takeSnapshot();
  const c = await write('c');
  assert.deepEqual(await read({ from }), ['b', 'c']);
  await until('a state hash', () => worker.status().appliedIndex > c || undefined);
  const { id } = await worker.takeSnapshot({ compact: true });
  await write('d');
  assert.deepEqual(scribe.status().logStart, id);
  assert.deepEqual(await read({}), ['d']);
  assert.deepEqual(await read({ from: c + 1 }), ['d'], 'it has missed only a state hash');
  await assert.rejects(read({ from: c }), { code: 'RANGE_GONE', message: /onSnapshot/ });
  const states: unknown[] = [];
  const onSnapshot: CommittedOptions['onSnapshot'] = ({ index, pieces }) =>
    void states.push([index, Array.from(pieces, textOf)]);
  assert.deepEqual(await read({ from, onSnapshot }), ['d']);
  assert.deepEqual(await read({ from: id.index + 1, onSnapshot }), ['d']);
  assert.deepEqual(states, [[id.index, ['a', 'b', 'c']]]);
});

test('a live feed that is overtaken by compaction goes on from the snapshot, without gap or repeat', async (context) => {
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

test('a snapshot that is being read outlives newer ones, and the log after it stays', async (context) => {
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
