/** Signatures with which workers vouch for code. */
import { sign, verify, type X509Certificate } from 'node:crypto';
import { nameIn } from './certified-name.ts';
import type { Credentials } from './credentials.ts';
import { certificatesIn } from './signatures.ts';

/** Keeps these signatures apart from all else that the same key signs. */
const PURPOSE = Buffer.from('scriptorium: the code of a state machine\0');

const signed = (content: Uint8Array): Buffer => Buffer.concat([PURPOSE, content]);
/** Edwards keys bring their own hash function. */
const hashFor = ({ publicKey }: X509Certificate): string | null =>
  publicKey.asymmetricKeyType?.startsWith('ed') ? null : 'sha256';

/** Returns text: the signature in base64 on the first line, then the certificates of the signer. */
export function signCode({ settings }: Pick<Credentials, 'settings'>, content: Uint8Array): string {
  const [own] = certificatesIn(String(settings.cert));
  const signature = sign(hashFor(own as X509Certificate), signed(content), String(settings.key));
  return `${signature.toString('base64')}\n${settings.cert}`;
}

/** Null if a worker of this cluster has signed `content`. Its certificate may have ended since. */
export function whyNotSigned(credentials: Credentials, content: Uint8Array, signature: string): string | null {
  try {
    const shown = certificatesIn(signature);
    const [signer] = shown;
    if (signer === undefined) return 'it is not signed';
    const bytes = Buffer.from(signature.slice(0, signature.indexOf('\n')), 'base64');
    if (!verify(hashFor(signer), signed(content), signer.publicKey, bytes)) return 'its signature is wrong';
    return nameIn(signer)?.role === 'worker' ? credentials.whyNotSigner(shown) : 'its signer is no worker';
  } catch {
    return 'its signature is malformed';
  }
}

/** Whether a signature will last as long as the authority of this holder's own certificate. */
export function hasOwnIssuer({ settings }: Credentials, signature: string): boolean {
  const [own] = certificatesIn(String(settings.cert));
  const [signer] = certificatesIn(signature);
  const issuers = certificatesIn([settings.cert, settings.ca].flat().join('\n'));
  return issuers.some((issuer) => [own, signer].every((one) => one?.verify(issuer.publicKey) === true));
}
