/**
 * The opening handshake of WebSocket (RFC 6455 §4), on a bare socket. It uses neither `node:http` nor a library,
 * because under Bun and Deno these do not hand over the socket after an upgrade in the same way as under Node.js.
 * The "head" of an HTTP message is its first line and its headers.
 */
import { createHash } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import { randomHex } from '../../../base/random.ts';
import { hostAndPort, namesWorker } from '../../address.ts';
import { shardHeader, WORKER_HEADER } from '../../first-bytes.ts';

const MAX_HEAD_BYTES = 16 * 1024;
const KEY_SUFFIX = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
/** A response header that says why the caller was refused: its certificate is missing or not accepted. */
const REFUSAL_HEADER = 'scriptorium-refusal';
/**
 * In a request, this header offers a native link (one that the C++ addon serves). In a response, it accepts the offer.
 */
const NATIVE_HEADER = 'scriptorium-native';
/**
 * A response header that lets the dialler send large messages whole. Without the header, the dialler may split large
 * messages into fragments, which only uWebSockets.js needs (see `sendsFragments` in framing.ts).
 */
const WHOLE_HEADER = 'scriptorium-whole';
const MAX_REFUSAL_CHARACTERS = 400;
/** Matches text that can be the start of an HTTP head. Anything else, such as a TLS handshake, is refused at once. */
const MAY_BE_HEAD = /^[A-Z][\t\r\n -~\x80-\xff]*$/;

export interface Head {
  readonly firstLine: string;
  /** The header values, by lower-case name. */
  readonly headers: ReadonlyMap<string, string>;
  /** Bytes that were read after the end of the head. */
  readonly rest: Buffer;
}

/**
 * Reads an HTTP head from `socket`, and calls `done` at most once. `done` gets null if the bytes are not HTTP or the
 * head is too long. This function stops listening before it calls `done`, so `done` must take over reading the socket.
 */
export function readHead(socket: EventEmitter, done: (head: Head | null) => void): void {
  let text = '';
  const read = (bytes: Buffer): void => {
    const before = text.length;
    text += bytes.toString('latin1', 0, MAX_HEAD_BYTES - before);
    const end = text.indexOf('\r\n\r\n', Math.max(0, before - 3));
    // Check only the new bytes. MAY_BE_HEAD expects a capital letter first, so prepend the head's first character.
    const isText = MAY_BE_HEAD.test(text.slice(0, 1) + text.slice(before, end < 0 ? undefined : end));
    if (isText && end < 0 && text.length < MAX_HEAD_BYTES) return;
    socket.off('data', read);
    done(isText && end >= 0 ? parse(text.slice(0, end), bytes.subarray(end + 4 - before)) : null);
  };
  socket.on('data', read);
}

function parse(text: string, rest: Buffer): Head {
  const [firstLine = '', ...lines] = text.split('\r\n');
  const headers = new Map<string, string>();
  for (const line of lines) {
    const colon = line.indexOf(':');
    if (colon > 0) headers.set(line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim());
  }
  return { firstLine, headers, rest };
}

const message = (...lines: readonly string[]): string => `${lines.join('\r\n')}\r\n\r\n`;
const UPGRADE = ['Upgrade: websocket', 'Connection: Upgrade'];
const acceptValueOf = (key: string): string => createHash('sha1').update(`${key}${KEY_SUFFIX}`).digest('base64');
const printable = (text: string): string => text.slice(0, MAX_REFUSAL_CHARACTERS).replace(/[^ -~]/g, '?');

const nativeIf = (isNative: boolean): readonly string[] => (isNative ? [`${NATIVE_HEADER}: 1`] : []);

export const saysNative = ({ headers }: Head): boolean => headers.get(NATIVE_HEADER) === '1';

export const takesWholeMessages = ({ headers }: Head): boolean => headers.get(WHOLE_HEADER) === '1';

export const newKey = (): string => Buffer.from(randomHex(16), 'hex').toString('base64');

export const upgradeRequest = (address: string, key: string, isNative: boolean, shard = 0): string =>
  message(
    'GET / HTTP/1.1',
    `Host: ${printable(hostAndPort(address))}`,
    ...(namesWorker(address) ? [WORKER_HEADER] : []),
    ...(shard === 0 ? [] : [shardHeader(shard)]),
    ...UPGRADE,
    `Sec-WebSocket-Key: ${key}`,
    'Sec-WebSocket-Version: 13',
    ...nativeIf(isNative),
  );

export interface DialFailure {
  readonly reason: string;
  readonly isRefused: boolean;
}

/** Checks the response to an upgrade request that had this `key`. Returns null if the upgrade was accepted. */
export function failureIn(head: Head | null, key: string): DialFailure | null {
  const status = /^HTTP\/1\.[01] (\d{3})/.exec(head?.firstLine ?? '')?.[1];
  if (head === null || status === undefined) return { reason: 'the answer is not HTTP', isRefused: false };
  const why = head.headers.get(REFUSAL_HEADER);
  if (why !== undefined) return { reason: `refused: ${printable(why)}`, isRefused: true };
  if (status !== '101') return { reason: `Unexpected server response: ${status}`, isRefused: false };
  const isAccepted = head.headers.get('sec-websocket-accept') === acceptValueOf(key);
  return isAccepted ? null : { reason: 'the answer is not a valid upgrade to WebSocket', isRefused: false };
}

const rejection = (status: string, body: string, ...lines: readonly string[]): string =>
  message(`HTTP/1.1 ${status}`, ...lines, 'Connection: close', `Content-Length: ${body.length}`) + body;

/** Returns the HTTP response for a caller whose certificate is missing or not accepted. */
export const refusal = (reason: string): string =>
  rejection('403 Forbidden', '', `${REFUSAL_HEADER}: ${printable(reason)}`);

/** Returns the HTTP error response for a request, or null if the request is a valid upgrade to WebSocket. */
export function rejectionOf(head: Head | null): string | null {
  if (head === null) return rejection('400 Bad Request', '');
  const { firstLine, headers } = head;
  if (firstLine !== 'GET / HTTP/1.1' || headers.get('upgrade')?.toLowerCase() !== 'websocket')
    return rejection('426 Upgrade Required', 'this port speaks the Scriptorium protocol\n');
  // No web page may connect to a cluster. Browsers always send an Origin header, so refuse requests that have one.
  if (headers.has('origin')) return rejection('403 Forbidden', '');
  const isValid = /^[+/0-9A-Za-z]{22}==$/.test(keyIn(head)) && headers.get('sec-websocket-version') === '13';
  return isValid ? null : rejection('400 Bad Request', '');
}

const keyIn = ({ headers }: Head): string => headers.get('sec-websocket-key') ?? '';

/** Returns the HTTP response that accepts a valid upgrade request. */
export const acceptanceOf = (head: Head, isNative: boolean): string =>
  message(
    'HTTP/1.1 101 Switching Protocols',
    ...UPGRADE,
    `Sec-WebSocket-Accept: ${acceptValueOf(keyIn(head))}`,
    `${WHOLE_HEADER}: 1`,
    ...nativeIf(isNative),
  );
