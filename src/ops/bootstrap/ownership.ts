/**
 * Checks at startup whether a formatted directory may run as a scribe at the given address. A scribe may move to a new
 * address, but a copy of its directory must not run: the copy and the original would both vote under one identity. In a
 * cluster of one scribe, each of the two would even be a quorum by itself.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { splitAddress } from '../../net/address.ts';
import { describe, type Peer } from './forming.ts';
import { answerPeers } from './peer-query.ts';
import type { Peering } from './peering.ts';
import { type Formatted, type LocalVolume, notOwn } from './volume.ts';

/** Resolves when the scribe may start. Rejects with WRONG_IDENTITY or BAD_OPTION if it must not. */
export async function checkOwnership(peering: Peering, localVolume: LocalVolume, formatted: Formatted): Promise<void> {
  const { others, names, usesTls } = peering;
  const { own, directory } = localVolume;
  const { clusterId, scribeId, storageUuid, members, lastIndex } = formatted;
  const listed = members.find((member) => member.storageUuid === storageUuid);
  const isAlone = listed !== undefined && members.length === 1;
  const hasMoved = scribeId !== own.scribeId && listed?.address !== own.address;
  if (members.length > 1 && others.length === 0 && (listed?.address !== own.address || !usesTls)) {
    const why = `${directory} belongs to scribe ${scribeId} of a cluster that has other members`;
    const remedy = `start it with the same ${names.address}, ${names.peers} and ${names.secret} as before`;
    throw new ScriptoriumError('BAD_OPTION', `${names.peers}: ${why}; ${remedy}`);
  }
  if (hasMoved) {
    const owner = others.find((peer) => peer.scribeId === scribeId || peer.address === listed?.address);
    if (owner !== undefined) throw notOwn(peering, localVolume, `belongs to scribe ${scribeId} at ${owner.address}`);
    if (usesTls || others.length > 0) await ruleOutCopies(peering, localVolume, formatted, listed);
  }
  if (!isAlone) return;
  // According to this directory, its scribe is the only member, so nothing can have been committed without it. If a
  // peer has committed entries beyond the end of this directory's log, the directory must be an old copy, made before
  // other members were added.
  const scribes = await peering.statusesOf(await peering.ask(), clusterId);
  if (scribes.some(({ commitIndex }) => commitIndex > lastIndex))
    throw notOwn(peering, localVolume, 'is an old copy, made before other members were added');
}

/**
 * Checks that a scribe with a new address is not a copy of a running scribe. Waits until every peer has shown that it
 * is a different scribe, and rejects with WRONG_IDENTITY if a peer is the same scribe.
 *
 * The scribe begins to answer queries before it queries the peers. So if two copies start at the same time and list
 * each other as peers, at least one of them detects the other.
 *
 * @param former This scribe's entry in the stored list of members, which has its old address.
 */
async function ruleOutCopies(
  peering: Peering,
  localVolume: LocalVolume,
  { clusterId, scribeId }: Formatted,
  former?: Peer,
) {
  const { own, listen } = localVolume;
  // Query the old address before this scribe starts answering. The old address may be an alias of the new one, and the
  // scribe would then mistake its own answer for that of a copy.
  await check(former === undefined ? [] : [former]);
  const security = await peering.securityOf({ clusterId, role: 'scribe', id: scribeId }, [
    splitAddress(own.address).host,
  ]);
  const port = await answerPeers({ ...listen, security }, () => ({ ...own, kind: 'formatted', clusterId }));
  try {
    for (let silent = await check(peering.others); silent !== ''; silent = await check(peering.others))
      await peering.waiter.pause(
        `scribe ${scribeId} has a new address, so every peer must answer to rule out a second copy of it: ${silent}`,
      );
  } finally {
    await port.close();
  }

  /**
   * Queries `peers`, and throws if one of them is this same scribe. Returns a text that lists the peers that did not
   * answer, which is empty if all did.
   */
  async function check(peers: readonly Peer[]): Promise<string> {
    const answers = await peering.ask(peers);
    const duplicate = answers.find(
      (answer) => answer.kind === 'formatted' && answer.clusterId === clusterId && answer.scribeId === scribeId,
    );
    if (duplicate !== undefined)
      throw notOwn(peering, localVolume, `holds scribe ${scribeId}, which also runs at ${duplicate.address}`);
    return answers
      .filter(({ kind }) => kind === 'silent')
      .map(describe)
      .join('; ');
  }
}
