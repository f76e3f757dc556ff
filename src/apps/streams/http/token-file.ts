/**
 * Reads and writes the file with the HTTP port's bearer tokens, and looks tokens up. The file holds only hashes of the
 * tokens. docs/reference/http-port.md describes its format.
 */

import { createHash, timingSafeEqual } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { throwIfShortage } from '../../../base/shortage.ts';
import type { Caller } from './access.ts';

const VERSION = 1;

export interface TokenEntry extends Caller {
  /** A label for operators. It plays no part in authentication. */
  readonly name: string;
  readonly sha256: string;
}

/** Hashes a token. A token has 256 random bits and cannot be guessed, so it needs no slow hash, unlike a password. */
const hashOf = (token: string): Buffer => createHash('sha256').update(token).digest();

export function newToken(name: string, { read, write }: Caller): { token: string; entry: TokenEntry } {
  const token = `sct_${randomHex(32)}`;
  return { token, entry: { name, sha256: hashOf(token).toString('hex'), read, write } };
}

export const formatTokenFile = (tokens: readonly TokenEntry[]): string =>
  `${JSON.stringify({ version: VERSION, tokens }, null, 2)}\n`;

const isPrefixes = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((item) => typeof item === 'string');

function entryOf(value: unknown, position: number): TokenEntry {
  const { name, sha256, read, write, ...others } = Object(value) as Record<string, unknown>;
  const [unknown] = Object.keys(others);
  if (typeof name !== 'string') throw new Error(`token ${position + 1} has no name`);
  if (unknown !== undefined) throw new Error(`token ${name} has the unknown field ${unknown}`);
  if (typeof sha256 !== 'string' || !/^[\da-f]{64}$/.test(sha256))
    throw new Error(`\`sha256\` of token ${name} must be 64 hex digits`);
  if (!isPrefixes(read) || !isPrefixes(write))
    throw new Error(`\`read\` and \`write\` of token ${name} must be lists of prefixes`);
  return { name, sha256, read, write };
}

/** Rejects with BAD_OPTION if the file is missing or malformed. */
export async function readTokenFile(path: string): Promise<readonly TokenEntry[]> {
  try {
    const { version, tokens } = Object(JSON.parse(await readFile(path, 'utf8'))) as Record<string, unknown>;
    if (version !== VERSION || !Array.isArray(tokens)) throw new Error(`it is not a token file of version ${VERSION}`);
    const entries = tokens.map(entryOf);
    for (const field of ['name', 'sha256'] as const)
      if (new Set(entries.map((item) => item[field])).size < entries.length)
        throw new Error(`two tokens have the same ${field}`);
    return entries;
  } catch (cause) {
    throwIfShortage(`${path} cannot be read`, cause);
    const message = `cannot use ${path}: ${(cause as Error).message}; write the file with \`scriptorium token add\``;
    throw new ScriptoriumError('BAD_OPTION', message, { cause });
  }
}

/**
 * How many leading bytes of a token's hash form the key of the lookup map. The map lookup does not take constant time,
 * but its timing depends only on the hash, and so reveals nothing about a token. The full hash is then compared in
 * constant time.
 */
const KEY_BYTES = 4;

/** The entries of a token file, indexed for lookup by token. */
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

  /** Returns whether `entry` is still present and unchanged. Used to find revoked tokens after the file is reloaded. */
  has(entry: TokenEntry): boolean {
    return isDeepStrictEqual(this.#byHash(Buffer.from(entry.sha256, 'hex')), entry);
  }

  #byHash(hash: Buffer): TokenEntry | undefined {
    return this.#byKey.get(hash.readUIntLE(0, KEY_BYTES))?.find((item) => timingSafeEqual(item.hash, hash))?.entry;
  }
}
