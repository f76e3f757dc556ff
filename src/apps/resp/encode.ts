/** Encodes replies in version 2 of the Redis protocol, as latin1 strings: keys and values may contain any bytes. */
import { MAX_REPLY_BYTES } from './limits.ts';

/** One or more encoded replies, as bytes or as a string with one character per byte. */
export type Piece = Uint8Array | string;

export const OK = '+OK\r\n';
export const QUEUED = '+QUEUED\r\n';
export const NIL = '$-1\r\n';
export const NIL_ARRAY = '*-1\r\n';
export const EMPTY_ARRAY = '*0\r\n';

export const status = (text: string): string => `+${text}\r\n`;
export const integer = (value: number | bigint): string => `:${value}\r\n`;
export const bulk = (value: string): string => `$${value.length}\r\n${value}\r\n`;
export const bulkOrNil = (value: string | undefined): string => (value === undefined ? NIL : bulk(value));

export function array(replies: readonly string[]): string {
  let size = 0;
  for (const reply of replies) size += reply.length;
  return size > MAX_REPLY_BYTES ? REPLY_TOO_LARGE : `*${replies.length}\r\n${replies.join('')}`;
}

const MAX_ERROR_CHARACTERS = 512;

/** Encode an error reply. `text` starts with an error code such as `ERR`. Line breaks become spaces. */
export const error = (text: string): string => `-${text.slice(0, MAX_ERROR_CHARACTERS).replace(/[\r\n\0]/g, ' ')}\r\n`;

export const REPLY_TOO_LARGE = error('ERR the command was executed, but its reply is too large to be sent');
export const SYNTAX_ERROR = error('ERR syntax error');
export const NOT_AN_INTEGER = error('ERR value is not an integer or out of range');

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
