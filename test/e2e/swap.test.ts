/** The state machine of a running cluster is replaced by another module, under load. */

import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { connectTo, workerStatus } from '../../src/net/rpc/status-queries.ts';
import { Client } from '../../src/node/client/client.ts';
import { CodeLibrary } from '../../src/node/machine/programs/library.ts';
import { readClusterFile } from '../../src/ops/operator/files/cluster-file.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { encodeRequest } from '../../src/wire/client-protocol.ts';
import { operate } from '../cli/program.ts';
import { withCluster } from '../harness/cluster.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { Throttle } from '../harness/tier.ts';
import { assertRefused, whereAllStopped } from './refusals.ts';

const CALLERS = 16;
const deadlineMillis = 60_000;
const modules = join(import.meta.dirname, 'tally');

test('M07 M08: all workers change their code at one entry: no call is lost, and none is answered by both', async (context) => {
  const directory = temporaryDirectory();
  for (const name of ['tally', 'tally-1', 'tally-2', 'tally-refusing', 'tally-mute', 'tally-dying'])
    await copyFile(join(modules, `${name}.js`), join(directory, `${name}.js`));
  const machine = join(directory, 'tally-1.js');
  await withCluster({ workers: 2, machine }, async (cluster) => {
    const swapTo = (name: string): string[] => [
      'swap',
      '--cluster',
      cluster.clusterFile,
      '--machine',
      join(modules, name),
    ];
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const answers: string[] = [];
    let stopped = false;
    let longestMillis = 0;
    const throttle = new Throttle();
    const callers = Array.from({ length: CALLERS }, async () => {
      while (!stopped) {
        const start = performance.now();
        const { result } = await client.propose(Buffer.from('count'), { deadlineMillis });
        longestMillis = Math.max(longestMillis, performance.now() - start);
        answers.push(Buffer.from(result).toString());
        await throttle.next();
      }
    });
    const all = Promise.all(callers);
    all.catch(() => {}); // awaited below, unless something else fails first
    await until('some answers', () => (answers.length > CALLERS ? true : undefined));

    for (const [name, reason] of [
      ['tally-refusing.js', /the new code cannot take over: \d+ is too much for me/],
      ['tally-mute.js', /I keep it/],
      ['tally-dying.js', /died at index/],
    ] as const)
      await assertRefused(swapTo(name), { exit: 1, code: 'CHANGE_REFUSED', reason });
    longestMillis = 0;
    const swapped = await throttle.fullDuring(scriptorium(...swapTo('tally-2.js')));
    assert.equal(swapped.code, 0, swapped.stdout + swapped.stderr);
    const before = answers.length;
    await until('answers of the new code', () => (answers.length > before + CALLERS ? true : undefined));
    stopped = true;
    await all;

    const byCount = answers.map((answer) => answer.split(' ').map(Number)).toSorted((a, b) => a[1]! - b[1]!);
    const first = byCount.findIndex(([version]) => version === 2);
    const expected = byCount.map((_, position) => [position < first ? 1 : 2, position + 1]);
    assert.deepEqual(byCount, expected, 'all are counted once, first by the old code, then by the new');
    context.diagnostic(`${first} calls before, ${answers.length - first} after; the longest took ${longestMillis} ms`);

    // From now on, a worker runs the new module, though its command line still names the old one.
    for (const { id } of cluster.workers) await cluster.process(id).killHard();
    await cluster.startWorker('w1');
    const read = async (): Promise<string> =>
      Buffer.from(await client.read(new Uint8Array(0), { deadlineMillis })).toString();
    assert.equal(await read(), `2 ${answers.length}`);
    assert.equal((await workerStatus(cluster.workers[0]!.address))?.machine, 'tally-2.js');

    rmSync(join(directory, 'tally-2.js'));
    await cluster.process('w1').killHard();
    await cluster.startWorker('w2');
    assert.equal(await read(), `2 ${answers.length}`, 'the scribes have the code');
  });
});

test('M06 M07: if all workers fail to hand over the state, the swap can be skipped, and the old code goes on', () =>
  withCluster({ workers: 2, machine: join(modules, 'tally-1.js') }, async (cluster) => {
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const count = async (): Promise<string> =>
      Buffer.from((await client.propose(new Uint8Array(0), { deadlineMillis })).result).toString();
    assert.equal(await count(), '1 1');
    const { clusterId } = await readClusterFile(cluster.clusterFile);
    const leader = await connectTo((await cluster.leader()).address, { clusterId });
    const code = (await CodeLibrary.open({ module: pathToFileURL(join(modules, 'tally-refusing.js')) })).own;
    const order = leader.request((request) => encodeRequest({ kind: 'swap', request, step: 'order', code })); // no trial before
    order.catch(() => {}); // the leader may close the link before it answers
    await operate(cluster, 'skip', '--index', String(await whereAllStopped(cluster)));
    assert.equal(await count(), '1 2');
    leader.close();
  }));
