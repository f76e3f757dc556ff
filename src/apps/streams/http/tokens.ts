/** Finds who holds a token. */
import { timingSafeEqual } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { hashOf, type TokenEntry } from './token-file.ts';

/** This much of a hash finds the candidates. Its timing tells nothing about a token, and the whole is compared in constant time. */
const KEY_BYTES = 4;

export class Tokens {
  readonly #byKey = new Map<number, { readonly hash: Buffer; readonly entry: TokenEntry }[]>();

  constructor(entries: readonly TokenEntry[]) {
    for (const entry of entries) {
      const hash = Buffer.from(entry.sha256, 'hex');
      const key = hash.readUIntLE(0, KEY_BYTES);
      this.#byKey.set(key, [...(this.#byKey.get(key) ?? []), { hash, entry }]);
    }
  }

  find(token: string): TokenEntry | undefined {
    return this.#byHash(hashOf(token));
  }

  /** Whether a token of an earlier file is still valid, with the same rights. */
  has(entry: TokenEntry): boolean {
    return isDeepStrictEqual(this.#byHash(Buffer.from(entry.sha256, 'hex')), entry);
  }

  #byHash(hash: Buffer): TokenEntry | undefined {
    return this.#byKey.get(hash.readUIntLE(0, KEY_BYTES))?.find((it) => timingSafeEqual(it.hash, hash))?.entry;
  }
}
