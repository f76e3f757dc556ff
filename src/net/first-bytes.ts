/**
 * Inspects the first bytes of an incoming connection, so that a port can choose who serves the connection before any
 * handshake starts. The bytes show:
 * - whether the dialler uses TLS;
 * - whether it wants the worker or the scribe, on a "shared port" that serves both;
 * - which shard it wants, on a shared port;
 * - whether it wants a native link (one that the C++ addon reads and writes).
 */
import type { Socket } from 'node:net';
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';

/** The server that a dialler wants, among those that share a port. */
export interface Destination {
  readonly role: 'scribe' | 'worker';
  readonly shard: number;
}

/**
 * What a dialler can ask for in the ALPN extension of its TLS handshake: the worker, the scribe, or a native link to the
 * scribe. Workers accept no native links. A dialler offers at most one protocol name. Servers only read the name from
 * the first bytes, and never select it as the protocol in their TLS reply.
 */
type Offer = 'worker' | 'scribe' | 'native';

const PREFIX = 'scriptorium-';
const PROTOCOL_NAME = /^scriptorium-(worker|scribe|native)(?:\/([1-9]\d{0,9}))?$/;

/** Returns the ALPN protocol name for an offer, such as `scriptorium-worker`, or `scriptorium-worker/3` for shard 3. */
export const protocolName = (offer: Offer, shard = 0): string => `${PREFIX}${offer}${shard === 0 ? '' : `/${shard}`}`;

export const NATIVE_PROTOCOL = protocolName('native');
/** The HTTP header with which a dialler without TLS asks for the worker of a shared port. */
export const WORKER_HEADER = 'scriptorium-worker: 1';
/** The HTTP header with which a dialler without TLS asks for a shard other than 0. */
export const shardHeader = (shard: number): string => `scriptorium-shard: ${shard}`;
const SHARD_HEADER = /\r\nscriptorium-shard: ([1-9]\d{0,9})\r\n/;

const PEEK_MILLIS = 5000;
/** The most bytes that are inspected. A dialler's first message is several times smaller. */
const MAX_PEEK_BYTES = 8192;
const RECORD_HEADER_BYTES = 5;

/**
 * Whether the bytes begin a TLS handshake (0x16), or the TLS alert (0x15) of a dialler that cannot begin a handshake.
 * No plain-text protocol that we serve begins with these bytes.
 */
export const isTls = (first: Buffer): boolean => first[0] === 0x16 || first[0] === 0x15;

/**
 * Returns what a TLS ClientHello offers as its only ALPN protocol. A dialler that offers none of our names wants the
 * scribe of shard 0. Returns undefined if more bytes are needed.
 */
function offerIn(first: Buffer): { readonly offer: Offer; readonly shard: number } | undefined {
  const seen = first.subarray(0, MAX_PEEK_BYTES);
  for (let at = seen.indexOf(PREFIX, 1); at >= 0; at = seen.indexOf(PREFIX, at + 1)) {
    // Look for the whole extension (RFC 7301 §3.1), because the name alone could also be part of a host name. `head`
    // has the type (16 is ALPN), followed by the lengths of the extension, of its list of names, and of the name.
    const length = seen[at - 1] as number;
    const head = Uint8Array.of(0, 16, 0, length + 3, 0, length + 1, length);
    if (at < head.length || at + length > seen.length || !seen.subarray(at - head.length, at).equals(head)) continue;
    const [, offer, shard = 0] = PROTOCOL_NAME.exec(seen.toString('latin1', at, at + length)) ?? [];
    if (offer !== undefined) return { offer: offer as Offer, shard: Number(shard) };
  }
  if (first.length < RECORD_HEADER_BYTES) return undefined;
  const isWhole = first.length >= Math.min(RECORD_HEADER_BYTES + first.readUInt16BE(3), MAX_PEEK_BYTES);
  return isWhole ? { offer: 'scribe', shard: 0 } : undefined;
}

/** Whether a TLS ClientHello asks for a native link. Returns undefined if more bytes are needed. */
export function isNativeHello(first: Buffer): boolean | undefined {
  const offered = offerIn(first);
  return offered && offered.offer === 'native';
}

/** Returns the server of a shared port that the dialler wants, or undefined if more bytes are needed. */
export function destinationOf(first: Buffer): Destination | undefined {
  if (isTls(first)) {
    const offered = offerIn(first);
    return offered && { role: offered.offer === 'worker' ? 'worker' : 'scribe', shard: offered.shard };
  }
  const text = first.toString('latin1', 0, MAX_PEEK_BYTES).toLowerCase();
  if ('get '.startsWith(text.slice(0, 4)) && !text.includes('\r\n\r\n') && text.length < MAX_PEEK_BYTES)
    return undefined;
  const role = text.includes(`\r\n${WORKER_HEADER}\r\n`) ? 'worker' : 'scribe';
  return { role, shard: Number(SHARD_HEADER.exec(text)?.[1] ?? 0) };
}

/**
 * Reads from `socket` until `classify` returns a value other than undefined. Then pauses the socket, puts the bytes
 * back for the next reader, and calls `done`. `classify` must decide within a bounded number of bytes. If no decision
 * is reached in 5 seconds, the socket is destroyed.
 */
export function peek<Verdict>(
  socket: Socket,
  classify: (first: Buffer) => Verdict | undefined,
  done: (verdict: Verdict, first: Buffer) => void,
): void {
  const leave = (): void => void socket.destroy();
  const cancel = setStallAwareTimeout(systemClock, PEEK_MILLIS, leave);
  let first: Buffer = Buffer.alloc(0);
  const read = (chunk: Buffer): void => {
    first = Buffer.concat([first, chunk]);
    const verdict = classify(first);
    if (verdict === undefined) return;
    cancel();
    socket.off('data', read).off('end', leave).off('close', cancel).pause().unshift(first);
    done(verdict, first);
  };
  socket.on('error', ignore).once('close', cancel).once('end', leave).on('data', read).resume();
}

/** Socket errors need no handling, because a `close` event follows each of them. */
function ignore(): void {}
