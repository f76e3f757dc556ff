/**
 * Encodes and decodes a bundle as a blob, the form in which scribes and backups store it. The blob's `bytes` are the
 * bundle as JSON. Its `meta` is the 16-byte hash of the bundle, followed by a signature as text. In a cluster without
 * TLS, the signature is empty.
 */
import { isEncodedSettings } from '../../../base/machine-settings.ts';
import { type Bundle, type NativePackage, withSettings } from '../code.ts';

export const MAX_BUNDLE_BYTES = 64 * 1024 * 1024;
const HASH_BYTES = 16;

export interface StoredBundle {
  readonly meta: Uint8Array;
  readonly bytes: Uint8Array;
}

export function encodeBundle(
  { hash, text, map, packages, settings }: Bundle,
  sign: (bytes: Uint8Array) => string,
): StoredBundle {
  const bytes = Buffer.from(JSON.stringify({ text, map, packages, settings }));
  return { meta: Buffer.concat([Buffer.from(hash, 'hex'), Buffer.from(sign(bytes))]), bytes };
}

export const withSignature = ({ meta, bytes }: StoredBundle, signature: string): StoredBundle => ({
  meta: Buffer.concat([meta.subarray(0, HASH_BYTES), Buffer.from(signature)]),
  bytes,
});

/** Returns the hash that a stored bundle claims to have. Only `decodeBundle` checks that claim. */
export const hashOf = ({ meta }: StoredBundle): string => Buffer.from(meta.subarray(0, HASH_BYTES)).toString('hex');

export const signatureOf = ({ meta }: Pick<StoredBundle, 'meta'>): string =>
  Buffer.from(meta.subarray(HASH_BYTES)).toString();

/** Returns the bundle, or null if the bytes are not a bundle with this hash. Does not check the signature. */
export function decodeBundle({ bytes }: StoredBundle, hash: string): Bundle | null {
  try {
    return checkedBundleOf(JSON.parse(Buffer.from(bytes).toString()), hash);
  } catch {
    return null;
  }
}

/** Validates untrusted fields. Returns the bundle that they form, or null if they are not a bundle with this hash. */
export function checkedBundleOf({ text, map, packages, settings }: Omit<Bundle, 'hash'>, hash: string): Bundle | null {
  if (!Array.isArray(packages)) return null;
  const texts = [
    text,
    map,
    ...packages.flatMap((native?: NativePackage) => [native?.name, native?.version, native?.directory]),
  ];
  if (!texts.every((value) => typeof value === 'string')) return null;
  if (settings !== undefined && !isEncodedSettings(settings)) return null;
  const bundle = withSettings({ text, map, packages }, settings);
  return bundle.hash === hash ? bundle : null;
}
