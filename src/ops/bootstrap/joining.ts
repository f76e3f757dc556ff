/**
 * Makes a scribe a voter after it has started with a blank directory in an existing cluster. A scribe is identified by
 * its disk, so a blank disk has no vote until the configuration names it (R26). The scribe therefore asks the leader
 * for a membership change: to replace the member whose disk was lost, or to be added as a new member.
 */

import type { MembershipChange } from '../../core/membership.ts';
import { isMember } from '../../core/quorum.ts';
import type { Configuration, ScribeMember } from '../../core/types.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import { Client } from '../../node/client/client.ts';
import { type Contacts, findLeader } from '../operator/control/members.ts';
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
    const why = await askToJoin(status(), contacts, waiter.signal).catch((error: unknown) => {
      waiter.signal.throwIfAborted();
      return `the scribe is not a member yet: ${(error as Error).message}`;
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
  const change = changeFor({ scribeId, storageUuid, address }, tail.index === 0, configuration);
  if (change === null)
    return isMember(configuration, storageUuid)
      ? 'the scribe is copying the log'
      : 'the scribe was removed from the cluster; to join again, restart it with an empty directory';
  const former = configuration.scribes.find((member) => 'scribeId' in change && member.scribeId === change.scribeId);
  if (leader.status.links?.peers.some(({ key }) => key === `scribe:${former?.storageUuid}`))
    return `scribe ${former?.scribeId} had this address, and its disk still answers`;
  const { clusterId, security } = contacts;
  await using client = await Client.connect({ workers: [leader.address], clusterId, tls: security });
  await client.changeMembers(change, { deadlineMillis: DEADLINE_MILLIS, signal });
  return 'the leader is changing the membership';
}
