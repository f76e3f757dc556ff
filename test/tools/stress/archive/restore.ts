/** The last check of a stress run with an archive: restores a new cluster from the archive alone. */
import { logsStats } from '../../../../src/apps/logs/server/status.ts';
import { sum } from '../../../../src/base/statistics.ts';
import { ANYBODY } from '../../../../src/net/rpc/status-queries.ts';
import { Cluster, SMALL_SEGMENTS } from '../../../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../../../src/tools/cluster/command.ts';
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';
import type { Servers, Stats } from '../../../../src/tools/stress/target.ts';
import { archivedThrough, leaderStatus } from './archived.ts';
import type { FaultyStore } from './faulty-store.ts';

/**
 * Waits until all committed entries are archived, restores a cluster from the archive, and calls `check` on the new
 * cluster. Resolves with statistics for the report.
 * Rejects with WrongAnswer if data that the leader reported as archived cannot be restored.
 */
export async function checkRestore(
  cluster: Cluster,
  store: FaultyStore,
  check: (restored: Servers) => Promise<void>,
): Promise<Stats> {
  const before = await cluster.inEachShard(async () => {
    const status = await leaderStatus(cluster);
    await archivedThrough(cluster, status.commitIndex);
    return status;
  }, cluster.allShards);
  const { damaged, repaired } = store.counts;
  // `store` has damaged some of the archive's objects on purpose. The leader repairs them only slowly, so repair the
  // remaining ones now. An object cannot be repaired if the scribes have dropped its data. But such an object precedes
  // the newest snapshot, so the restore does not need it.
  const { stdout, stderr } = await scriptorium('archive', 'verify', '--repair', '--cluster', cluster.clusterFile);
  const { settings: { archive: _archive, maxLocalBytes: _maxLocalBytes, ...settings } = {}, ...options } =
    cluster.options;
  const restored = await Cluster.create({
    ...options,
    settings: { ...SMALL_SEGMENTS, ...settings },
    machine: options.machine!,
    shape: 'separate',
    relayed: false,
    tls: false,
    hasAdminPorts: false,
    lazyDisk: false,
    scribes: 1,
    workers: 1,
    restore: ['--from', store.url],
    logPrefix: 'restored-',
  }).catch((cause: Error) => {
    const message = `the archive cannot be restored: ${cause.message}\n${stdout}${stderr}`;
    throw /\b(CORRUPT|RANGE_GONE|BAD_SNAPSHOT):/.test(cause.message) ? new WrongAnswer(message) : new Error(message);
  });
  try {
    await restored.startAll();
    const [leader] = await restored.inEachShard(() => restored.leader());
    const { address, http } = leader!;
    await check({ workers: [address], http: [http], access: ANYBODY, tls: undefined });
  } catch (error) {
    // The restored cluster's files are deleted with it, so this is the only trace of what its servers did.
    for (const server of restored.processes.values()) console.error(server.output.slice(-3000));
    (error as Error).message = `in the restored cluster: ${(error as Error).message}`;
    throw error;
  } finally {
    await restored.end();
  }
  const coldBytes = before
    .flatMap((status) => logsStats(status)?.storage ?? [])
    .map((storage) => storage.coldBytes ?? 0);
  return {
    'archive: objects harmed for good': damaged,
    'archive: repaired by the leader': repaired,
    'archive: repaired by `archive verify`': store.counts.repaired - repaired,
    ...(coldBytes.length > 0 && { 'archive: bytes of cold records in the end': sum(coldBytes) }),
    'archive: entries restored, at least': sum(before.map(({ commitIndex }) => commitIndex)),
  };
}
