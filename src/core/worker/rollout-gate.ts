/**
 * Decides whether a node may tell a rollout that it is ready. A rollout gives up the next host once the nodes are ready,
 * so a node must not be ready while the cluster could not lose that host.
 *
 * A load balancer reads the same probe. So the outage of a listed voter never makes another voter unready.
 */
import { isStable } from '../membership.ts';
import { failureTolerance, isVoteQuorum } from '../quorum.ts';
import { describeLag } from '../shard-lag.ts';
import type { ScribeMember } from '../types.ts';
import type { Declaration } from './declaration.ts';
import type { AnsweringScribe, Observation } from './observation.ts';

const CHANGING = 'the leader is changing the members';

/** Returns the voters that are missing from the list of the node `own`, apart from that node itself. */
const unlistedBy = (own: AnsweringScribe, seen: Observation, declared: Declaration): readonly ScribeMember[] =>
  seen.configuration.scribes.filter(
    (voter) => voter.storageUuid !== own.storageUuid && own.peers !== null && !declared.names(own.peers, voter),
  );

function whyStillVotes(voter: ScribeMember, declared: Declaration): string {
  const fact = `the scribe at ${voter.address} is not among this node's peers, but it is still a voter`;
  const listers = declared.listersOf(voter).map(({ address }) => address);
  if (declared.omits(voter) || listers.length === 0) return `${fact}, until the leader has replaced or removed it`;
  return `${fact}; give the new list to ${listers.join(', ')}`;
}

/** Returns why a node without a vote is not ready; null if it is a spare beside voters that could lose one of them. */
export function whySpareWaits(own: AnsweringScribe, seen: Observation, declared: Declaration): string | null {
  const { configuration, isCommitted, healthy, laggingShards = [] } = seen;
  if (!isStable(configuration) || !isCommitted) return CHANGING;
  const [unlisted] = unlistedBy(own, seen, declared);
  if (unlisted !== undefined) return whyStillVotes(unlisted, declared);
  if (failureTolerance(configuration, (uuid) => healthy.has(uuid)) > 0) return describeLag(laggingShards);
  const unwell = configuration.scribes.filter(({ storageUuid }) => !healthy.has(storageUuid));
  const cause =
    unwell.length > 0
      ? `the voter at ${unwell.map(({ address }) => address).join(', ')} is down or behind`
      : 'it has too few voters';
  const lack = declared.lists(own) ? '' : `; the voters do not list ${own.address} among their peers`;
  return `this node has no vote, and the cluster could not lose a host now, because ${cause}${lack}`;
}

/** Returns why a voter that keeps up with the log is not ready; null if it is ready. */
export function whyVoterWaits(own: AnsweringScribe, seen: Observation, declared: Declaration): string | null {
  const { configuration, isCommitted } = seen;
  // A node that is leaving, or whose DNS answer is incomplete, never delays a rollout.
  if (own.peers === null || declared.isLeaving(own) || own.peers.length < (own.peerCount ?? 0)) return null;
  if (configuration.outgoing !== undefined || (!isCommitted && configuration.target === undefined)) return CHANGING;
  const unlisted = unlistedBy(own, seen, declared);
  // If the cluster shrinks, there is no new node that would hold the rollout back.
  const isShrinking = declared.count !== null && declared.count < configuration.scribes.length;
  const surplus = isShrinking ? unlisted.find((voter) => declared.omits(voter)) : undefined;
  const isQuorumListed = isVoteQuorum(configuration, (uuid) => unlisted.every((voter) => voter.storageUuid !== uuid));
  // A list without the node's own address may be the list of its successors, which no other voter has got yet.
  const needed = surplus ?? (isQuorumListed || !declared.names(own.peers, own) ? undefined : unlisted[0]);
  return needed === undefined ? null : whyStillVotes(needed, declared);
}
