/**
 * The name that a certificate gives its holder: a URI among the alternative names of its subject, such as
 * `scriptorium://0123456789abcdef0123456789abcdef/scribe/a`. Other names in it, such as host names, say nothing here.
 */
import type { X509Certificate } from 'node:crypto';
import { HEX_128, ID_PATTERN } from '../../wire/fields.ts';

/** What a certificate allows. An admin may do all that a client may, and also change the cluster. */
export type CertifiedRole = 'scribe' | 'worker' | 'client' | 'admin';

/** Who a certificate says that its holder is. */
export interface CertifiedName {
  /** The only cluster in which the certificate counts. */
  readonly clusterId: string;
  /** Decides what the holder may do. */
  readonly role: CertifiedRole;
  /** The id of the scribe or worker, or the name of the client. */
  readonly id: string;
}

const ROLES: readonly string[] = ['scribe', 'worker', 'client', 'admin'] satisfies CertifiedRole[];
const SCHEME = 'scriptorium://';

export const uriOf = ({ clusterId, role, id }: CertifiedName): string => `${SCHEME}${clusterId}/${role}/${id}`;

/** Returns null if the certificate has no such name, more than one, or a malformed one. */
export function nameIn(certificate: X509Certificate): CertifiedName | null {
  const uris = alternativeNames(certificate).filter((name) => name.startsWith(`URI:${SCHEME}`));
  const [clusterId = '', role = '', id = '', ...rest] = uris[0]?.slice(`URI:${SCHEME}`.length).split('/') ?? [];
  const isName = HEX_128.test(clusterId) && ROLES.includes(role) && ID_PATTERN.test(id);
  return uris.length === 1 && rest.length === 0 && isName ? { clusterId, role: role as CertifiedRole, id } : null;
}

/** The DNS names and IP addresses in a certificate, for clients that check them. */
export const hostsIn = (certificate: X509Certificate): readonly string[] =>
  alternativeNames(certificate).flatMap((name) => /^(?:DNS|IP Address):([^"]+)$/.exec(name)?.[1] ?? []);

/** Node quotes a name that contains a comma or a quote. Such a name is not one of ours, and stays one piece here. */
const alternativeNames = ({ subjectAltName = '' }: X509Certificate): readonly string[] =>
  (subjectAltName.match(/(?:[^,"]|"(?:[^"\\]|\\.)*")+/g) ?? []).map((name) => name.trim());
