/**
 * Stores bundles (the code of a state machine, as one text) on the scribes, and fetches them. With TLS, a bundle is
 * signed by the worker that stores it. Where TLS is required, a bundle without a valid signature is never returned to
 * be run.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { Configuration, MachineCode } from '../../../core/types.ts';
import { describeObject, listObjects, readBundles, storageOf, writeObject } from '../../../net/rpc/objects.ts';
import { failure, withPeers } from '../../../net/rpc/peers.ts';
import type { Access } from '../../../net/security.ts';
import { hasOwnIssuer, signCode, whyNotSigned } from '../../../net/tls/code-signature.ts';
import type { Credentials } from '../../../net/tls/credentials.ts';
import type { Bundle } from '../../machine/code.ts';
import { codeMissing } from '../../machine/programs/library.ts';
import {
  decodeBundle,
  encodeBundle,
  MAX_BUNDLE_BYTES,
  type StoredBundle,
  signatureOf,
} from '../../machine/programs/stored-bundle.ts';

export interface BundlePlace {
  readonly access: Access;
  readonly scribes: readonly string[];
  readonly signal: AbortSignal;
  /** How many scribes must lack a bundle to show that it is not stored (`answersForAbsence`), if that is known. */
  readonly minAnswers?: number | undefined;
}

/** Returns why this worker must not run the stored bundle; null if the bundle is trusted. */
export function whyDistrusted({ security }: Access, stored: StoredBundle): string | null {
  const credentials = security?.credentials ?? null;
  if (credentials === null || credentials.isOptional) return null;
  return whyNotSigned(credentials, stored.bytes, signatureOf(stored));
}

/**
 * Fetches the bundle of `code`. Rejects with CODE_MISSING if no scribe has a trusted copy, or with a scribe's error.
 */
export async function fetchBundle(place: BundlePlace, code: MachineCode): Promise<Bundle> {
  let why = 'no scribe has its bundle';
  for await (const stored of candidates(place, code.hash)) {
    const distrust = whyDistrusted(place.access, stored);
    const bundle = distrust === null ? decodeBundle(stored, code.hash) : null;
    if (bundle !== null) return bundle;
    why = `its bundle on the scribes is not trusted: ${distrust ?? 'its hash does not match'}`;
  }
  throw codeMissing(code, why);
}

/** Encodes a bundle that this worker trusts. With TLS, the result carries this worker's signature. */
export function signBundle({ security }: Access, bundle: Bundle): StoredBundle {
  const credentials = security?.credentials ?? null;
  return encodeBundle(bundle, (content) => (credentials === null ? '' : signCode(credentials, content)));
}

/**
 * Stores the bundle, and resolves when a quorum of scribes has it. Rejects with TOO_LARGE, or with a scribe's error
 * such as NO_SPACE or UNREACHABLE.
 *
 * With TLS, this worker signs the bundle, or reuses a validly signed copy from the scribes. A copy is reused only if
 * its signer's certificate has the same issuer as this worker's certificate.
 */
export async function storeBundle(place: BundlePlace, configuration: Configuration, bundle: Bundle): Promise<void> {
  const { access, scribes, signal } = place;
  // Reuse a stored copy that has a valid signature. Signing the same bundle again gives different bytes, so without
  // reuse every new leader would store one more copy.
  const { meta, bytes } = (await signedBefore(place, bundle).catch(() => null)) ?? signBundle(access, bundle);
  if (bytes.length > MAX_BUNDLE_BYTES) {
    const message = `the bundle has ${bytes.length} bytes, but the limit is ${MAX_BUNDLE_BYTES}; import less code into the state machine`;
    throw new ScriptoriumError('TOO_LARGE', message, { outcome: 'not-executed' });
  }
  await writeObject(access, scribes, storageOf(configuration).quorum, 'bundle', [bytes], meta, signal);
}

/**
 * Makes the stored code independent of a secret or an authority that is being replaced. The running code is not enough:
 * replaying the log, rolling a migration back and repairing the archive all need earlier code. Resolves when a quorum
 * of scribes has each trusted bundle with a signature from this worker's own issuer. Rejects with a scribe's error.
 */
export async function signAllBundles(place: BundlePlace, configuration: Configuration): Promise<void> {
  const credentials = place.access.security?.credentials ?? null;
  if (credentials === null || credentials.authorities.length === 1) return;
  for (const hash of await lackingOwnSignature(place, storageOf(configuration).quorum, credentials))
    for await (const stored of candidates(place, hash)) {
      const isTrusted = whyNotSigned(credentials, stored.bytes, signatureOf(stored)) === null;
      const bundle = isTrusted ? decodeBundle(stored, hash) : null;
      if (bundle === null) continue;
      await storeBundle(place, configuration, bundle);
      break;
    }
}

/** Returns the hashes of the stored bundles of which no quorum has a copy that is signed under our own issuer. */
function lackingOwnSignature(place: BundlePlace, quorum: number, credentials: Credentials): Promise<Set<string>> {
  return withPeers(place.access, place.scribes, place.signal, async (links) => {
    // Any `enough` scribes include a member of every quorum, so together they list every bundle.
    const enough = links.length - quorum + 1;
    const { answers, failed } = await listObjects(links, Math.max(enough, quorum));
    if (answers.length < enough) throw failure('too few scribes have listed their code', failed, 'not-executed');
    const listed = answers.flatMap(({ objects }) => objects);
    const hashes = new Map(listed.flatMap(({ id, codeHash }) => (codeHash === null ? [] : [[id, codeHash] as const])));
    const lacking = new Set(hashes.values());
    for (const [id, hash] of hashes) {
      if (!lacking.has(hash) || listed.filter((copy) => copy.id === id && copy.isWhole).length < quorum) continue;
      if (hasOwnIssuer(credentials, signatureOf(await describeObject(links, id)))) lacking.delete(hash);
    }
    return lacking;
  });
}

async function signedBefore(place: BundlePlace, { hash }: Bundle): Promise<StoredBundle | null> {
  const credentials = place.access.security?.credentials ?? null;
  if (credentials === null) return null;
  for await (const stored of candidates(place, hash)) {
    const signature = signatureOf(stored);
    const isGood = whyNotSigned(credentials, stored.bytes, signature) === null && hasOwnIssuer(credentials, signature);
    if (isGood && decodeBundle(stored, hash) !== null) return stored;
  }
  return null;
}

const candidates = ({ access, scribes, signal, minAnswers }: BundlePlace, hash: string): AsyncIterable<StoredBundle> =>
  readBundles(access, scribes, hash, MAX_BUNDLE_BYTES, signal, minAnswers);
