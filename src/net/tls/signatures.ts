/** Parses certificates and lists of revoked certificates, and checks which authority has signed a certificate. */
import { X509Certificate } from 'node:crypto';

/** Returns all certificates in PEM text. Other text between them is ignored. Throws if a certificate is malformed. */
export const certificatesIn = (text: string): X509Certificate[] =>
  (text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (pem) => new X509Certificate(pem),
  );

export const isSignedBy = (certificate: X509Certificate, authority: X509Certificate): boolean =>
  certificate.checkIssued(authority) && certificate.verify(authority.publicKey);

export const serialOf = ({ serialNumber }: X509Certificate): string => normalSerial(serialNumber);

/**
 * Parses the file `revoked`, which has one serial number per line, and comments after `#`. Returns the numbers in the
 * same form as `serialOf`.
 */
export const serialsIn = (revoked: string): ReadonlySet<string> =>
  new Set(revoked.split('\n').map((line) => normalSerial(line.replace(/#.*/, '').trim())));

/** Normalizes a serial number, because tools print them with or without leading zeros, colons and capital letters. */
const normalSerial = (text: string): string => text.replaceAll(':', '').toLowerCase().replace(/^0+/, '');
