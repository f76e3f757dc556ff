/**
 * Whether a formatted directory may run at the address that it is started with. A scribe may move. But a copy would vote beside
 * its original, and in a cluster of one, each of them would be a quorum.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { splitAddress } from '../../net/address.ts';
import { describe, type Peer } from './forming.ts';
import { answerPeers } from './peer-query.ts';
import type { Peering } from './peering.ts';
import { type Formatted, type LocalVolume, notOwn } from './volume.ts';

/** Resolves when the scribe may start. Rejects with WRONG_IDENTITY or BAD_OPTION if it must not. */
export async function checkOwnership(peering: Peering, localVolume: LocalVolume, formatted: Formatted): Promise<void> {
  const { others, names, secret } = peering;
  const { own, directory } = localVolume;
  const { clusterId, scribeId, storageUuid, members, lastIndex } = formatted;
  const listed = members.find((member) => member.storageUuid === storageUuid);
  const isAlone = listed !== undefined && members.length === 1;
  const hasMoved = scribeId !== own.scribeId && listed?.address !== own.address;
  if (members.length > 1 && others.length === 0 && (listed?.address !== own.address || secret === null)) {
    const why = `${directory} is scribe ${scribeId} of a cluster with further members`;
    const remedy = `give ${names.address}, ${names.peers} and ${names.secret} as before`;
    throw new ScriptoriumError('BAD_OPTION', `${names.peers}: ${why}; ${remedy}`);
  }
  if (hasMoved) {
    const owner = others.find((peer) => peer.scribeId === scribeId || peer.address === listed?.address);
    if (owner !== undefined) throw notOwn(peering, localVolume, `belongs to scribe ${scribeId} at ${owner.address}`);
    if (secret !== null) await ruleOutCopies(peering, localVolume, formatted, listed);
  }
  if (!isAlone) return;
  // Nothing is committed without the only voter, so the cluster has grown since this directory was copied.
  const scribes = await peering.statusesOf(await peering.ask(), clusterId);
  if (scribes.some(({ commitIndex }) => commitIndex > lastIndex))
    throw notOwn(peering, localVolume, 'is a copy from before the cluster has grown');
}

/** Each copy shows its certificate before it asks, so of two, at least one sees the other. */
async function ruleOutCopies(
  peering: Peering,
  localVolume: LocalVolume,
  { clusterId, scribeId }: Formatted,
  former?: Peer,
) {
  const { own, listen } = localVolume;
  // The former address may be another name of this very port, so it is asked while that does not answer.
  await check(former === undefined ? [] : [former]);
  const security = await peering.securityOf({ clusterId, role: 'scribe', id: scribeId }, [
    splitAddress(own.address).host,
  ]);
  const port = await answerPeers({ ...listen, security }, () => ({ ...own, kind: 'formatted', clusterId }));
  try {
    for (let silent = await check(peering.others); silent !== ''; silent = await check(peering.others))
      await peering.waiter.pause(
        `scribe ${scribeId} has a new address, and each peer must show that it is no copy of it: ${silent}`,
      );
  } finally {
    await port.close();
  }

  /** Returns who is silent, in words. */
  async function check(peers: readonly Peer[]): Promise<string> {
    const answers = await peering.ask(peers);
    const duplicate = answers.find(
      (one) => one.kind === 'formatted' && one.clusterId === clusterId && one.scribeId === scribeId,
    );
    if (duplicate !== undefined)
      throw notOwn(peering, localVolume, `holds scribe ${scribeId}, which also runs at ${duplicate.address}`);
    return answers
      .filter(({ kind }) => kind === 'silent')
      .map(describe)
      .join('; ');
  }
}
