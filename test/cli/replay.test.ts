/** Runs `scriptorium replay` on the log of a real cluster, to compare the results of new and old code. */
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client } from '../../src/node/client/client.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { temporaryDirectory, writeTree } from '../harness/temporary.ts';
import { runHere, succeedHere } from './in-process.ts';

const COUNTER = join(import.meta.dirname, '../node/machine/machines/counter.js');
/** A counter like COUNTER, except that it counts in floating point and refuses negative amounts. */
const OTHER = `export default () => {
  let total = 0;
  return { apply(command) { const amount = Number(Buffer.from(command)); if (amount < 0) throw new Error('negative');
    total += amount; return Buffer.from(String(total)); }, read: () => new Uint8Array(0) };
};`;

test('M08: replay finds the first entry for which new code gives a different result', () =>
  Cluster.with({ scribes: 1, workers: 1, machine: COUNTER }, async (cluster) => {
    const other = join(temporaryDirectory(), 'other.mjs');
    writeFileSync(other, OTHER);
    const { address } = await cluster.leader();
    await using client = await Client.connect({ workers: [address] });
    const amounts = ['1', 'x', '9007199254740992', '-5'];
    const indexes: number[] = [];
    for (const amount of amounts)
      indexes.push(
        await client.propose(Buffer.from(amount)).then(
          ({ index }) => index,
          () => 0,
        ),
      );
    const replay = (...flags: string[]) => runHere('replay', '--json', '--machine', ...flags);

    const same = await replay(COUNTER, '--baseline', COUNTER, '--cluster', cluster.clusterFile);
    assert.equal(same.code, 0, same.stderr);
    const { thrown, firstThrown, firstDifference } = JSON.parse(same.stdout);
    assert.deepEqual([thrown, firstDifference], [1, null]);
    assert.ok(indexes[0]! < firstThrown.index && firstThrown.index < indexes[2]!); // a state hash may lie between

    await cluster.process('a').stop();
    const different = await replay(other, '--baseline', COUNTER, '--dir', join(cluster.directory, 'a'));
    assert.equal(different.code, 5, different.stderr);
    const found = JSON.parse(different.stdout).firstDifference;
    assert.deepEqual([found.index, found.before], [firstThrown.index, 'error: Cannot convert x to a BigInt']);
  }));

/** Returns a machine that has no state but can take snapshots. Its `restore` ends by running the code `afterRestore`. */
const stateless = (afterRestore = ''): string => `import { existsSync, writeFileSync } from 'node:fs';
export default () => ({
  apply() {},
  read: () => new Uint8Array(0),
  snapshot: () => [new Uint8Array(1)],
  restore(pieces) {
    for (const _ of pieces);
    ${afterRestore}
  },
});`;

test('replay names the remedy if the cluster drops entries before they have been replayed', async () => {
  const signals = temporaryDirectory();
  const [waiting, go] = [join(signals, 'waiting'), join(signals, 'go')];
  const waitForGo = `writeFileSync(${JSON.stringify(waiting)}, '');
    while (!existsSync(${JSON.stringify(go)})) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);`;
  const folder = writeTree({ 'running.mjs': stateless(), 'slow.mjs': stateless(waitForGo) });
  await Cluster.with({ scribes: 1, workers: 1, machine: join(folder, 'running.mjs') }, async (cluster) => {
    await using client = await Client.connect({ workers: [(await cluster.leader()).address] });
    const writeAndCompact = async (): Promise<void> => {
      await client.propose(Buffer.from('1'));
      await succeedHere('snapshot', 'take', '--compact', '--cluster', cluster.clusterFile);
    };
    await writeAndCompact();
    const replaying = runHere('replay', '--machine', join(folder, 'slow.mjs'), '--cluster', cluster.clusterFile);
    try {
      await until('the replay to begin', () => existsSync(waiting) || undefined);
      await writeAndCompact();
    } finally {
      writeFileSync(go, '');
    }
    const { code, stderr } = await replaying;
    assert.equal(code, 1, stderr);
    assert.match(stderr, /RANGE_GONE: .*Try again, or replay a stopped node with --dir/);
  });
});
