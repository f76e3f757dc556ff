/**
 * The identity in a certificate: cluster, role and id. It is stored as a URI among the subject alternative names, such
 * as `scriptorium://0123456789abcdef0123456789abcdef/scribe/a`. Host names in a certificate play no part in
 * authorization.
 */

import type { X509Certificate } from 'node:crypto';
import { randomHex } from '../../base/random.ts';
import { HEX_128, ID_PATTERN } from '../../wire/fields.ts';

/** The role of a certificate's holder. An admin may do all that a client may, and may also change the cluster. */
export type CertifiedRole = 'scribe' | 'worker' | 'client' | 'admin';

/** The identity of a certificate's holder. */
export interface CertifiedName {
  /** The only cluster in which the certificate is valid, or the id of a realm (see `isRealm`). */
  readonly clusterId: string;
  /** The role, which decides what the holder may do. */
  readonly role: CertifiedRole;
  /** The id of the scribe or worker, or the name of the client. */
  readonly id: string;
}

const ROLES: readonly string[] = ['scribe', 'worker', 'client', 'admin'] satisfies CertifiedRole[];
const SCHEME = 'scriptorium://';

/**
 * A cluster gets its id only when it forms, but its servers need their certificates before that. So a new authority
 * writes a random id of its own, the realm, in place of a cluster's id. A realm's certificates accept only each other,
 * as a cluster's do, and serve whichever cluster their holders form. The handshake of a link compares the clusters'
 * ids.
 */
const REALM_PREFIX = 'cacacaca';

/** Returns the id of a new realm. */
export const newRealm = (): string => REALM_PREFIX + randomHex(12);
export const isRealm = (clusterId: string): boolean => clusterId.startsWith(REALM_PREFIX);

export const uriOf = ({ clusterId, role, id }: CertifiedName): string => `${SCHEME}${clusterId}/${role}/${id}`;

/** Returns the identity in a certificate. Returns null unless it has exactly one well-formed `scriptorium://` URI. */
export function nameIn(certificate: X509Certificate): CertifiedName | null {
  const uris = alternativeNames(certificate).filter((name) => name.startsWith(`URI:${SCHEME}`));
  const [clusterId = '', role = '', id = '', ...rest] = uris[0]?.slice(`URI:${SCHEME}`.length).split('/') ?? [];
  const isName = HEX_128.test(clusterId) && ROLES.includes(role) && ID_PATTERN.test(id);
  return uris.length === 1 && rest.length === 0 && isName ? { clusterId, role: role as CertifiedRole, id } : null;
}

/** Returns the DNS names and IP addresses in a certificate. They matter only to clients that verify the host name. */
export const hostsIn = (certificate: X509Certificate): readonly string[] =>
  alternativeNames(certificate).flatMap((name) => /^(?:DNS|IP Address):([^"]+)$/.exec(name)?.[1] ?? []);

/**
 * Splits the comma-separated list of alternative names. Node.js puts a name that contains a comma in quotes, and such a
 * name is kept whole.
 */
const alternativeNames = ({ subjectAltName = '' }: X509Certificate): readonly string[] =>
  (subjectAltName.match(/(?:[^,"]|"(?:[^"\\]|\\.)*")+/g) ?? []).map((name) => name.trim());
