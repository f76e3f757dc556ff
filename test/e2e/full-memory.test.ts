/** Clients write more than the heap of the state machine can hold, to real processes. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import type { ScriptoriumError } from '../../src/base/errors.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { createCluster } from '../harness/cluster.ts';
import { assertRefused } from './refusals.ts';

const CALLERS = 32;
const deadlineMillis = 60_000;
const SMALL_HEAP = ['--max-old-space-size=40'];
const LARGE_HEAP = ['--max-old-space-size=400'];
/** With these texts, a later measurement finds the heap full too. */
const FURTHER = 200;
const TEXT = Buffer.alloc(16 * 1024, 'x');

test('M15: a leader refuses commands before its heap is full, reads go on, and there are two ways back', async (context) => {
  const cluster = await createCluster({
    scribes: 1,
    workers: 2,
    machine: join(import.meta.dirname, '../node/machine/machines/keeper.js'),
  });
  await cluster.endAfter(async () => {
    await cluster.startScribe('a');
    await cluster.startWorker('w1', SMALL_HEAP);
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const numberIn = (answer: Uint8Array): number => Number(Buffer.from(answer).toString());
    const propose = async (command: Uint8Array, evenIfFull = false): Promise<number> =>
      numberIn((await client.propose(command, { deadlineMillis, evenIfFull })).result);
    /** Undefined if the leader's memory is full. Any other error is none that it may give. */
    const write = (): Promise<number | undefined> =>
      propose(TEXT).catch((error: ScriptoriumError) => {
        assert.deepEqual([error.code, error.outcome], ['MEMORY_FULL', 'not-executed'], String(error));
        return undefined;
      });
    const accepted = (): Promise<number> => until('a write to be accepted', write);
    let acknowledged = 0;
    const flood = async (): Promise<void> => {
      while ((await write()) !== undefined) acknowledged++;
    };

    await Promise.all(Array.from({ length: CALLERS }, flood));
    context.diagnostic(`${acknowledged} writes were accepted`);
    await Promise.all(Array.from({ length: FURTHER }, () => propose(TEXT, true)));
    const kept = acknowledged + FURTHER;
    assert.equal(numberIn(await client.read(new Uint8Array(0), { deadlineMillis })), kept);
    const reason = /the state needs \d+ % of the 40(\.0)? MiB/;
    await assertRefused(['status', '--cluster', cluster.clusterFile], { exit: 4, code: 'MEMORY_FULL', reason });

    await cluster.startWorker('w2', LARGE_HEAP);
    assert.equal(await accepted(), kept + 1);
    assert.equal((await cluster.leader()).id, 'w2');

    await cluster.process('w2').killHard();
    await assert.rejects(propose(TEXT), { code: 'MEMORY_FULL' });
    assert.equal(await propose(Buffer.from('drop'), true), 0);
    assert.equal(await accepted(), 1);
    assert.doesNotMatch(cluster.output(), /died/);
  });
});
