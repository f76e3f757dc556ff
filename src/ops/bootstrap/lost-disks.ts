/**
 * Recognizes a cluster that has lost so many disks that waiting will not help. All its nodes run, and their blank disks
 * wait for a leader to make them members. Without this diagnosis, each node would report only that no worker leads.
 */
import { LOST_QUORUM } from '../../base/alarms/kinds.ts';
import { isMember, isVoteQuorum, votersOf } from '../../core/quorum.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import { type MetScribe, newestAmong } from '../operator/control/members.ts';
import type { Peering } from './peering.ts';

const CONSEQUENCE =
  'No new cluster is formed, because that would lose writes. Bring a lost disk back, or see ' +
  'docs/operating/lost-quorum.md';

/**
 * Returns a message for the operator if the voters whose disks remain cannot form a quorum. Otherwise returns null.
 *
 * @param met The scribes that have answered.
 * @param isEverybody True if all listed peers are in `met`.
 */
export function whyLost(met: readonly MetScribe[], isEverybody: boolean): string | null {
  const configuration = newestAmong(met);
  if (configuration === null || configuration.index === 0) {
    const areAllNew = isEverybody && met.every(({ status }) => status.state === 'not-member');
    const why = 'the disks of all members are lost: every peer has started on a new disk, and none has copied the log';
    return areAllNew ? `${why}. ${CONSEQUENCE}` : null;
  }
  // A voter's disk counts as lost if it answers nowhere, although all peers answer or a new disk has taken its address.
  // Another voter at its address is no sign of a loss, because the two may have exchanged their addresses.
  const isNew = ({ status }: MetScribe): boolean =>
    status.state !== 'removed' && !isMember(configuration, status.storageUuid);
  const isReplaced = (address: string): boolean =>
    met.some((one) => isNew(one) && (isEverybody || one.address === address));
  const lost = votersOf(configuration).filter(
    ({ storageUuid, address }) => met.every(({ status }) => status.storageUuid !== storageUuid) && isReplaced(address),
  );
  if (isVoteQuorum(configuration, (uuid) => lost.every(({ storageUuid }) => storageUuid !== uuid))) return null;
  const names = lost.map(({ scribeId }) => scribeId).join(', ');
  return `the disks of ${names} are lost, and the other scribes cannot form a quorum. ${CONSEQUENCE}`;
}

/** Raises or clears the alarm `lost-quorum` of `scribe`. No peer is queried while the scribe has a leader. */
export async function reportLostDisks(peering: Peering, scribe: ScribeNode): Promise<void> {
  const { others, whyIncomplete } = peering;
  const status = scribe.status();
  const isLed = status.state === 'ok' ? status.notReady === null : status.leader !== null;
  // Ask the voters too. While the cluster shrinks, a healthy voter may be missing from this node's list.
  const unlisted = votersOf(status.configuration).filter(({ address }) =>
    [status, ...others].every((peer) => peer.address !== address),
  );
  const met = isLed ? [] : await peering.statusesAt([...others, ...unlisted], scribe.clusterId);
  const isEverybody = whyIncomplete === null && others.every((peer) => met.some((one) => one.address === peer.address));
  const why = isLed ? null : whyLost([{ address: status.address, status }, ...met], isEverybody);
  scribe.metrics.alarms.update(LOST_QUORUM, why);
}
