/**
 * Quorum arithmetic for the consensus core. A *commit quorum* of scribes makes an entry permanent, and a *vote quorum*
 * elects a leader. Both are majorities by default. Every vote quorum must share a scribe with every commit quorum and
 * with every other vote quorum. In a joint configuration, a decision needs a quorum of the old voters
 * and a quorum of the new voters (Raft §6). Each scribe counts once, by storage uuid (R26).
 */
import type { Configuration, Quorums, ScribeMember, StorageUuid, Voters } from './types.ts';

export const majority = (size: number): number => Math.floor(size / 2) + 1;

export const commitQuorumOf = ({ scribes, quorums }: Voters): number => quorums?.commit ?? majority(scribes.length);
const voteQuorumOf = ({ scribes, quorums }: Voters): number => quorums?.vote ?? majority(scribes.length);

export const quorumsOf = (voters: Voters): Quorums => ({ commit: commitQuorumOf(voters), vote: voteQuorumOf(voters) });

/** Returns a message that explains why these quorum sizes are unsafe for `size` scribes, or null if they are safe. */
export function whyNotQuorums({ commit, vote }: Quorums, size: number): string | null {
  const isPart = (count: number): boolean => Number.isInteger(count) && count >= 1 && count <= size;
  if (!isPart(commit) || !isPart(vote)) return `with ${size} scribes, a quorum must be 1 to ${size} of them`;
  // If a vote quorum need not share a scribe with a commit quorum, a new leader may be missing a committed entry.
  if (vote + commit <= size)
    return (
      `with ${size} scribes, a vote quorum of ${vote} and a commit quorum of ${commit} may have no scribe in common; ` +
      `use a vote quorum of at least ${size + 1 - commit}`
    );
  // A vote quorum must also be a majority, or two candidates could win the same election. Requiring `vote >= commit`
  // ensures that: together with `vote + commit > size` from the check above, it gives `2 * vote > size`.
  if (vote < commit)
    return `the vote quorum (${vote}) must not be below the commit quorum; use a vote quorum of at least ${commit}`;
  return null;
}

/** The sets of voters that must each agree: two in a joint configuration, otherwise one. */
const sets = (configuration: Configuration): readonly Voters[] =>
  configuration.outgoing === undefined ? [configuration] : [configuration, configuration.outgoing];

function countOf({ scribes }: Voters, holds: (storageUuid: StorageUuid) => boolean): number {
  let count = 0;
  for (const { storageUuid } of scribes) if (holds(storageUuid)) count++;
  return count;
}

/** True if the scribes for which `holds` is true include a commit quorum. */
export const isCommitQuorum = (configuration: Configuration, holds: (storageUuid: StorageUuid) => boolean): boolean =>
  sets(configuration).every((set) => countOf(set, holds) >= commitQuorumOf(set));

/** True if the scribes for which `holds` is true include a vote quorum. */
export const isVoteQuorum = (configuration: Configuration, holds: (storageUuid: StorageUuid) => boolean): boolean =>
  sets(configuration).every((set) => countOf(set, holds) >= voteQuorumOf(set));

/**
 * Returns how many more voters may be lost before writes stop, given the voters that are up. The result is negative if
 * too many are lost already. Writes need a leader, so this counts against the vote quorum, which is never smaller than
 * the commit quorum. In a joint configuration, the weaker of the two sets of voters decides.
 */
export const failureTolerance = (configuration: Configuration, isUp: (storageUuid: StorageUuid) => boolean): number =>
  Math.min(...sets(configuration).map((set) => countOf(set, isUp) - voteQuorumOf(set)));

/**
 * Returns the highest value that a whole commit quorum has reached. `value` returns a scribe's value, such as an index.
 * For example, the values 9, 7 and 4 give 7 if the commit quorum is two.
 */
export function commitValue(configuration: Configuration, value: (storageUuid: StorageUuid) => number): number {
  let reached = Number.POSITIVE_INFINITY;
  for (const set of sets(configuration)) reached = Math.min(reached, reachedIn(set, value));
  return reached;
}

/**
 * Computes `commitValue` for one set of voters. This runs for every commit, so it uses an insertion sort, which
 * allocates far less than `Array.prototype.sort`.
 */
function reachedIn(set: Voters, value: (storageUuid: StorageUuid) => number): number {
  const values: number[] = [];
  for (const { storageUuid } of set.scribes) {
    const own = value(storageUuid);
    let at = values.length;
    for (; at > 0 && values[at - 1]! < own; at--) values[at] = values[at - 1]!;
    values[at] = own;
  }
  return values[commitQuorumOf(set) - 1] ?? 0;
}

/**
 * Returns a range for the true time of day, estimated from the voters' clocks. A minority of wrong clocks is tolerated.
 *
 * Each bound needs the support of a majority of the clocks. A clock supports `earliest` if it shows that time or later,
 * and supports `latest` if it shows that time or earlier. Examples:
 * - The clocks 100, 102 and 900 give the range 102 to 102.
 * - The clocks 100, 102 and unknown give the range 100 to 102.
 * - If fewer than a majority of the clocks are known, both bounds are infinite.
 *
 * This uses a majority rather than a commit quorum, because a commit quorum may be a single scribe.
 * @param ownMillis - The worker's own clock. It counts as a second clock if there is only one voter.
 * @param millisOf - Returns the time on a scribe's clock, or null if it is unknown.
 */
export function timeBoundsOf(
  configuration: Configuration,
  ownMillis: number,
  millisOf: (storageUuid: StorageUuid) => number | null,
): { readonly earliest: number; readonly latest: number } {
  let earliest = Number.POSITIVE_INFINITY;
  let latest = Number.NEGATIVE_INFINITY;
  for (const { scribes } of sets(configuration)) {
    const clocks = scribes.map(({ storageUuid }) => millisOf(storageUuid));
    if (clocks.length === 1) clocks.push(ownMillis);
    const needed = majority(clocks.length);
    const times = clocks.filter((millis) => millis !== null).sort((one, other) => one - other);
    earliest = Math.min(earliest, times.at(-needed) ?? Number.NEGATIVE_INFINITY);
    latest = Math.max(latest, times.at(needed - 1) ?? Number.POSITIVE_INFINITY);
  }
  return { earliest, latest };
}

function distinct(members: readonly ScribeMember[]): readonly ScribeMember[] {
  return [...new Map(members.map((member) => [member.storageUuid, member])).values()];
}

export const votersOf = (configuration: Configuration): readonly ScribeMember[] =>
  configuration.outgoing === undefined
    ? configuration.scribes
    : distinct(sets(configuration).flatMap(({ scribes }) => scribes));

/** All scribes that receive the log: the voters, and the non-voters that are catching up to become voters. */
export const membersOf = (configuration: Configuration): readonly ScribeMember[] =>
  configuration.target === undefined
    ? votersOf(configuration)
    : distinct([...votersOf(configuration), ...configuration.target.scribes]);

/**
 * Returns the members' addresses, except the address of the scribe `storageUuid`. The filter compares addresses rather
 * than uuids, because two members can share an address while a disk is being replaced.
 */
export function peerAddressesOf(configuration: Configuration, storageUuid: StorageUuid): readonly string[] {
  const members = membersOf(configuration);
  const own = members.find((member) => member.storageUuid === storageUuid);
  return [...new Set(members.map(({ address }) => address))].filter((address) => address !== own?.address);
}

export const isVoter = (configuration: Configuration, storageUuid: StorageUuid): boolean =>
  votersOf(configuration).some((scribe) => scribe.storageUuid === storageUuid);

/** True if the scribe is catching up to become a voter. No decision relies on such a scribe: its disk may be empty. */
export const isNonVoter = (configuration: Configuration, storageUuid: StorageUuid): boolean =>
  configuration.target?.scribes.some((scribe) => scribe.storageUuid === storageUuid) === true &&
  !isVoter(configuration, storageUuid);

export const isMember = (configuration: Configuration, storageUuid: StorageUuid): boolean =>
  membersOf(configuration).some((scribe) => scribe.storageUuid === storageUuid);
