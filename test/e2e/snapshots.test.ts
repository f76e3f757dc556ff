/**
 * Tests snapshots on real processes under load. A scribe that was down for too long, a new scribe and restarted workers
 * all start from a snapshot, and each call still takes effect once.
 */

import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { encodeCommand, encodeQuery } from '../../src/apps/kv/format.ts';
import { scribeStatus } from '../../src/net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../src/net/status/status.ts';
import { Client } from '../../src/node/client/client.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { operate } from '../cli/program.ts';
import { withCluster } from '../harness/cluster.ts';
import { budget, Throttle } from '../harness/tier.ts';

const CALLERS = budget(4, 16);
const deadlineMillis = 60_000;
const words = (...all: readonly (string | Buffer)[]): Uint8Array[] => all.map((word) => Buffer.from(word));
const INCREMENT = encodeCommand(words('incr', 'n'));
/** Makes the log grow, but not the state. */
const FILL = encodeCommand(words('set', 'fill', Buffer.alloc(16_384, 'x')));

test('R24 R25 P37 S49: lagging, new and restarted servers start from a snapshot when the log is compacted under load', (context) =>
  withCluster(
    { workers: 2, workerFlags: ['--snapshot-log-mib', '1', '--retain-log-mib', '0', '--retain-log-hours', '0'] },
    async (cluster) => {
      await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
      const answers: string[] = [];
      let stopped = false;
      const throttle = new Throttle();
      const callers = Array.from({ length: CALLERS }, async () => {
        while (!stopped) {
          const [{ result }] = await Promise.all([
            client.propose(INCREMENT, { deadlineMillis }),
            client.propose(FILL, { deadlineMillis }),
          ]);
          answers.push(Buffer.from(result).toString());
          await throttle.next();
        }
      });
      const all = Promise.all(callers);
      const status = (id: string): Promise<ScribeStatus | null> =>
        scribeStatus(cluster.scribes.find((place) => place.id === id)?.address ?? '');
      /** Resolves with the index of a snapshot on this scribe that covers more than `index`. */
      const covered = (id: string, index: number): Promise<number> =>
        throttle.fullDuring(
          until(`a snapshot on ${id} beyond ${index}`, async () => {
            const snapshot = (await status(id))?.snapshot ?? null;
            return snapshot !== null && snapshot.index > index ? snapshot.index : undefined;
          }),
        );

      const away = (await status('c'))?.tail.index ?? 0;
      await cluster.process('c').killHard();
      const first = await covered('a', away);
      await covered('b', away);
      await cluster.startScribe('c');
      await covered('c', away);

      for (const { id } of cluster.workers) {
        await cluster.process(id).killHard();
        await cluster.startWorker(id);
        await covered('a', first);
      }

      await cluster.process('b').killHard();
      await cluster.startNonVoter('b', 'b');
      await operate(cluster, 'members', 'replace', '--id', 'b');
      await covered('b', first);
      await cluster.process('a').killHard(); // from here on, nothing is written without the new scribe
      const before = answers.length;
      await until('more answers', () => (answers.length > before + CALLERS ? true : undefined));
      stopped = true;
      await all;

      const expected = answers.map((_, position) => `:${position + 1}\r\n`);
      assert.deepEqual(new Set(answers), new Set(expected), 'every number was answered, and to one caller');
      for (const { id } of cluster.workers) await cluster.process(id).killHard();
      await cluster.startWorker('w1');
      const value = await client.read(encodeQuery([words('get', 'n')]), { deadlineMillis });
      assert.match(Buffer.from(value).toString('latin1'), new RegExp(`\\r\\n${answers.length}\\r\\n$`));
      await cluster.startScribe('a');
      const verified = await operate(cluster, 'verify');
      assert.match(verified, /sound \(entries 1 to \d+ were dropped/);
      const { tail, logBytes } = (await status('b')) as ScribeStatus;
      context.diagnostic(`${answers.length} calls, ${tail.index} log entries, of which ${logBytes} bytes are left`);
    },
  ));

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
