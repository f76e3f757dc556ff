/**
 * Removes a scribe on behalf of a program. The leader refuses only a removal that would stop all writes at once. A
 * program has no operator who looks at `status` first, so this file also refuses a removal that is merely risky.
 */

import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { planChange } from '../../../core/membership.ts';
import { failureTolerance, membersOf } from '../../../core/quorum.ts';
import type { Configuration, ScribeMember, StorageUuid } from '../../../core/types.ts';
import { answered, type ClusterStatus, ClusterWatch, countingAmong } from '../monitor/cluster-status.ts';
import { whyWorseLayout } from './layout.ts';
import { awaitShards, type Contacts, completeMembershipChange, findSettledLeader } from './members.ts';

export interface Removal {
  /** Picks the scribe to remove from the members. Returns undefined if that scribe is not a member. */
  choose(members: readonly ScribeMember[]): ScribeMember | undefined;
  readonly allowZoneRisk: boolean;
  readonly deadlineMillis: number;
}

/**
 * Returns why removing `leaving` is unsafe, or null if it is safe. A removal is unsafe if it gives up a running voter,
 * and the cluster could then bear no further loss because other voters are down.
 */
function whyUnsafeToRemove(
  configuration: Configuration,
  { scribeId, storageUuid }: ScribeMember,
  cluster: ClusterStatus,
): string | null {
  const plan = planChange(configuration, { kind: 'remove', scribeId });
  if (plan.kind !== 'append') return plan.kind === 'refused' ? plan.reason : null;
  const { outgoing: _, ...goal } = plan.configuration;
  const counting = countingAmong(cluster);
  const counts = (uuid: StorageUuid): boolean => counting.has(uuid);
  const isRunning = cluster.scribes.filter(answered).some((scribe) => scribe.storageUuid === storageUuid);
  const down = goal.scribes.filter((voter) => !counts(voter.storageUuid)).map(({ address }) => address);
  if (!isRunning || down.length === 0 || failureTolerance(goal, counts) > 0) return null;
  return `too few voters would be left, because ${down.join(', ')} cannot store entries now; repair or remove them first`;
}

/**
 * Removes a scribe, and resolves when a configuration without it is committed in every shard. The cluster then no
 * longer needs the scribe's disk. Rejects with CHANGE_REFUSED if the removal is unsafe, and then nothing was changed.
 */
export async function removeMember(
  contacts: Contacts,
  { choose, allowZoneRisk, deadlineMillis }: Removal,
): Promise<void> {
  // Stop waiting for shards a little early, so that the caller learns which shards lag before its own deadline passes.
  const end = systemClock.now() + 0.9 * deadlineMillis;
  const leader = await findSettledLeader(contacts, deadlineMillis / 2);
  const { configuration } = leader.status;
  const leaving = choose(membersOf(configuration));
  if (leaving === undefined) return await awaitShards(contacts, configuration, end);
  const change = { kind: 'remove', scribeId: leaving.scribeId } as const;
  const cluster = await new ClusterWatch().poll({ ...contacts, access: contacts });
  const refused = (why: string) => new ScriptoriumError('CHANGE_REFUSED', `${leaving.address} was not removed: ${why}`);
  const danger = whyUnsafeToRemove(configuration, leaving, cluster);
  if (danger !== null) throw refused(danger);
  const zoneRisk = allowZoneRisk ? null : await whyWorseLayout(contacts, leader.status, change);
  if (zoneRisk !== null) throw refused(`${zoneRisk}; set allowZoneRisk if this is one step of several`);
  const leftMillis = configuration.machines === undefined ? deadlineMillis : Math.max(1, end - systemClock.now());
  await completeMembershipChange(contacts, { leader, change, deadlineMillis: leftMillis });
}
