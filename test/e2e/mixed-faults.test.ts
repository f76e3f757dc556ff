/**
 * Injects faults that `scriptorium stress` does not have: a full disk, crowds of idle connections and a deleted lock
 * file, with kills of all servers in between. Then the history is checked and the scribes' logs are
 * compared. At the end, every process must exit cleanly on SIGTERM.
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { freePorts } from '../../src/net/free-ports.ts';
import { type Cluster, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { checkHistory } from '../../src/tools/stress/linearizability/check.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { runHere } from '../cli/in-process.ts';
import { createCluster } from '../harness/cluster.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { rotation } from '../harness/rotation.ts';
import { assertRefused } from './refusals.ts';
import { eightClients, idsOf, restart, WRITES_BETWEEN } from './survive.ts';

const DISK_MEBIBYTES = 512;

type Fault = (cluster: Cluster, random: Random, disk: LoopDisk) => Promise<void>;

async function crowd(address: string): Promise<Socket> {
  const split = address.lastIndexOf(':');
  const socket = connect({ host: address.slice(0, split), port: Number(address.slice(split + 1)) });
  socket.on('error', () => {}); // the server may close the connection
  await Promise.race([once(socket, 'connect'), once(socket, 'close')]);
  return socket;
}

const FAULTS: Readonly<Record<string, Fault>> = {
  'everything killed': (cluster) => restart(cluster, idsOf(cluster.scribes), idsOf(cluster.workers)),
  'lock deleted': async (cluster, random) => {
    const { directory, address } = random.pick(cluster.scribes);
    rmSync(join(directory, 'LOCK'), { force: true });
    // The lock file names the owning process. Until the owner has recreated the file, the error cannot name it.
    const other = `127.0.0.1:${(await freePorts(1))[0]}`;
    const second = [
      'scribe',
      '--dir',
      directory,
      '--listen',
      other,
      '--advertise',
      address,
      '--peers',
      cluster.peers.join(),
    ];
    await assertRefused(second, { exit: 3, code: 'LOCKED', reason: /open in (process \d+|another process)/ });
  },
  'disk full': async (cluster, _, disk) => {
    disk.fill('ballast');
    await cluster.leader();
    rmSync(join(disk.path, 'ballast'));
  },
  'idle connections': async (cluster) => {
    const addresses = [...cluster.scribes, ...cluster.workers].map(({ address }) => address);
    const sockets = await Promise.all(
      addresses.flatMap((address) => Array.from({ length: 100 }, () => crowd(address))),
    );
    await cluster.leader();
    for (const socket of sockets) socket.destroy();
  },
};

/** Injects faults under load. Then checks the clients' history, and compares the scribes' logs. */
async function injectFaults(cluster: Cluster, disk: LoopDisk, seed: number): Promise<void> {
  const random = new Random(seed);
  using load = eightClients(cluster, seed, '');
  load.start();
  for (const fault of Object.values(FAULTS)) {
    await fault(cluster, random, disk);
    await load.moreWrites(WRITES_BETWEEN);
    load.nextKeySet();
    await load.moreWrites(WRITES_BETWEEN);
  }
  const { verdict, report } = checkHistory(await load.finish());
  assert.equal(verdict, 'valid', report);
  await until('the logs to be alike', async () => {
    return (await runHere('verify', '--cluster', cluster.clusterFile)).code === 0 ? true : undefined;
  });
}

test('a cluster under mixed faults loses no acknowledged write, and still stops cleanly (P23, P24, O02)', {
  skip: noLoopDisks(),
}, async () => {
  const cluster = await createCluster({ workers: 2, settings: SMALL_SEGMENTS });
  const disk = LoopDisk.create(join(cluster.directory, 'c.disk'), DISK_MEBIBYTES);
  try {
    cluster.moveTo('c', join(disk.path, 'c'));
    await cluster.startAll();
    await cluster.leader();
    await injectFaults(cluster, disk, rotation.seed);
    for (const { id } of [...cluster.workers, ...cluster.scribes])
      assert.deepEqual(await cluster.process(id).stop(), { code: 0, signal: null }, id);
  } catch (error) {
    throw new Error(`${(error as Error).message}\n${cluster.output()}`, { cause: error });
  } finally {
    await Promise.all(cluster.scribes.map(({ id }) => cluster.process(id).killHard()));
    disk.remove();
    await cluster.end();
  }
});
