/**
 * Encodes commands and replies in the Redis protocol. Replies are latin1 strings, with one character for each byte,
 * because keys and values may contain any bytes.
 */

/** The reply `OK`. */
export const OK = '+OK\r\n';
/** The reply for a missing value. */
export const NIL = '$-1\r\n';
/** The reply for a missing array. */
export const NIL_ARRAY = '*-1\r\n';
/** An array without elements. */
export const EMPTY_ARRAY = '*0\r\n';

/** Encodes a status reply, which must have no line break. */
export const status = (text: string): string => `+${text}\r\n`;
/** Encodes a whole number. */
export const integer = (value: number | bigint): string => `:${value}\r\n`;
/** Encodes a string, which may hold any bytes. */
export const bulk = (value: string): string => `$${value.length}\r\n${value}\r\n`;
/** Encodes a string, or `NIL` for undefined. */
export const bulkOrNil = (value: string | undefined): string => (value === undefined ? NIL : bulk(value));

/** Encodes an array whose elements are already encoded. */
export const array = (replies: readonly string[]): string => `*${replies.length}\r\n${replies.join('')}`;

/**
 * Encodes a map whose values are already encoded. Version 2 of the Redis protocol has no maps, so for that version the
 * result is a flat array of names and values.
 */
export function map(version: 2 | 3, values: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(values).map(([name, value]) => bulk(name) + value);
  return `${version === 3 ? `%${pairs.length}` : `*${2 * pairs.length}`}\r\n${pairs.join('')}`;
}

const MAX_ERROR_CHARACTERS = 512;

/** Encodes an error reply. `text` must start with an error code such as `ERR`. Line breaks become spaces. */
export const error = (text: string): string => `-${text.slice(0, MAX_ERROR_CHARACTERS).replace(/[\r\n\0]/g, ' ')}\r\n`;

/** The error reply to a command with too few or too many arguments, with the same text as in Redis. */
export const wrongArity = (name: string): string => error(`ERR wrong number of arguments for '${name}' command`);

/** Error reply to an unknown command, with the same text as in Redis. */
export function unknownCommand(words: readonly string[]): string {
  const [name = '', ...rest] = words;
  let beginnings = '';
  for (const word of rest) {
    if (beginnings.length >= 128) break;
    beginnings += `'${word.slice(0, 128 - beginnings.length)}' `;
  }
  return error(`ERR unknown command '${name.slice(0, 128)}', with args beginning with: ${beginnings}`);
}

/** Encodes one command for a Redis server. `words` are its name and arguments. Strings are sent as UTF-8. */
export function command(...words: readonly (string | Uint8Array)[]): Buffer {
  const parts = words.flatMap((word) => [`$${Buffer.byteLength(word)}\r\n`, word, '\r\n']);
  return Buffer.concat([`*${words.length}\r\n`, ...parts].map((part) => Buffer.from(part)));
}
