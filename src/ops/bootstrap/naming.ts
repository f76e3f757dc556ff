/**
 * Chooses the id of a scribe that joins an existing cluster with a blank disk. An id is derived from a scribe's first
 * address, and stays with the disk when the disk moves. So the id that belongs to an address may be in use elsewhere,
 * and two members must not have the same id.
 */
import { randomHex } from '../../base/random.ts';
import { MAX_ID_LENGTH } from '../../core/limits.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Configuration, ScribeId } from '../../core/types.ts';
import { newestAmong } from '../operator/control/members.ts';
import type { Answer, Peer } from './forming.ts';
import type { Peering } from './peering.ts';

/**
 * Returns whether no other disk uses the id that `own` derives from its address. The id of a member that was last known
 * at this address is free only if all peers have answered with other ids. That member's disk is then lost, and the new
 * disk will replace it. If a peer is silent, the member may have moved to the address of that peer.
 *
 * @param configuration The newest configuration that the peers report; null if they report none.
 * @param isComplete False if the list of peers is known to lack some peers.
 */
export function isIdFree(
  own: Peer,
  answers: readonly Answer[],
  configuration: Configuration | null,
  isComplete: boolean,
): boolean {
  if (answers.some(({ kind, scribeId }) => kind === 'formatted' && scribeId === own.scribeId)) return false;
  const members = configuration === null ? [] : membersOf(configuration);
  const holder = members.find(({ scribeId }) => scribeId === own.scribeId);
  if (holder === undefined && members.length > 0) return true;
  const haveAllAnswered = isComplete && answers.every(({ kind }) => kind !== 'silent');
  return haveAllAnswered && (holder === undefined || holder.address === own.address);
}

/** Returns the id of `own` if that id is free in the cluster, and otherwise that id with a random suffix. */
export async function nameFor(peering: Peering, own: Peer, clusterId: string): Promise<ScribeId> {
  const isComplete = peering.whyIncomplete === null;
  const found = await peering.identify(peering.others, clusterId);
  const answers = found.map(({ answer }) => answer);
  if (isIdFree(own, answers, newestAmong(found.flatMap(({ met }) => met ?? [])), isComplete)) return own.scribeId;
  const suffix = `-${randomHex(2)}`;
  return own.scribeId.slice(0, MAX_ID_LENGTH - suffix.length) + suffix;
}
