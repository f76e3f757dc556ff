/** A benchmark subject that proposes commands to a cluster, through a client or through a worker in this process. */

import { sum } from '../../../base/statistics.ts';
import { openSecurity } from '../../../net/security.ts';
import { readClusterFile } from '../../../ops/operator/files/cluster-file.ts';
import { commandTarget } from '../../load/command-target.ts';
import type { Calls, Subject } from '../../load/subject.ts';
import { appendWorkload, keyValueWorkload, removalOf } from '../../load/workload.ts';
import type { TargetCluster } from '../target-cluster.ts';
import { Written } from './written.ts';

export interface AppendOptions {
  readonly cluster: TargetCluster;
  /** The subject's name in the report, such as `embedded` or `client`. */
  readonly mode: string;
  /**
   * The prefix of every key that the load writes. If the cluster was already running, its own keys must not have this
   * prefix, because the load's keys are deleted afterwards. If null, the commands have no keys: they are plain values,
   * for a state machine that only counts them.
   */
  readonly prefix: string | null;
  /**
   * Whether to check afterwards that every acknowledged entry is stored. The check runs only on a cluster that the
   * benchmark has started itself.
   */
  readonly verify: boolean;
}

export function appendSubject({ cluster, mode, prefix, verify }: AppendOptions): Subject {
  const { service, local } = cluster;
  const shards = Array.from(cluster.shards ?? [[0, service] as const], ([shard, own]) => ({
    shard,
    service: own,
    written: new Written(),
  }));
  return {
    mode,
    system: cluster,
    target({ batch, blockSize, compressibility }: Calls) {
      const command =
        prefix === null
          ? appendWorkload(blockSize, compressibility)
          : keyValueWorkload(blockSize, prefix, { compressibility });
      const records = shards.map(({ written }) => written.begin(command));
      // The calls go to the shards in turn, so a call's shard follows from the number of its first command.
      const positionOf = (first: number): number => Math.floor(first / batch) % shards.length;
      return commandTarget({
        service: (first) => shards[positionOf(first)]!.service,
        command,
        batch,
        ...(verify && { onAcknowledged: (index, first, count) => records[positionOf(first)]!(index, first, count) }),
      });
    },
    async readBack() {
      if (!verify || local === null) return null;
      const file = await readClusterFile(local.clusterFile);
      const { security, release } = await openSecurity(local.tls);
      const all = await Promise.all(
        shards.map(({ shard, written }) => written.acknowledgements.readBack(file, written.command, shard, security)),
      ).finally(release);
      const total = (field: 'acknowledged' | 'found' | 'inSnapshot'): number => sum(all.map((one) => one[field]));
      return {
        of: 'entries',
        acknowledged: total('acknowledged'),
        found: total('found'),
        inSnapshot: total('inSnapshot'),
      };
    },
    async close() {
      try {
        if (local === null && prefix !== null && shards[0]!.written.loads > 0)
          await service.propose(removalOf(prefix), { evenIfFull: true });
      } finally {
        await cluster.close();
      }
    },
  };
}
