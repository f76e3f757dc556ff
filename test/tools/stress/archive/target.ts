/**
 * Gives the temporary cluster of a stress run an archive, and adds the faults that damage the archive. At the end of the
 * run, a new cluster is restored from the archive alone, and each workload must find its acknowledged writes there.
 */
import type { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { scratchDirectory } from '../../../../src/tools/cluster/scratch.ts';
import { type FaultName, hold } from '../../../../src/tools/stress/faults.ts';
import { type OwnClusterOptions, startOwnCluster } from '../../../../src/tools/stress/own-cluster.ts';
import { Random } from '../../../../src/tools/stress/random.ts';
import type { Target } from '../../../../src/tools/stress/target.ts';
import { runCopy } from './copy.ts';
import { FaultyStore, type StoreFault } from './faulty-store.ts';
import { checkRestore } from './restore.ts';
import { ArchiveUnderLoad } from './under-load.ts';

type ArchiveFault = (cluster: Cluster, random: Random, store: FaultyStore) => Promise<string>;

const damage =
  (fault: StoreFault): ArchiveFault =>
  ({ clusterId }, random, store) =>
    store.damage(clusterId, fault, random, () => hold(random, 1_000, 4_000));

const ARCHIVE_FAULTS: Readonly<Record<string, ArchiveFault>> = {
  'archive-loss': damage('lost'),
  'archive-rot': damage('damaged'),
  'archive-cut': damage('cut'),
  'archive-away': async (_cluster, random, store) =>
    `every request to the store failed, for ${await store.away(() => hold(random, 1_000, 8_000))}`,
  copy: runCopy,
};

/** Nodes have no fault `copy`, because a node's thread cannot be put on another network. */
export const archiveFaultsFor = (isEmbedded: boolean): string[] =>
  Object.keys(ARCHIVE_FAULTS).filter((name) => !isEmbedded || name !== 'copy');

const MIB = 1024 * 1024;

/** Returns the settings of an archive that is always on. With tiering, nearly all data blobs soon become cold. */
const alwaysOn = (url: string, isEmbedded = false) => ({
  snapshotLogBytes: 16 * MIB, // with the default, the archive would hardly ever get a snapshot
  ...(isEmbedded ? { archive: { url } } : { archive: { url, tiering: true }, maxLocalBytes: MIB }),
});

/** Like `startOwnCluster`, but `faults` may name faults of the archive. The cluster has an archive only if it does. */
export async function startWithArchive(
  faults: readonly string[],
  options: Omit<OwnClusterOptions, 'faults' | 'shards'>,
): Promise<Target> {
  const ofArchive = faults.filter((name) => name in ARCHIVE_FAULTS);
  const others = faults.filter((name) => !ofArchive.includes(name)) as FaultName[];
  if (ofArchive.length === 0) return await startOwnCluster({ ...options, faults: others });
  const scratch = scratchDirectory();
  const store = new FaultyStore(scratch.path);
  const settings = { ...options.settings, ...(!options.hasRecords && alwaysOn(store.url, options.isEmbedded)) };
  const target = await startOwnCluster({ ...options, faults: others, settings });
  const { cluster } = target;
  const underLoad = options.hasRecords ? new ArchiveUnderLoad(cluster, store, target.access) : null;
  return {
    ...target,
    isArchiveBehind: () => underLoad?.isBehind === true,
    faults: {
      ...target.faults,
      names: faults,
      lastInRound: underLoad === null ? [] : ofArchive,
      async inject(name, earlier) {
        const fault = ARCHIVE_FAULTS[name];
        await underLoad?.turn(fault !== undefined);
        if (fault === undefined) return await target.faults.inject(name, earlier);
        return await fault(cluster, new Random(options.seed + earlier.length + 1), store);
      },
    },
    async restore(check) {
      await underLoad?.turn(true);
      await underLoad?.stopWatching();
      return await checkRestore(cluster, store, check);
    },
    async end() {
      await underLoad?.stopWatching();
      await target.end().finally(scratch.remove);
    },
  };
}
