/**
 * Creates and renews the certificate directories of servers, clients and operators. Each such directory contains:
 * - its holder's `tls.key` and `tls.crt`;
 * - copies of `ca.crt` and `revoked` from the certificate authority (authority.ts).
 *
 * The operator keeps the originals of all these directories below one folder, so that one command can update them all.
 * The operator then copies each directory to its host.
 */

import { createPrivateKey, type X509Certificate } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { ScribeMember } from '../../../core/types.ts';
import { type CertifiedName, hostsIn, nameIn } from '../../../net/tls/certified-name.ts';
import type { CertificateFiles } from '../../../net/tls/credentials.ts';
import type { CertificateRequest } from '../../../net/tls/issue.ts';
import { certificatesIn } from '../../../net/tls/signatures.ts';
import { createDirectory, makeDirectory, OWNER_ONLY, replaceFile } from '../files/directories.ts';
import {
  Authority,
  cannotRead,
  createAuthorityDirectory,
  hasAuthority,
  holderOf,
  OPTIONAL_FILE,
  readIfThere,
} from './authority.ts';

const DAY_MILLIS = 24 * 3600 * 1000;
export const DEFAULT_DAYS = 90;

/** A directory with a certificate, and the cluster, role and id that the certificate names. */
export interface CertificateDirectory {
  readonly directory: string;
  readonly name: CertifiedName;
  readonly certificate: X509Certificate;
}

/**
 * Issues a new key and certificate into `directory`. If the directory already has a certificate of the same holder,
 * that certificate is replaced. Rejects with NOT_EMPTY if the directory holds anything else.
 */
export async function certify(
  authority: Authority,
  directory: string,
  request: CertificateRequest,
): Promise<CertificateDirectory> {
  const before = await certificateAt(directory);
  if (before?.name.clusterId === request.name.clusterId && holderOf(before.name) === holderOf(request.name)) {
    await distributeTo(authority, directory);
    const { certificate, key } = await authority.issue(request);
    await replaceFile(join(directory, 'tls.key'), key, OWNER_ONLY);
    await replaceFile(join(directory, 'tls.crt'), certificate);
  } else {
    makeDirectory(dirname(directory));
    await createDirectory(directory, async () => {
      const { certificate, key } = await authority.issue(request);
      return {
        'tls.key': { content: key, mode: OWNER_ONLY },
        'tls.crt': { content: certificate },
        'ca.crt': { content: authority.bundle },
        revoked: { content: authority.revoked },
        ...(authority.isOptional && OPTIONAL_FILE),
      };
    });
  }
  return (await certificateAt(directory))!;
}

/** Writes a certificate that was derived from a secret into an existing directory. It replaces an earlier one. */
export async function writeCertificate(
  directory: string,
  { key, certificates, bundle }: CertificateFiles,
): Promise<void> {
  await replaceFile(join(directory, 'ca.crt'), bundle);
  await replaceFile(join(directory, 'tls.key'), key, OWNER_ONLY);
  await replaceFile(join(directory, 'tls.crt'), certificates);
}

/**
 * Creates whichever of these a cluster does not have yet:
 * - the authority, in `authorityDirectory`;
 * - a certificate for each scribe, in `root/<scribe id>/tls`;
 * - a certificate for the operator, in `root/tls`.
 *
 * Returns the directories of the new certificates.
 *
 * @param isOptional Whether connections without TLS stay allowed until `Authority.require` is called. Ignored if the
 *   authority already exists.
 */
export async function certifyCluster(
  {
    clusterId,
    scribes,
  }: { readonly clusterId: string; readonly scribes: readonly Omit<ScribeMember, 'storageUuid'>[] },
  root: string,
  authorityDirectory: string,
  isOptional = false,
): Promise<readonly string[]> {
  const wanted = [
    ...scribes.map(({ scribeId, address }) => ({
      directory: join(root, scribeId, 'tls'),
      name: { clusterId, role: 'scribe', id: scribeId } as const,
      hosts: [hostOf(address)],
    })),
    { directory: join(root, 'tls'), name: { clusterId, role: 'admin', id: 'operator' } as const, hosts: [] },
  ];
  const known = await Promise.all(wanted.map(({ directory }) => certificateAt(directory)));
  const missing = wanted.filter((_, position) => known[position] === null);
  const other = known.find((one) => one !== null);
  if (other != null && !hasAuthority(authorityDirectory))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `${other.directory} already has a certificate, but there is no authority in ${authorityDirectory}; ` +
        'give the directory of the authority with --ca',
    );
  const authority = hasAuthority(authorityDirectory)
    ? await Authority.open(authorityDirectory)
    : await createAuthorityDirectory(authorityDirectory, clusterId, isOptional);
  for (const { directory, name, hosts } of missing)
    await certify(authority, directory, { name, hosts, days: DEFAULT_DAYS });
  return missing.map(({ directory }) => directory);
}

/** Returns the host of a valid `host:port`, without the brackets around an IPv6 address. */
export const hostOf = (address: string): string => address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '');

/** Reads the certificate in a directory. Returns null if there is none, or if it names no cluster, role and id. */
export async function certificateAt(directory: string): Promise<CertificateDirectory | null> {
  const text = await readIfThere(join(directory, 'tls.crt'));
  if (text === null) return null;
  try {
    const [certificate] = certificatesIn(text);
    const name = certificate === undefined ? null : nameIn(certificate);
    return certificate === undefined || name === null ? null : { directory, name, certificate };
  } catch (cause) {
    throw cannotRead(join(directory, 'tls.crt'), cause);
  }
}

/** Searches `root` recursively for directories with a certificate that this authority has signed. */
export async function certificatesBelow(root: string, authority: Authority): Promise<readonly CertificateDirectory[]> {
  const own = await certificateAt(root);
  const found = own !== null && authority.hasSigned(own.certificate) ? [own] : [];
  const entries = await readdir(root, { withFileTypes: true }).catch((cause) => {
    throw cannotRead(root, cause);
  });
  // Skip names that end in `.new`: they are temporary directories that an interrupted `createDirectory` has left.
  for (const entry of entries)
    if (entry.isDirectory() && entry.name !== 'lost+found' && !entry.name.endsWith('.new'))
      found.push(...(await certificatesBelow(join(root, entry.name), authority)));
  return found;
}

/**
 * Updates the copies of the authority's files in all certificate directories under `root`. These files are `ca.crt`,
 * `revoked`, and the marker file `optional`, which exists only while connections without TLS are allowed.
 */
export async function distribute(authority: Authority, root: string): Promise<void> {
  for (const { directory } of await certificatesBelow(root, authority)) await distributeTo(authority, directory);
}

async function distributeTo(authority: Authority, directory: string): Promise<void> {
  for (const [name, text] of [['ca.crt', authority.bundle] as const, ['revoked', authority.revoked] as const]) {
    const path = join(directory, name);
    if ((await readIfThere(path)) !== text) await replaceFile(path, text);
  }
  const optional = join(directory, 'optional');
  if (authority.isOptional) await replaceFile(optional, OPTIONAL_FILE.optional.content);
  else await rm(optional, { force: true });
}

/**
 * Returns whether a certificate should be renewed: less than a third of its lifetime is left, or a crash during a
 * renewal has left a key that does not match it.
 */
export const isDue = async (known: CertificateDirectory): Promise<boolean> =>
  endsSoon(known.certificate) || !(await hasItsKey(known));

/**
 * Issues a new key and certificate with the same holder, hosts and lifetime. Returns null, and changes nothing, if the
 * old certificate was revoked or was signed by another authority.
 */
export async function renew(authority: Authority, known: CertificateDirectory): Promise<CertificateDirectory | null> {
  const { directory, name, certificate } = known;
  if (!authority.hasSigned(certificate) || authority.hasRevoked(certificate)) return null;
  const days = Math.max(1, Math.floor(validityOf(certificate) / DAY_MILLIS));
  return await certify(authority, directory, { name, hosts: hostsIn(certificate), days });
}

const validityOf = ({ validFrom, validTo }: X509Certificate): number => Date.parse(validTo) - Date.parse(validFrom);

/** Returns whether less than a third of the certificate's lifetime is left. */
export const endsSoon = (certificate: X509Certificate): boolean => endsWithin(certificate, validityOf(certificate) / 3);

export const endsWithin = (certificate: X509Certificate, millis: number): boolean =>
  Date.parse(certificate.validTo) - systemClock.wallMillis() < millis;

async function hasItsKey({ directory, certificate }: CertificateDirectory): Promise<boolean> {
  const key = await readIfThere(join(directory, 'tls.key'));
  try {
    return key !== null && certificate.checkPrivateKey(createPrivateKey(key));
  } catch {
    return false;
  }
}
