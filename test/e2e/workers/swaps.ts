/** The state machine is replaced under load, there and back. Measures the longest time without an answer during each swap. */
import assert from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { callers, connect, described, LONG_DEADLINE } from './load.ts';

const ROUNDS = 10;

function copyModules(directory: string): string {
  for (const name of ['tally.js', 'tally-1.js', 'tally-2.js'])
    copyFileSync(join(import.meta.dirname, '..', 'tally', name), join(directory, name));
  return join(directory, 'tally-1.js');
}

export const swaps = (): Promise<void> =>
  Cluster.with({ workers: 2, machine: copyModules }, async (cluster) => {
    await using client = await connect(cluster);
    await client.ready();
    let isOver = false;
    let lastAnswer = performance.now();
    let longest = 0;
    const load = callers(
      16,
      () => !isOver,
      async () => {
        await client.propose(Buffer.from('count'), LONG_DEADLINE);
        const now = performance.now();
        longest = Math.max(longest, now - lastAnswer);
        lastAnswer = now;
      },
    );
    const gaps: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      longest = 0;
      const module = join(cluster.machineDirectory, `tally-${2 - (round % 2)}.js`);
      const { code, stderr } = await scriptorium('swap', '--cluster', cluster.clusterFile, '--machine', module);
      assert.equal(code, 0, stderr);
      gaps.push(longest);
    }
    isOver = true;
    await load;
    console.log(`${ROUNDS} swaps: longest gap ${described(gaps)}`);
  });
