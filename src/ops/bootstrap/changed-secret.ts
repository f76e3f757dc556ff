/**
 * Keeps the stored code usable when a scribe starts with another secret than before.
 *
 * Workers run only bundles that were signed under a secret that they have. But a bundle is needed long after it was
 * signed: to replay the log from before a deploy, to roll a migration back, or to repair the archive. A cluster that is
 * restarted with only a new secret could not check those signatures, and might not serve again.
 *
 * So a scribe records in its directory the certificates of the authorities that it trusts. These certificates are
 * public, and do not reveal a secret. At the next start, before it serves, the scribe signs anew each bundle on its
 * disk that a recorded authority has vouched for. It then records only the authorities of its present secrets, so that
 * nothing that is signed under a dropped secret later is ever trusted.
 */
import type { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { silentLogger } from '../../base/log.ts';
import { hasOwnIssuer, signCode, whyNotSigned } from '../../net/tls/code-signature.ts';
import { Credentials } from '../../net/tls/credentials.ts';
import { certificatesIn, secretIdOf } from '../../net/tls/signatures.ts';
import { hashOf, signatureOf, withSignature } from '../../node/machine/programs/stored-bundle.ts';
import { replaceFile } from '../operator/files/directories.ts';
import { OfflineJournal } from '../operator/offline/offline-journal.ts';
import { StoppedScribe } from '../operator/offline/stopped-scribe.ts';
import { secretMarkIn, unlessFull } from './no-secret.ts';
import type { Peering } from './peering.ts';
import type { Formatted, Volume } from './volume.ts';

/** Prepares a start with a secret. The scribe must not be running. */
export async function signUnderNewSecret(peering: Peering, volume: Volume, formatted: Formatted): Promise<void> {
  if (peering.secret === null) return;
  const { clusterId, scribeId: id } = formatted;
  const { credentials } = await peering.securityOf({ clusterId, role: 'worker', id });
  if (credentials === null) return;
  const path = secretMarkIn(volume.directory);
  const recorded = await authoritiesIn(path);
  const recordedIds = recorded.map(secretIdOf);
  try {
    if (recordedIds.some((recordedId) => recordedId !== credentials.secretIds[0])) {
      const bundles = await signAgain(volume, credentials, recorded);
      if (bundles > 0) peering.log.info({ bundles }, 'the stored code was signed under the new secret');
    }
    if (`${recordedIds}` !== `${credentials.secretIds}`) await replaceFile(path, credentials.authorities.join(''));
  } catch (error) {
    // The record is unchanged, so the next start tries again.
    unlessFull(error);
  }
}

/** Returns the recorded authorities. A damaged record counts as empty. */
const authoritiesIn = (path: string): Promise<X509Certificate[]> =>
  readFile(path, 'utf8').then(
    (text) => {
      try {
        return certificatesIn(text).filter((authority) => secretIdOf(authority) !== null);
      } catch {
        return [];
      }
    },
    (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? [] : Promise.reject(error)),
  );

/** Stores a copy with the signature of `own` of each bundle that only `recorded` vouches for. Returns their number. */
async function signAgain(volume: Volume, own: Credentials, recorded: readonly X509Certificate[]): Promise<number> {
  const { key, cert } = own.settings;
  const bundle = [...own.authorities, ...recorded].join('');
  const verifier = Credentials.inMemory({ key: `${key}`, certificates: `${cert}`, bundle }, silentLogger);
  const offline = await OfflineJournal.open(volume.directory, volume.allowBuffered);
  try {
    let count = 0;
    for (const shard of offline.allShards()) {
      const all = await (await StoppedScribe.of(shard)).bundles();
      const trusted = all.filter((stored) => whyNotSigned(verifier, stored.bytes, signatureOf(stored)) === null);
      const current = new Set(trusted.filter((stored) => hasOwnIssuer(own, signatureOf(stored))).map(hashOf));
      const outdated = new Map(trusted.map((stored) => [hashOf(stored), stored]));
      for (const hash of current) outdated.delete(hash);
      for (const stored of outdated.values())
        await shard.storeBundle(withSignature(stored, signCode(own, stored.bytes)));
      count += outdated.size;
    }
    return count;
  } finally {
    await offline.journal.close();
  }
}
