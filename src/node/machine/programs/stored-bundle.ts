/**
 * A bundle as scribes and backups hold it. `bytes` are its JSON. `meta` is 16 bytes of its hash, then its signature as text;
 * without TLS, there is none.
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

export const signatureOf = ({ meta }: StoredBundle): string => Buffer.from(meta.subarray(HASH_BYTES)).toString();

/** Null unless the bytes are a bundle with this hash. Says nothing about who made it. */
export function decodeBundle({ bytes }: StoredBundle, hash: string): Bundle | null {
  try {
    return checkedBundleOf(JSON.parse(Buffer.from(bytes).toString()), hash);
  } catch {
    return null;
  }
}

/** Null unless the fields, which may come from anywhere, are those of a bundle with this hash. */
export function checkedBundleOf({ text, map, packages, settings }: Omit<Bundle, 'hash'>, hash: string): Bundle | null {
  if (!Array.isArray(packages)) return null;
  const texts = [text, map, ...packages.flatMap((one?: NativePackage) => [one?.name, one?.version, one?.directory])];
  if (!texts.every((one) => typeof one === 'string')) return null;
  if (settings !== undefined && !isEncodedSettings(settings)) return null;
  const bundle = withSettings({ text, map, packages }, settings);
  return bundle.hash === hash ? bundle : null;
}
