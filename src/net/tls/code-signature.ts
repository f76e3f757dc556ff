/**
 * Signs and verifies bundles of state machine code. Workers fetch code from the scribes and run it. A signature proves
 * that a bundle came from a worker, so an attacker who controls a scribe cannot make the workers run other code.
 */
import { sign, verify, type X509Certificate } from 'node:crypto';
import { nameIn } from './certified-name.ts';
import type { Credentials } from './credentials.ts';
import { certificatesIn } from './signatures.ts';

/** Prepended to the code before signing, so that a signature made for another purpose is never valid for code. */
const PURPOSE = Buffer.from('scriptorium: the code of a state machine\0');

const signed = (content: Uint8Array): Buffer => Buffer.concat([PURPOSE, content]);
/** Returns the hash algorithm for a key. Ed25519 and Ed448 keys have a built-in hash, and need null. */
const hashFor = ({ publicKey }: X509Certificate): string | null =>
  publicKey.asymmetricKeyType?.startsWith('ed') ? null : 'sha256';

/** Signs `content`. Returns text: the signature in base64 on the first line, then the signer's certificates as PEM. */
export function signCode({ settings }: Pick<Credentials, 'settings'>, content: Uint8Array): string {
  const [own] = certificatesIn(String(settings.cert));
  const signature = sign(hashFor(own as X509Certificate), signed(content), String(settings.key));
  return `${signature.toString('base64')}\n${settings.cert}`;
}

/**
 * Verifies that a worker of this cluster has signed `content`. Returns null if so, and otherwise the reason for the
 * failure. An expired certificate is accepted.
 */
export function whyNotSigned(credentials: Credentials, content: Uint8Array, signature: string): string | null {
  try {
    const shown = certificatesIn(signature);
    const [signer] = shown;
    if (signer === undefined) return 'it is not signed';
    const bytes = Buffer.from(signature.slice(0, signature.indexOf('\n')), 'base64');
    if (!verify(hashFor(signer), signed(content), signer.publicKey, bytes)) return 'its signature is wrong';
    return nameIn(signer)?.role === 'worker' ? credentials.whyNotSigner(shown) : 'its signer is not a worker';
  } catch {
    return 'its signature is malformed';
  }
}

/**
 * Whether the signer's certificate has the same issuer as this process's certificate. If not, the caller should sign
 * the code anew: the signer's issuer may be an old certificate authority, and the signature becomes invalid when the
 * cluster stops trusting that authority.
 */
export function hasOwnIssuer({ settings }: Credentials, signature: string): boolean {
  const [own] = certificatesIn(String(settings.cert));
  const issuers = certificatesIn([settings.cert, settings.ca].flat().join('\n'));
  try {
    const [signer] = certificatesIn(signature);
    return issuers.some(({ publicKey }) => [own, signer].every((certificate) => certificate?.verify(publicKey)));
  } catch {
    return false; // The signature comes from a scribe, and may be malformed.
  }
}
