/**
 * Tells a directory that has moved from a copy of a directory. A member is its disk, wherever that disk runs, so nodes
 * may take new addresses or exchange their addresses. But a copy must not run beside its original: the two would vote
 * under one storage uuid, and two leaders could each count that vote (R26).
 *
 * Nothing in a directory shows whether it is a copy. So the scribe asks which disk answers at each address that is
 * known for the cluster, and refuses to run if its own storage uuid answers. At a new address, the scribe starts only
 * when one of these holds:
 * - The voters that have answered form a vote quorum together with this scribe. Waiting for more answers would let one
 *   host that is down stop a cluster that has a quorum of good disks.
 * - Every listed peer has answered. A scribe that is a quorum by itself must wait for this, because its original would
 *   be a quorum too, and no shared voter would stand between the two.
 *
 * An original that stays hidden from these queries meets two more guards. A worker keeps one link for each storage uuid
 * (net/links/links.ts), and a leader fences a disk that lacks entries which it has acknowledged. One case is left: the
 * copy starts during a partition that separates its quorum from the original. No rule can refuse that copy, because its
 * side of the partition sees exactly what it would see after a move (decision 0135).
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { isVoteQuorum, membersOf, votersOf } from '../../core/quorum.ts';
import { splitAddress } from '../../net/address.ts';
import { type MetScribe, newestAmong } from '../operator/control/members.ts';
import { describe, type Peer } from './forming.ts';
import { answerPeers } from './peer-query.ts';
import type { Peering } from './peering.ts';
import { shardThatNeeds } from './spare-disk.ts';
import { type Formatted, type LocalVolume, notOwn } from './volume.ts';

/** Resolves when the scribe may start. Rejects with WRONG_IDENTITY or BAD_OPTION if it must not. */
export async function checkOwnership(peering: Peering, localVolume: LocalVolume, formatted: Formatted): Promise<void> {
  const { names, usesTls, hasOthers } = peering;
  const { own, directory } = localVolume;
  const { clusterId, scribeId, storageUuid, configuration, lastIndex } = formatted;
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
  if (!isHome && (usesTls || hasOthers)) await ruleOutCopies(peering, localVolume, formatted);
  if (listed === undefined || members.length > 1) return;
  // According to this directory, its scribe is the only member, so nothing can have been committed without it. If a
  // peer has committed entries beyond the end of this directory's log, the directory must be an old copy, made before
  // other members were added.
  const scribes = await peering.statusesOf(await peering.ask(), clusterId);
  if (scribes.some(({ commitIndex }) => commitIndex > lastIndex))
    throw notOwn(peering, localVolume, 'is an old copy, made before other members were added');
}

/**
 * Rejects with WRONG_IDENTITY if a peer runs on a copy of this scribe's directory. Call this once after each start of
 * the scribe. A copy that was started while this scribe was down has passed for a move, and may be the member by now.
 * The start does not wait for this check, so that a peer that is down delays no restart.
 */
export async function checkNoCopyRuns(peering: Peering, localVolume: LocalVolume, formatted: Formatted): Promise<void> {
  const met = await peering.statusesAt(peering.others, formatted.clusterId);
  // An alias of this scribe's own address leads back to this scribe, which then reports its own address.
  const same = met.find(
    ({ status }) => status.storageUuid === formatted.storageUuid && status.address !== localVolume.own.address,
  );
  if (same !== undefined) throw copyError(peering, localVolume, formatted, same.address, met);
}

/**
 * Waits until enough peers have shown that they have other disks (see the top of this file). Rejects with
 * WRONG_IDENTITY if a peer has the same disk.
 *
 * The scribe begins to answer queries before it queries the peers. So if two copies start at the same time and know
 * each other's address, at least one of them detects the other.
 */
async function ruleOutCopies(peering: Peering, localVolume: LocalVolume, formatted: Formatted): Promise<void> {
  const { own, listen } = localVolume;
  const { clusterId, scribeId, storageUuid } = formatted;
  const hosts = [splitAddress(own.address).host];
  const security = await peering.securityOf({ clusterId, role: 'scribe', id: scribeId }, hosts);
  const starting = { storageUuid, address: own.address };
  const port = await answerPeers({ ...listen, security }, () => ({ ...own, kind: 'formatted', clusterId, starting }));
  try {
    for (let why = await whyNotStart(); why !== null; why = await whyNotStart()) await peering.waiter.pause(why);
  } finally {
    await port.close();
  }

  async function whyNotStart(): Promise<string | null> {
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
    // An alias of this scribe's own address leads back to the port that was opened above.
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
    if (whyIncomplete === null && others.every(hasAnswered)) return null;
    const needsAll = votersOf(configuration).length === 0 || isVoteQuorum(configuration, (id) => id === storageUuid);
    const isPresent = (uuid: string): boolean => uuid === storageUuid || found.some((one) => one.storageUuid === uuid);
    if (!needsAll && isVoteQuorum(configuration, isPresent)) return null;
    const silent = found.flatMap(({ answer }) => (answer.kind === 'silent' ? describe(answer) : []));
    const missing = [...(whyIncomplete === null ? [] : [whyIncomplete]), ...silent].join('; ');
    return `${subject}, so ${needsAll ? 'every peer' : 'a quorum of the voters'} must answer: ${missing}`;
  }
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
