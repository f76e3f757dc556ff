/**
 * Tells a directory that has moved from a copy of a directory. A member is its disk, wherever that disk runs, so nodes
 * may take new addresses or exchange their addresses. But a copy must not run beside its original: the two would vote
 * under one storage uuid, and two leaders could each count that vote (R26).
 *
 * Nothing in a directory shows whether it is a copy, and a silent original looks like one that is gone. So a disk votes
 * at a new address only if the operator has declared the move:
 * - The scribe asks which disk answers at each address that is known for the cluster, and refuses to run if its own does.
 * - While nothing answers at its recorded address, it waits until its peers name the new address, and leave no host for
 *   an original: they lack the recorded address, or name no more hosts than there are voters. A scribe that has taken
 *   another voter's address need not wait, because the two hosts have exchanged their addresses.
 * - It starts once the voters that have answered form a vote quorum together with this scribe, or once every listed
 *   peer has answered. A scribe that is a quorum by itself needs every peer, because its original would be a quorum too.
 *
 * The leader then records the new address in the log, which fences the original (core/scribe/superseded.ts).
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { isVoteQuorum, membersOf, votersOf } from '../../core/quorum.ts';
import { splitAddress } from '../../net/address.ts';
import { type MetScribe, newestAmong } from '../operator/control/members.ts';
import { describe, type Peer } from './forming.ts';
import { isLed } from './lost-disks.ts';
import { answerPeers } from './peer-query.ts';
import type { Peering } from './peering.ts';
import { shardThatNeeds } from './spare-disk.ts';
import { type Formatted, type LocalVolume, notOwn } from './volume.ts';

/** Resolves when the scribe may start. Rejects with WRONG_IDENTITY or BAD_OPTION if it must not. */
export async function checkOwnership(peering: Peering, localVolume: LocalVolume, formatted: Formatted): Promise<void> {
  const { names, usesTls, hasOthers } = peering;
  const { own, directory } = localVolume;
  const { clusterId, scribeId, storageUuid, configuration } = formatted;
  const members = membersOf(configuration);
  const listed = members.find((member) => member.storageUuid === storageUuid);
  if (members.length > 1 && !hasOthers && listed?.address !== own.address) {
    const why = `${directory} belongs to scribe ${scribeId} of a cluster that has other members`;
    const remedy = `start it with the same ${names.address}, ${names.peers} and ${names.secret} as before`;
    throw new ScriptoriumError('BAD_OPTION', `${names.peers}: ${why}; ${remedy}`);
  }
  // The scribe's id was derived from its first address. The id stands in for that address if the configuration does
  // not list the scribe yet, and for a node without peers, which may get another port at each start.
  const isHome = listed?.address === own.address || (scribeId === own.scribeId && (listed === undefined || !hasOthers));
  const hasMoved = !isHome && (usesTls || hasOthers);
  const voters = votersOf(configuration);
  const mayHaveGrown = hasOthers && voters.length === 1 && voters[0]?.storageUuid === storageUuid;
  if (!hasMoved && !mayHaveGrown) return;
  // The scribe answers queries while it waits. So peers that wait for it can go on, and if two copies start at the same
  // time and know each other's address, at least one of them detects the other.
  const hosts = [splitAddress(own.address).host];
  const security = await peering.securityOf({ clusterId, role: 'scribe', id: scribeId }, hosts);
  const answer = { ...own, kind: 'formatted', clusterId, starting: { storageUuid, address: own.address } } as const;
  const port = await answerPeers({ ...localVolume.listen, security }, () => answer);
  try {
    for (const whyWait of [...(hasMoved ? [whyMayBeCopy] : []), ...(mayHaveGrown ? [whyMayHaveGrown] : [])])
      for (;;) {
        const why = await whyWait(peering, localVolume, formatted);
        if (why === null) break;
        await peering.waiter.pause(why);
      }
  } finally {
    await port.close();
  }
}

/**
 * According to this directory, its scribe is the only voter, and needs nobody to serve. But the directory may be an old
 * copy, made before the peers were added. Returns null once most peers have shown that the cluster has not grown.
 */
async function whyMayHaveGrown(
  peering: Peering,
  localVolume: LocalVolume,
  formatted: Formatted,
): Promise<string | null> {
  const found = await peering.identify(peering.others, formatted.clusterId);
  // Nothing can have been committed without the only voter.
  if (found.some(({ met }) => met !== undefined && met.status.commitIndex > formatted.lastIndex))
    throw notOwn(peering, localVolume, 'is an old copy, made before other members were added');
  const unheard = found.filter(({ answer, met }) => answer.kind !== 'blank' && met === undefined);
  if (2 * (unheard.length + peering.unknownCount) < peering.declaredCount) return null;
  const missing = [peering.whyIncomplete ?? [], unheard.map(({ answer }) => describe(answer))].flat().join('; ');
  return (
    'this directory belongs to a cluster of one, and does not serve alone while its peers may have newer data: ' +
    `${missing}; start the peers, or take them off ${peering.names.peers}`
  );
}

/**
 * Returns the error that ends a running scribe whose twin is among the scribes `met`, if that twin is the one that
 * counts; otherwise null. No worker may be connected to this scribe that could tell it so.
 */
export function whyTwinWins(
  peering: Peering,
  localVolume: LocalVolume,
  formatted: Formatted,
  met: readonly MetScribe[],
): ScriptoriumError | null {
  const { address } = localVolume.own;
  // An alias of this scribe's own address leads back to this scribe, which then reports its own address.
  const twin = met.find(({ status }) => status.storageUuid === formatted.storageUuid && status.address !== address);
  if (twin === undefined) return null;
  const [newest] = met.map(({ status }) => status.configuration).sort((one, other) => other.index - one.index);
  const recorded = membersOf(newest!).find(({ storageUuid }) => storageUuid === formatted.storageUuid)?.address;
  return recorded === address && !isLed(twin.status)
    ? null
    : copyError(peering, localVolume, formatted, twin.address, met);
}

/**
 * Returns null once enough peers have shown that they have other disks (see the top of this file). Rejects with
 * WRONG_IDENTITY if a peer has the same disk.
 */
async function whyMayBeCopy(peering: Peering, localVolume: LocalVolume, formatted: Formatted): Promise<string | null> {
  const { own } = localVolume;
  const { clusterId, scribeId, storageUuid } = formatted;
  const { others, whyIncomplete } = peering;
  const asked = new Set([own.address]);
  const askNew = (peers: readonly Peer[]) => {
    const fresh = peers.filter(({ address }) => !asked.has(address) && asked.add(address));
    return peering.identify(fresh, clusterId);
  };
  const first = await askNew([...others, ...membersOf(formatted.configuration)]);
  // This directory may be old. A running scribe knows the current members, and where the original runs now.
  const reported = newestAmong(first.flatMap(({ met }) => met ?? []));
  const isNewer = reported !== null && reported.index > formatted.configuration.index;
  const configuration = isNewer ? reported : formatted.configuration;
  const all = [...first, ...(await askNew(membersOf(configuration)))];
  // An alias of this scribe's own address leads back to the port that this scribe has opened.
  const found = all.filter(({ answer }) => answer.kind !== 'formatted' || answer.starting?.address !== own.address);

  const same = found.find((peer) => peer.storageUuid === storageUuid)?.answer.address;
  const running = found.flatMap(({ met }) => met ?? []);
  if (same !== undefined) throw copyError(peering, localVolume, formatted, same, running);
  // A replacement disk may have the id of the disk that it has replaced, so the same id is only a suspicion.
  const suspect = found.find(
    ({ answer, storageUuid: uuid }) =>
      uuid === null && answer.kind === 'formatted' && answer.clusterId === clusterId && answer.scribeId === scribeId,
  );
  const subject = `scribe ${scribeId} has a new address, and must rule out that its directory is a copy`;
  if (suspect !== undefined)
    return `${subject}: a scribe with the same id at ${suspect.answer.address} has not yet said which disk it has`;

  const hasAnswered = ({ address }: Peer): boolean =>
    found.some(({ answer }) => answer.address === address && answer.kind !== 'silent');
  const needsAll = votersOf(configuration).length === 0 || isVoteQuorum(configuration, (id) => id === storageUuid);
  const recorded = membersOf(configuration).find((member) => member.storageUuid === storageUuid);
  const isExchange = membersOf(configuration).some(({ address }) => address === own.address);
  const { listed } = peering;
  const hasRoomForOriginal = listed.length > votersOf(configuration).length && listed.includes(recorded?.address ?? '');
  const isDeclared = isExchange || (listed.includes(own.address) && !hasRoomForOriginal);
  if (recorded !== undefined && !needsAll && !isDeclared && !hasAnswered(recorded))
    return (
      `${subject}: its former address ${recorded.address} does not answer; if the disk has moved, put ${own.address} ` +
      `in the place of that address in ${peering.names.peers}, and if it is a copy, give this node an empty directory`
    );
  if (whyIncomplete === null && others.every(hasAnswered)) return null;
  const isPresent = (uuid: string): boolean => uuid === storageUuid || found.some((one) => one.storageUuid === uuid);
  if (!needsAll && isVoteQuorum(configuration, isPresent)) return null;
  const silent = found.flatMap(({ answer }) => (answer.kind === 'silent' ? describe(answer) : []));
  const missing = [...(whyIncomplete === null ? [] : [whyIncomplete]), ...silent].join('; ');
  return `${subject}, so ${needsAll ? 'every peer' : 'a quorum of the voters'} must answer: ${missing}`;
}

/**
 * Returns the error for a directory whose disk also runs at `otherAddress`. Either of the two directories may be the
 * original. So the error advises an empty directory only if the other voters are up to date and form a quorum, in
 * every shard.
 */
function copyError(
  peering: Peering,
  localVolume: LocalVolume,
  { scribeId, storageUuid, shards }: Formatted,
  otherAddress: string,
  met: readonly MetScribe[],
): ScriptoriumError {
  const configuration = newestAmong(met);
  const hasData = (uuid: string): boolean =>
    uuid !== storageUuid && met.some(({ status }) => status.storageUuid === uuid && status.notReady === null);
  const statuses = met.map(({ status }) => status);
  const isSpare =
    configuration !== null &&
    isVoteQuorum(configuration, hasData) &&
    shardThatNeeds({ storageUuid, shards }, statuses, { mayStayVoter: true }) === null;
  const why = `holds scribe ${scribeId}, which also runs at ${otherAddress}, so one of the two directories is a copy`;
  return notOwn(peering, localVolume, why, isSpare);
}
