/**
 * Checks whether a membership change could complete now. Once the change is in the log, every commit needs a quorum of
 * the new set of scribes (P27). If too few of them are reachable, the cluster stops, and the change cannot be undone.
 * The protocol allows such a change because it loses no data. This check refuses it.
 */
import { isAside, type MembershipChange, planChange } from '../../../core/membership.ts';
import { isCommitQuorum, quorumsOf, votersOf } from '../../../core/quorum.ts';
import type { Configuration, StorageUuid } from '../../../core/types.ts';

export function whyNotNow(
  configuration: Configuration,
  change: MembershipChange,
  isReached: (storageUuid: StorageUuid) => boolean,
): string | null {
  const plan = planChange(configuration, change);
  if (plan.kind !== 'append' || isAside(configuration, change)) return null;
  const { outgoing, target, ...next } = plan.configuration;
  const goal = target ?? next;
  // A new scribe may be down now: it gets a vote only after it has caught up, which proves that it is reachable.
  const voting = new Set(votersOf(configuration).map(({ storageUuid }) => storageUuid));
  const isThere = (storageUuid: StorageUuid): boolean => !voting.has(storageUuid) || isReached(storageUuid);
  if (isCommitQuorum(goal, isThere)) return null;
  const missing = goal.scribes.filter(({ storageUuid }) => !isThere(storageUuid));
  const names = missing.map(({ scribeId, address }) => `${scribeId} at ${address}`).join(', ');
  return (
    `nothing could be written afterwards: of the ${goal.scribes.length} scribes there would be ${quorumsOf(goal).commit} must commit, ` +
    `and ${names} cannot be reached; bring them back or replace them first`
  );
}
