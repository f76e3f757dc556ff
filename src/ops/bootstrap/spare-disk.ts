/**
 * Decides whether the shards of named machines can do without a disk. The leader of shard 0 can vouch only for its own
 * log. Each other shard changes its voters at its own pace, and not at all while it has no worker. So a disk that shard
 * 0 has let go may still hold one of the copies of an acknowledged write.
 */
import { majority } from '../../core/quorum.ts';
import { isDeletedShard } from '../../core/shards.ts';
import type { Index, StorageUuid } from '../../core/types.ts';
import type { ScribeStatus } from '../../net/status/status.ts';

/** A disk's log of one shard, and the last entry of that log that must not be lost. */
export interface HeldShard {
  readonly shard: number;
  readonly index: Index;
}

type Witness = Pick<ScribeStatus, 'storageUuid' | 'commitIndex' | 'configuration' | 'shards'>;

/**
 * Returns the first shard that may need the disk; null if none does. A shard does not need the disk if the shard was
 * deleted, or if its voters are not changing, and a quorum of them has the disk's entries.
 * @param scribes The statuses of shard 0 on the scribes that have answered.
 * @param mayStayVoter Whether it is acceptable that the disk is still one of a shard's voters.
 */
export function shardThatNeeds(
  disk: { readonly storageUuid: StorageUuid; readonly shards: readonly HeldShard[] },
  scribes: readonly Witness[],
  { mayStayVoter }: { readonly mayStayVoter: boolean },
): number | null {
  const others = scribes.filter(({ storageUuid }) => storageUuid !== disk.storageUuid);
  const isSafe = ({ shard, index }: HeldShard): boolean => {
    const knowsDeleted = ({ commitIndex, configuration }: Witness): boolean =>
      commitIndex >= configuration.index && isDeletedShard(configuration, shard);
    if (others.some(knowsDeleted)) return true;
    const copies = others.flatMap(({ storageUuid, shards = [] }) =>
      shards.filter((copy) => copy.shard === shard).map((copy) => ({ ...copy, storageUuid })),
    );
    const [newest] = copies.toSorted((one, other) => other.commitIndex - one.commitIndex);
    if (newest === undefined || newest.isChanging || newest.configurationIndex === 0) return false;
    if (!mayStayVoter && newest.voters.includes(disk.storageUuid)) return false;
    // A copy's entries beyond its commit index may be those of a deposed leader.
    const holders = newest.voters.filter((voter) =>
      copies.some(
        (copy) =>
          copy.storageUuid === voter && copy.state === 'ok' && Math.min(copy.commitIndex, copy.durableIndex) >= index,
      ),
    );
    return holders.length >= (newest.quorums?.commit ?? majority(newest.voters.length));
  };
  return disk.shards.find((held) => !isSafe(held))?.shard ?? null;
}
