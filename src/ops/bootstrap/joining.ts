/**
 * Makes a scribe a voter after it has started with a blank directory in an existing cluster. A scribe is identified by
 * its disk, so a blank disk has no vote until the configuration names it (R26). The scribe therefore asks the leader
 * for a membership change: to replace the member whose disk was lost, or to be added as a new member.
 */

import { isScriptoriumError } from '../../base/errors.ts';
import type { MembershipChange } from '../../core/membership.ts';
import { isCommitQuorum, isMember, isVoteQuorum, votersOf } from '../../core/quorum.ts';
import type { Configuration, ScribeMember } from '../../core/types.ts';
import { askEach, scribesAmong } from '../../net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import { Client } from '../../node/client/client.ts';
import { type Contacts, findLeader, newestAmong } from '../operator/control/members.ts';
import type { PeerWaiter } from './peer-waiter.ts';

/** How long one request waits for the membership change. If the request times out, the leader continues the change. */
const DEADLINE_MILLIS = 3000;

/**
 * Returns the next membership change that is needed to make the scribe `own` a member. Returns null if the scribe is
 * already a member or being added, and also if it was removed on purpose.
 * @param isEmpty - Whether the scribe's log is empty. This tells a new scribe from a removed one, which has a log.
 */
export function changeFor(own: ScribeMember, isEmpty: boolean, configuration: Configuration): MembershipChange | null {
  if (isMember(configuration, own.storageUuid)) return null;
  // Find the member that this scribe should replace. `former` is the match among the current voters, and `joining` is
  // the match among the future voters. Search by address too, because a member that has moved to this address still has
  // the `scribeId` of its first address.
  const [former, joining] = [configuration, configuration.target].map(
    (set) =>
      set?.scribes.find(({ scribeId }) => scribeId === own.scribeId) ??
      set?.scribes.find(({ address }) => address === own.address),
  );
  // An earlier disk of this scribe was being added, and was lost while it caught up. That change can never complete, so
  // cancel it first.
  if (joining !== undefined && joining.storageUuid !== former?.storageUuid)
    return { kind: 'remove', scribeId: joining.scribeId };
  if (former !== undefined) return { kind: 'replace', scribeId: former.scribeId, member: own };
  return isEmpty ? { kind: 'add', member: own } : null;
}

export const wantsToJoin = ({ state }: ScribeStatus): boolean => state === 'not-member' || state === 'joining';

/** Requests membership changes until the scribe votes. `contacts` must have an operator's certificate. */
export async function join(status: () => ScribeStatus, contacts: Contacts, waiter: PeerWaiter): Promise<void> {
  while (wantsToJoin(status())) {
    const why = await askToJoin(status(), contacts, waiter.signal).catch(async (error: unknown) => {
      waiter.signal.throwIfAborted();
      const isLeaderless = isScriptoriumError(error) && error.code === 'NO_LEADER';
      return (
        (isLeaderless ? await whyLost(contacts) : null) ?? `the scribe is not a member yet: ${(error as Error).message}`
      );
    });
    if (wantsToJoin(status())) await waiter.pause(why);
  }
}

/** Sends the leader one request for a membership change, if one is needed. Returns why the scribe still waits. */
async function askToJoin(
  { scribeId, storageUuid, address, tail }: ScribeStatus,
  contacts: Contacts,
  signal: AbortSignal,
): Promise<string> {
  const leader = await findLeader(contacts, 0);
  const { configuration } = leader.status;
  // A scribe's id is derived from the first address that it had. So if a peer has moved away from an address, a new
  // scribe at that address gets the peer's id. The new scribe must not replace the peer, which is still in use.
  const moved = configuration.scribes.find((member) => member.scribeId === scribeId && member.address !== address);
  if (moved !== undefined && moved.storageUuid !== storageUuid && contacts.scribes.includes(moved.address))
    return `this scribe's id ${scribeId} belongs to the peer at ${moved.address}; give this scribe another address and an empty directory`;
  const change = changeFor({ scribeId, storageUuid, address }, tail.index === 0, configuration);
  if (change === null)
    return isMember(configuration, storageUuid)
      ? 'the scribe is copying the log'
      : 'the scribe was removed from the cluster; to join again, restart it with an empty directory';
  const { clusterId, security } = contacts;
  await using client = await Client.connect({ workers: [leader.address], clusterId, tls: security });
  await client.changeMembers(change, { deadlineMillis: DEADLINE_MILLIS, signal });
  return 'the leader is changing the membership';
}

/**
 * Returns a message for the operator if so many voters have lost their disks that the others cannot form a quorum.
 * Waiting will not help in that case. Otherwise returns null.
 */
async function whyLost(contacts: Contacts): Promise<string | null> {
  const met = scribesAmong(await askEach(contacts.scribes, contacts));
  const configuration = newestAmong(met);
  if (configuration === null || configuration.index === 0) return null;
  // A voter's disk counts as lost if no scribe answers with its uuid, and another disk answers in its place.
  const lost = votersOf(configuration).filter(
    ({ scribeId, storageUuid, address }) =>
      met.every(({ status }) => status.storageUuid !== storageUuid) &&
      met.some(({ status }) => status.scribeId === scribeId || status.address === address),
  );
  const remains = (uuid: string): boolean => !lost.some(({ storageUuid }) => storageUuid === uuid);
  if (isVoteQuorum(configuration, remains) && isCommitQuorum(configuration, remains)) return null;
  return (
    `the disks of ${lost.map(({ scribeId }) => scribeId).join(', ')} are lost, and the other scribes cannot form a ` +
    'quorum. No new cluster is formed, because that would lose writes. Bring a lost disk back, or see ' +
    'docs/operating/lost-quorum.md'
  );
}
