/** Reads certificates and lists of withdrawn ones from text, and tells which authority has signed a certificate. */
import { X509Certificate } from 'node:crypto';

/** All certificates in PEM text. Other text between them is ignored. Throws if one is malformed. */
export const certificatesIn = (text: string): X509Certificate[] =>
  (text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (pem) => new X509Certificate(pem),
  );

export const isSignedBy = (certificate: X509Certificate, authority: X509Certificate): boolean =>
  certificate.checkIssued(authority) && certificate.verify(authority.publicKey);

export const serialOf = ({ serialNumber }: X509Certificate): string => normalSerial(serialNumber);

/** The serial numbers in a file `revoked`: one a line, with comments after `#`. They compare with `serialOf`. */
export const serialsIn = (revoked: string): ReadonlySet<string> =>
  new Set(revoked.split('\n').map((line) => normalSerial(line.replace(/#.*/, '').trim())));

/** Programs print serial numbers with and without leading zeros, colons and capital letters. */
const normalSerial = (text: string): string => text.replaceAll(':', '').toLowerCase().replace(/^0+/, '');
