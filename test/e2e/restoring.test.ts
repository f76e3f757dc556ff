/** Tests what a worker reports while its state machine restores a snapshot. */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../../src/tools/cluster/until.ts';
import { operate } from '../cli/in-process.ts';
import { withCluster } from '../harness/cluster.ts';

/** Its `restore` goes on only when a file `go` lies beside it. */
const HESITANT = `import { existsSync } from 'node:fs';
export default () => ({
  apply() {},
  read: () => new Uint8Array(),
  snapshot: () => [new Uint8Array(1)],
  restore(pieces) {
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    while (!existsSync('GO')) Atomics.wait(sleeper, 0, 0, 10);
    for (const _ of pieces);
  },
});`;

function writeHesitant(directory: string): string {
  const path = join(directory, 'hesitant.mjs');
  writeFileSync(path, HESITANT.replace('GO', join(directory, 'go')));
  return path;
}

test('a worker reports that it is restoring a snapshot as the reason why it is not ready', () =>
  withCluster({ scribes: 1, workers: 1, machine: writeHesitant }, async (cluster) => {
    const go = join(cluster.machineDirectory, 'go');
    writeFileSync(go, ''); // the verification of the snapshot restores it too
    await operate(cluster, 'snapshot', 'take', '--compact');
    await until('the log to be dropped', async () =>
      ((await cluster.scribeStatus('a'))?.logStart.index ?? 0) > 0 ? true : undefined,
    );
    await cluster.process('w1').killHard();
    rmSync(go);
    await cluster.startWorker('w1');
    const saysRestoring =
      /^NO_LEADER: this worker is restoring the snapshot up to entry \d+: (\S+ \S+) of \1 have been read/;
    await until('the worker to say what it does', async () =>
      saysRestoring.test((await cluster.workerStatus('w1'))?.notReady ?? '') ? true : undefined,
    );
    writeFileSync(go, '');
    await until('the worker to be ready', async () =>
      (await cluster.workerStatus('w1'))?.notReady === null ? true : undefined,
    );
  }));
