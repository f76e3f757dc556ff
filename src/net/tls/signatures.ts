/** Parses certificates and lists of revoked certificates, and checks which authority has signed a certificate. */
import { createHash, X509Certificate } from 'node:crypto';

/** Returns all certificates in PEM text. Other text between them is ignored. Throws if a certificate is malformed. */
export const certificatesIn = (text: string): X509Certificate[] =>
  (text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (pem) => new X509Certificate(pem),
  );

export const isSignedBy = (certificate: X509Certificate, authority: X509Certificate): boolean =>
  certificate.checkIssued(authority) && certificate.verify(authority.publicKey);

/** The name of every authority that is derived from a secret. Such authorities differ only in their keys. */
export const SECRET_AUTHORITY = 'CN=Scriptorium shared secret';

/**
 * Returns a short name for the secret from which `authority` was derived, or null if it was not derived from a secret.
 * The name is a hash of the authority's public key, so it reveals no more about the secret than a certificate does.
 */
export function secretIdOf({ subject, publicKey }: X509Certificate): string | null {
  if (subject !== SECRET_AUTHORITY) return null;
  const key = publicKey.export({ type: 'spki', format: 'der' });
  return createHash('sha256').update(key).digest('hex').slice(0, 16);
}

export const serialOf = ({ serialNumber }: X509Certificate): string => normalSerial(serialNumber);

/**
 * Parses the file `revoked`, which has one serial number per line, and comments after `#`. Returns the numbers in the
 * same form as `serialOf`.
 */
export const serialsIn = (revoked: string): ReadonlySet<string> =>
  new Set(revoked.split('\n').map((line) => normalSerial(line.replace(/#.*/, '').trim())));

/** Normalizes a serial number, because tools print them with or without leading zeros, colons and capital letters. */
const normalSerial = (text: string): string => text.replaceAll(':', '').toLowerCase().replace(/^0+/, '');
