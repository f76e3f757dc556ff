/**
 * Scribes that come back at other addresses: their disks say who they are, and the configuration learns where they are now, whether or not
 * anybody tells the workers (N18, R26, R28).
 */

import assert from 'node:assert/strict';
import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { Client } from '../../src/node/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { operate } from '../cli/program.ts';
import { createCluster, withCluster } from '../harness/cluster.ts';

const DEADLINE_MILLIS = 20_000;

async function write(cluster: Cluster): Promise<void> {
  await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
  await client.propose(encodeCommand([Buffer.from('incr'), Buffer.from('n')]), { deadlineMillis: DEADLINE_MILLIS });
}

/** The addresses of the scribes by the word of whoever leads, once they are those where the scribes are. */
async function untilLearned(cluster: Cluster): Promise<void> {
  const wanted = cluster.scribes.map(({ id, address }) => `${id} ${address}`).toSorted();
  await until(`the configuration to say ${wanted.join(', ')}`, async () => {
    const { id } = await cluster.leader();
    const { configuration } = (await cluster.workerStatus(id))!;
    const known = configuration.scribes.map(({ scribeId, address }) => `${scribeId} ${address}`).toSorted();
    return known.join() === wanted.join() ? true : undefined;
  });
}

async function move(cluster: Cluster, ...ids: readonly string[]): Promise<void> {
  for (const id of ids) await cluster.process(id).stop();
  for (const id of ids) await cluster.moveScribe(id);
  for (const id of ids) await cluster.startScribe(id);
}

describe('scribes that have moved', () => {
  test('N18: are found and learned without a word to anybody: one, then two of three, then two that swap', () =>
    withCluster({ workers: 2 }, async (cluster) => {
      await write(cluster);
      await move(cluster, 'c');
      await untilLearned(cluster);
      await cluster.process('b').killHard();
      await write(cluster); // not without c
      await cluster.startScribe('b');
      await move(cluster, 'a', 'b');
      await untilLearned(cluster);
      await write(cluster);
      const [a, b] = [cluster.scribes[0]!.address, cluster.scribes[1]!.address];
      for (const id of ['a', 'b']) await cluster.process(id).stop();
      await cluster.moveScribe('a', b);
      await cluster.moveScribe('b', a);
      for (const id of ['a', 'b']) await cluster.startScribe(id);
      await untilLearned(cluster);
      await write(cluster);
      // The file knows none of them any more; what is said twice is no error, and noted there.
      const where = ['--scribe', cluster.scribes.map(({ id, address }) => `${id}=${address}`).join()];
      await operate(cluster, 'members', 'moved', ...where);
      await operate(cluster, 'verify');
    }));

  test('N18: all of them at once find the workers again, and one command tells the file', () =>
    withCluster({ workers: 2 }, async (cluster) => {
      await write(cluster);
      await until('the scribes to know the workers', () =>
        cluster.scribes.every(({ directory }) => existsSync(join(directory, 'workers'))) ? true : undefined,
      );
      await move(cluster, 'a', 'b', 'c');
      const lost = await scriptorium('status', '--cluster', cluster.clusterFile);
      assert.equal(lost.code, 4, lost.stdout);
      await write(cluster);
      await untilLearned(cluster);
      // Workers are somewhere else, too, and know only the file.
      for (const { id } of cluster.workers) await cluster.process(id).killHard();
      await move(cluster, 'a', 'b', 'c');
      const scribes = cluster.scribes.map(({ id, address }) => `${id}=${address}`).join();
      const told = scriptorium('members', 'moved', '--cluster', cluster.clusterFile, '--scribe', scribes);
      for (const { id } of cluster.workers) await cluster.startWorker(id);
      const { code, stderr } = await told;
      assert.equal(code, 0, stderr);
      await write(cluster);
      await untilLearned(cluster);
    }));

  test('N18 R26: `members moved` says where one is; a copy of its directory and a strange scribe are not believed', () =>
    withCluster({ workers: 1 }, async (cluster) => {
      await write(cluster);
      const known = cluster.scribes[2]!.address;
      await cluster.process('c').stop();
      cpSync(cluster.scribes[2]!.directory, join(cluster.directory, 'copy', 'c'), { recursive: true });
      const moved = (where: string) =>
        scriptorium('members', 'moved', '--cluster', cluster.clusterFile, '--scribe', `c=${where}`);
      const { address } = await cluster.moveScribe('c');
      const early = await moved(address);
      assert.equal(early.code, 4, 'nobody is there yet');
      await cluster.startScribe('c');
      const told = await moved(address);
      assert.equal(told.code, 0, told.stderr);
      assert.match(told.stdout, new RegExp(`c +voter +${address} +ok`));
      await untilLearned(cluster);

      const [port] = await freePorts(1);
      const copy = ['scribe', '--dir', join(cluster.directory, 'copy', 'c'), '--listen', `127.0.0.1:${port}`];
      const second = await ServerProcess.start(copy);
      const strange = await createCluster({ scribes: 1, workers: 0 });
      try {
        await scriptorium('init', '--dir', join(strange.directory, 'other'), '--scribe', `c=${known}`);
        const other = await ServerProcess.start(['scribe', '--dir', join(strange.directory, 'other', 'c')]);
        const refused = await moved(known);
        assert.notEqual(refused.code, 0, 'another cluster');
        await other.killHard();
        await until('the copy to be told of', async () =>
          /copies of one directory/.test(cluster.output()) ? true : undefined,
        );
        await write(cluster);
        await untilLearned(cluster);
      } finally {
        await second.killHard();
        await strange.end();
      }
    }));
});
