/**
 * The stress fault `copy`: starts a second cluster on a copy of the disks, as an operator might for an experiment. That
 * cluster, the "copy", has the same archive as the original, and must detect by itself that it must not write there.
 */
import { existsSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { allEnded } from '../../../../src/base/concurrency.ts';
import { formatSpan } from '../../../../src/base/format.ts';
import { majority } from '../../../../src/core/quorum.ts';
import { splitAddress } from '../../../../src/net/address.ts';
import { freePorts } from '../../../../src/net/free-ports.ts';
import { makeScratchDirectory } from '../../../../src/storage/scratch-directory.ts';
import type { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../../../src/tools/cluster/command.ts';
import { clusterFileIn } from '../../../../src/tools/cluster/layout.ts';
import { LocalCluster } from '../../../../src/tools/cluster/local-cluster.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { archivedThrough, leaderStatus } from './archived.ts';

/**
 * Runs the copy until each shard raises the alarm `other-history`, which says that the archive belongs to another
 * cluster. Then removes the copy. Resolves with a description for the report.
 */
export async function runCopy(cluster: Cluster): Promise<string> {
  await using scratch = await makeScratchDirectory(cluster.machineDirectory);
  const copy = await layOut(cluster, scratch.path);
  try {
    const startMillis = performance.now();
    await copyDisks(cluster, copy);
    const paused = formatSpan(performance.now() - startMillis);
    // Wait until the original has archived an entry that the copy lacks. Without such an entry, the copy looks like a
    // cluster that has moved, and may rightly take over the archive. The original may not have archived one yet,
    // because `copyDisks` can cause an election or stall the archive's disk.
    await cluster.inEachShard(async () => {
      // Beside other shards, shard 0 gets no new entries. Its leader must defend its archive with the writer lock alone.
      const awaitedEntries = cluster.shards.includes(cluster.shard) ? 1 : 0;
      await archivedThrough(cluster, (await leaderStatus(cluster)).tailIndex + awaitedEntries);
    }, cluster.allShards);
    await copy.startAll();
    await copy.inEachShard(() => untilKeptOut(copy), copy.allShards);
    return `a majority of the scribes stood still for ${paused} to be copied; the copy ran, and kept out of the archive`;
  } finally {
    await Promise.all([...copy.processes.values()].map((server) => server.killHard()));
  }
}

async function untilKeptOut(copy: LocalCluster): Promise<void> {
  const { id } = copy.workers[0]!;
  await until('the copy to keep out of the archive', async () =>
    (await copy.workerStatus(id))?.alarms?.find(({ code }) => code === 'other-history'),
  ).catch(async (cause: Error) => {
    const status = await copy.workerStatus(id);
    const alarms = status?.alarms?.map(({ code }) => code).join(', ') || 'no alarm';
    throw new Error(`${cause.message}; its worker is ${status?.role ?? 'down'}, with ${alarms}`, { cause });
  });
}

/**
 * Chooses ports and directories for the copy, which has one worker and a majority of the original's scribes. Its
 * servers advertise the original addresses, but listen on new ports (`behind`). other-network.ts redirects their
 * outgoing connections from the original ports to the new ones.
 */
async function layOut(cluster: Cluster, directory: string): Promise<LocalCluster> {
  const ports = await freePorts(2 * cluster.scribes.length + 4);
  const take = (): string => `127.0.0.1:${ports.pop()}`;
  const scribes = cluster.scribes
    .slice(0, majority(cluster.scribes.length))
    .map((scribe) => ({ ...scribe, behind: take(), admin: take(), directory: join(directory, scribe.id) }));
  const workers = [{ ...cluster.workers[0]!, behind: take(), admin: take(), redis: take(), http: take() }];
  const query = [...scribes, ...workers].map(
    (it) => `${splitAddress(it.address).port}=${splitAddress(it.behind).port}`,
  );
  const network = `${new URL('other-network.js', import.meta.url)}?${query.join('&')}`;
  const { nodeFlags = [] } = cluster.options;
  const copy = new LocalCluster(
    { shape: 'separate', directory, scribes, workers },
    { ...cluster.options, nodeFlags: [...nodeFlags, '--import', network], logPrefix: 'copy-' },
  );
  copy.peers = cluster.peers;
  return copy;
}

/** Copies the servers' directories. To imitate a volume snapshot, pauses each original scribe that is being copied. */
async function copyDisks(cluster: Cluster, copy: LocalCluster): Promise<void> {
  const { id: worker } = copy.workers[0]!;
  await cp(cluster.clusterFile, clusterFileIn(copy.directory));
  if (existsSync(join(cluster.directory, worker)))
    await cp(join(cluster.directory, worker), join(copy.directory, worker), { recursive: true });
  for (const { id } of copy.scribes) cluster.process(id).kill('SIGSTOP');
  try {
    await allEnded(copy.scribes.map(({ directory }, at) => copyDisk(cluster.scribes[at]!.directory, directory)));
  } finally {
    for (const { id } of copy.scribes) cluster.process(id).kill('SIGCONT');
  }
}

/** A segment with out-of-line values has two names. The program `cp` keeps such hard links, and so copies half as much. */
async function copyDisk(from: string, to: string): Promise<void> {
  const { code, stderr } = await runCommand('cp', '-a', from, to);
  if (code !== 0) throw new Error(`${from} could not be copied: ${stderr}`);
}
