/** Reads what the statuses of scribes say about shards. Another server has sent them, so their shape is checked. */
import { MAX_SHARDS } from '../../core/limits.ts';
import type { ShardReport } from '../../core/shard-lag.ts';
import { CONFIGURATION } from '../../wire/configuration.ts';
import { type ClusterConfiguration, type IndexedConfiguration, type ScribeStatus, textsIn } from './status.ts';

/** Returns all well-formed reports in these statuses of shard 0. */
export const shardReportsIn = (statuses: readonly ScribeStatus[]): ShardReport[] =>
  statuses.flatMap(({ shards }) =>
    (Array.isArray(shards) ? (shards as readonly ShardReport[]).slice(0, 2 * MAX_SHARDS) : []).filter(
      (report) => Number.isSafeInteger(report?.configurationIndex) && textsIn(report.voters) !== null,
    ),
  );

/** Returns the field `cluster` of a status; null if it is absent, or is not what a configuration could hold. */
export function clusterIn({ cluster }: ScribeStatus): ClusterConfiguration | null {
  if (!Number.isSafeInteger(cluster?.index) || !Array.isArray(cluster?.machines)) return null;
  try {
    const { index, voters, machines } = cluster!;
    const last = machines.at(-1)!;
    const listed = machines.length > 0 && { machines, nextShard: last.firstShard + last.shards };
    const claimed = { ...voters, ...listed, ...(cluster!.archive && { archive: cluster!.archive }) };
    const { scribes, quorums, archive } = CONFIGURATION.decode(CONFIGURATION.encode(claimed));
    return { index, voters: { scribes, ...(quorums && { quorums }) }, machines, ...(archive && { archive }) };
  } catch {
    return null;
  }
}

/** Returns the committed configuration of shard 0 that a scribe knows, with its list of machines; null if it knows none. */
export function listingIn(status: ScribeStatus): IndexedConfiguration | null {
  const { configuration, commitIndex } = status;
  const cluster = clusterIn(status);
  if (cluster !== null) return { ...cluster.voters, index: cluster.index, machines: cluster.machines };
  return configuration.index > 0 && configuration.index <= commitIndex ? configuration : null;
}
