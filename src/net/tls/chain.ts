/** What the certificates between a holder and its root allow. A certificate works only while all of them do. */
import type { X509Certificate } from 'node:crypto';
import type { CertifiedName } from './certified-name.ts';
import { isSignedBy } from './signatures.ts';

/** The holder's certificate, then each one's issuer. */
export type Chain = readonly X509Certificate[];

const MAX_LENGTH = 10;
const PURPOSES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' } as const;

export const startOf = ({ validFrom }: X509Certificate): number => Date.parse(validFrom);
export const endOf = ({ validTo }: X509Certificate): number => Date.parse(validTo);

/** The certificates that a peer has shown. */
export function shownWith(certificate: X509Certificate): Chain {
  const shown = [];
  for (
    let one: X509Certificate | undefined = certificate;
    one && shown.length < MAX_LENGTH;
    one = one.issuerCertificate
  )
    shown.push(one);
  return shown;
}

/**
 * Follows the issuers of the first certificate that is shown. An authority that was renewed with its key is there twice:
 * one that is valid now is preferred, then a trusted one, then the one that ends last.
 */
export function chainOf(shown: Chain, authorities: Chain, nowMillis: number): Chain {
  const rank = (one: X509Certificate): number =>
    (startOf(one) <= nowMillis && nowMillis < endOf(one) ? 2 : 0) + (authorities.includes(one) ? 1 : 0);
  const issuers = [...authorities, ...shown.slice(1)].sort((a, b) => rank(b) - rank(a) || endOf(b) - endOf(a));
  const chain = shown.slice(0, 1);
  for (let last = chain[0]; last !== undefined && chain.length < MAX_LENGTH; ) {
    const issued = last;
    if (authorities.includes(issued) && issued.subject === issued.issuer) break;
    last = issuers.find((issuer) => !chain.includes(issuer) && isSignedBy(issued, issuer));
    if (last !== undefined) chain.push(last);
  }
  return chain;
}

export const isTrusted = (chain: Chain, authorities: Chain): boolean => chain.some((one) => authorities.includes(one));

export const firstToEnd = (chain: Chain): X509Certificate =>
  chain.reduce((first, one) => (endOf(one) < endOf(first) ? one : first));

/** Why the dates of the chain rule it out now; otherwise null. `subject` names the holder's certificate. */
export function whyNotNow(chain: Chain, subject: string, nowMillis: number): string | null {
  for (const [position, one] of chain.entries()) {
    const it = position === 0 ? subject : `the authority ${one.subject.replaceAll('\n', ', ')} of ${subject}`;
    if (endOf(one) <= nowMillis) return `${it} has ended on ${one.validTo}`;
    if (nowMillis < startOf(one)) return `${it} is not valid before ${one.validFrom}; check the clock`;
  }
  return null;
}

/** The extended key usage that the role needs and the chain rules out; otherwise null. Servers also call each other. */
export function missingPurpose(chain: Chain, { role }: CertifiedName): string | null {
  const needed: (keyof typeof PURPOSES)[] =
    role === 'scribe' || role === 'worker' ? ['clientAuth', 'serverAuth'] : ['clientAuth'];
  // Node calls the extended key usage `keyUsage`. A certificate without it serves any purpose.
  // Deno gives the names of the plain key usage there, which tell nothing. The server's handshake checks the purpose anyway.
  const isMissing = (purpose: keyof typeof PURPOSES): boolean =>
    chain.some(({ keyUsage }) => keyUsage?.some((usage) => /^\d/.test(usage)) && !keyUsage.includes(PURPOSES[purpose]));
  return needed.find(isMissing) ?? null;
}
