/**
 * Finds the shards that do not have the voters of shard 0 yet (R36). Each shard changes its own members, and can do so
 * only while it has a leader. A shard whose workers are stopped thus misses the replacement of a scribe, and still
 * relies on the old disk. If that disk were given up, the shard would silently lose a copy, and after the next
 * replacement its quorum. So whatever gives up a disk, or says that a change is finished, asks `laggingShards` first.
 *
 * The evidence is the committed configuration of each shard, as scribes report it. A report may be out of date, and
 * shard 0 may have returned to voters that the shard had earlier, such as after adding a scribe and removing it again.
 * So equal voters are not enough: a shard also lags while a change is open in it, or while no scribe reports on it.
 */
import { type MachineList, shardsOf } from './shards.ts';
import type { Index, Quorums, StorageUuid, Voters } from './types.ts';

/** What one scribe says about one shard. `ShardSummary` in a scribe's status has these fields. */
export interface ShardReport {
  readonly shard: number;
  readonly leader: object | null;
  /** The entry that holds the shard's newest configuration that the scribe knows to be committed; 0 if none does. */
  readonly configurationIndex: Index;
  readonly voters: readonly StorageUuid[];
  readonly quorums?: Quorums;
  /** True if that configuration is a step of a change, or the scribe's log holds a newer configuration. */
  readonly isChanging: boolean;
  readonly durableIndex: Index;
}

export interface LaggingShard {
  readonly label: string;
  /** The disks that the shard counts on. */
  readonly voters: readonly StorageUuid[];
  readonly hasLeader: boolean;
}

/** Returns the shards that are not known to have settled on `goal`, the voters and quorum sizes of shard 0. */
export function laggingShards(goal: Voters, list: MachineList, reports: readonly ShardReport[]): LaggingShard[] {
  return shardsOf(list).flatMap(({ shard, label, machine: { firstVoters } }) => {
    const own = reports.filter((report) => report.shard === shard);
    const newestIndex = Math.max(0, ...own.map(({ configurationIndex }) => configurationIndex));
    const newest = own.filter(({ configurationIndex }) => configurationIndex === newestIndex);
    const first = { ...firstVoters, voters: firstVoters.scribes.map(({ storageUuid }) => storageUuid) };
    const { voters, quorums } = newestIndex === 0 ? first : newest[0]!;
    // A shard that has never had a leader has committed nothing, not even the entry with its first voters.
    const isSettled =
      newestIndex === 0
        ? own.length > 0 && own.every(({ durableIndex }) => durableIndex <= 1)
        : !newest.some(({ isChanging }) => isChanging);
    const isInStep =
      isSettled &&
      goal.scribes.every(({ storageUuid }) => voters.includes(storageUuid)) &&
      voters.every((voter) => goal.scribes.some(({ storageUuid }) => storageUuid === voter)) &&
      quorums?.commit === goal.quorums?.commit &&
      quorums?.vote === goal.quorums?.vote;
    return isInStep ? [] : { label, voters, hasLeader: own.some(({ leader }) => leader !== null) };
  });
}

const MAX_NAMED = 8;

function labelsOf(shards: readonly LaggingShard[]): string {
  const named = shards.slice(0, MAX_NAMED).map(({ label }) => label);
  return shards.length > MAX_NAMED ? `${named.join(', ')} and ${shards.length - MAX_NAMED} more` : named.join(', ');
}

/** Returns a text for the operator that names the lagging shards and the remedy; null if no shard lags. */
export function describeLag(lagging: readonly LaggingShard[]): string | null {
  if (lagging.length === 0) return null;
  const subject = lagging.length === 1 ? `the shard ${labelsOf(lagging)} has` : `the shards ${labelsOf(lagging)} have`;
  const leaderless = lagging.filter(({ hasLeader }) => !hasLeader);
  const remedy =
    leaderless.length === 0
      ? 'keep all scribes running and wait; `check` says what a shard waits for'
      : `no worker leads ${labelsOf(leaderless)}, so start a worker for each, or run \`machines delete\` for a machine ` +
        'that is no longer needed';
  return `${subject} not followed the last change of the members yet; ${remedy}`;
}

/**
 * Returns why a working voter must keep its place for now; null if it may leave. A shard that does not count on the
 * voter does not keep it. Otherwise a new voter that some shard cannot copy its log to could never be replaced.
 */
export function whyShardsKeep(lagging: readonly LaggingShard[], voter: StorageUuid): string | null {
  return describeLag(lagging.filter(({ voters }) => voters.includes(voter)));
}
