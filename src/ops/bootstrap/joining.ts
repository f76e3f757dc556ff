/** A scribe that began with a blank directory asks the leader for the place of its former self (R26). */

import { isScriptoriumError } from '../../base/errors.ts';
import type { MembershipChange } from '../../core/membership.ts';
import { isCommitQuorum, isMember, isVoteQuorum, votersOf } from '../../core/quorum.ts';
import type { Configuration, ScribeMember } from '../../core/types.ts';
import { askEach, scribesAmong } from '../../net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import { Client } from '../../node/client/client.ts';
import { type Contacts, findLeader, newestAmong } from '../operator/control/members.ts';
import type { PeerWaiter } from './peer-waiter.ts';

/** The leader goes on with a change that takes longer. */
const DEADLINE_MILLIS = 3000;

/** What makes `own` a member; null if it is on its way. `isEmpty`: false if it has a log, as after its removal. */
export function changeFor(own: ScribeMember, isEmpty: boolean, configuration: Configuration): MembershipChange | null {
  if (isMember(configuration, own.storageUuid)) return null;
  // A scribe that has moved has kept the id of its first address.
  const [former, joining] = [configuration, configuration.target].map(
    (set) =>
      set?.scribes.find(({ scribeId }) => scribeId === own.scribeId) ??
      set?.scribes.find(({ address }) => address === own.address),
  );
  // The directory before this one was lost while it caught up. That change would never end, so it is called off.
  if (joining !== undefined && joining.storageUuid !== former?.storageUuid)
    return { kind: 'remove', scribeId: joining.scribeId };
  if (former !== undefined) return { kind: 'replace', scribeId: former.scribeId, member: own };
  return isEmpty ? { kind: 'add', member: own } : null;
}

export const wantsToJoin = ({ state }: ScribeStatus): boolean => state === 'not-member' || state === 'joining';

/** Resolves when the scribe votes. `contacts` must have an operator's certificate. */
export async function join(status: () => ScribeStatus, contacts: Contacts, waiter: PeerWaiter): Promise<void> {
  while (wantsToJoin(status())) {
    const why = await askToJoin(status(), contacts, waiter.signal).catch(async (error: unknown) => {
      waiter.signal.throwIfAborted();
      const isLeaderless = isScriptoriumError(error) && error.code === 'NO_LEADER';
      return (isLeaderless ? await whyLost(contacts) : null) ?? `it is no member yet: ${(error as Error).message}`;
    });
    if (wantsToJoin(status())) await waiter.pause(why);
  }
}

async function askToJoin(
  { scribeId, storageUuid, address, tail }: ScribeStatus,
  contacts: Contacts,
  signal: AbortSignal,
): Promise<string> {
  const leader = await findLeader(contacts, 0);
  const { configuration } = leader.status;
  // Ids come from first addresses. A newcomer at the address that a peer has left must not push that peer out.
  const moved = configuration.scribes.find((one) => one.scribeId === scribeId && one.address !== address);
  if (moved !== undefined && moved.storageUuid !== storageUuid && contacts.scribes.includes(moved.address))
    return `its id ${scribeId} belongs to the peer at ${moved.address}; give it another address and an empty directory`;
  const change = changeFor({ scribeId, storageUuid, address }, tail.index === 0, configuration);
  if (change === null)
    return isMember(configuration, storageUuid)
      ? 'it copies the log'
      : 'it was removed; on a blank volume it joins again';
  const { clusterId, security } = contacts;
  await using client = await Client.connect({ workers: [leader.address], clusterId, tls: security });
  await client.changeMembers(change, { deadlineMillis: DEADLINE_MILLIS, signal });
  return 'the leader changes the members';
}

/** Null unless so many volumes are gone that waiting will not help. */
async function whyLost(contacts: Contacts): Promise<string | null> {
  const met = scribesAmong(await askEach(contacts.scribes, contacts));
  const configuration = newestAmong(met);
  if (configuration === null || configuration.index === 0) return null;
  const lost = votersOf(configuration).filter(
    ({ scribeId, storageUuid, address }) =>
      met.every(({ status }) => status.storageUuid !== storageUuid) &&
      met.some(({ status }) => status.scribeId === scribeId || status.address === address),
  );
  const remains = (uuid: string): boolean => !lost.some(({ storageUuid }) => storageUuid === uuid);
  if (isVoteQuorum(configuration, remains) && isCommitQuorum(configuration, remains)) return null;
  return (
    `the volumes of ${lost.map(({ scribeId }) => scribeId).join(', ')} are lost, and the others are no quorum. Nothing is ` +
    'formed anew, because writes would be lost: bring a volume back, or see docs/operating/lost-quorum.md'
  );
}
