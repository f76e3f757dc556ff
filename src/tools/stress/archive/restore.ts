/** The end of a run with an archive: a new cluster is made from the store alone. */
import { logsStats } from '../../../apps/logs/server/status.ts';
import { ANYBODY } from '../../../net/rpc/status-queries.ts';
import { Cluster, type ClusterOptions } from '../../cluster/cluster.ts';
import { scriptorium } from '../../cluster/command.ts';
import { WrongAnswer } from '../answers.ts';
import type { Servers, Stats } from '../target.ts';
import { archivedThrough, leaderStatus } from './archived.ts';
import type { FaultyStore } from './faulty-store.ts';

/** `options`: how servers without an archive are started. Rejects with WrongAnswer if what is called archived cannot be restored. */
export async function checkRestore(
  cluster: Cluster,
  store: FaultyStore,
  options: ClusterOptions,
  check: (restored: Servers) => Promise<void>,
): Promise<Stats> {
  const before = await leaderStatus(cluster);
  await archivedThrough(cluster, before.commitIndex);
  const { harmed, repaired } = store.counts;
  // The scrubber is slow on purpose. What the scribes no longer have stays harmed, and lies before the newest snapshot.
  const verified = await scriptorium('archive', 'verify', '--repair', '--cluster', cluster.clusterFile);
  const initFlags = [...(options.initFlags ?? []), '--from', store.url];
  const restored = await Cluster.create({
    ...options,
    scribes: 1,
    workers: 1,
    initFlags,
    logPrefix: 'restored-',
  }).catch((cause: Error) => {
    const message = `the archive cannot be restored: ${cause.message}\n${verified.stdout}${verified.stderr}`;
    throw /\b(CORRUPT|RANGE_GONE|BAD_SNAPSHOT):/.test(cause.message) ? new WrongAnswer(message) : new Error(message);
  });
  try {
    await restored.startAll();
    const { address, http } = await restored.leader();
    await check({ workers: [address], http: [http], access: ANYBODY, tls: undefined });
  } catch (error) {
    (error as Error).message = `in the restored cluster: ${(error as Error).message}`;
    throw error;
  } finally {
    await restored.end();
  }
  const storage = logsStats(before)?.storage;
  return {
    'archive: objects harmed for good': harmed,
    'archive: repaired by the leader': repaired,
    'archive: repaired by `archive verify`': store.counts.repaired - repaired,
    ...(storage && { 'archive: bytes of cold records in the end': storage.coldBytes ?? 0 }),
    'archive: entries restored, at least': before.commitIndex,
  };
}
