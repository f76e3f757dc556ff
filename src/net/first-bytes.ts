/**
 * Inspects the first bytes of an incoming connection, so that a port can choose who serves the connection before any
 * handshake starts. The bytes show:
 * - whether the dialler uses TLS;
 * - whether it wants the worker or the scribe, on a "shared port" that serves both;
 * - whether it wants a native link (one that the C++ addon reads and writes).
 */
import type { Socket } from 'node:net';
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';

/**
 * Protocol names that a dialler can offer in the ALPN extension of its TLS handshake, to ask for a native link or for
 * the worker of a shared port. A dialler offers at most one. Servers only read the name from the first bytes, and never
 * select it as the protocol in their TLS reply.
 */
export const NATIVE_PROTOCOL = 'scriptorium-native';
export const WORKER_PROTOCOL = 'scriptorium-worker';
/** The HTTP header with which a dialler without TLS asks for the worker of a shared port. */
export const WORKER_HEADER = 'scriptorium-worker: 1';

const PEEK_MILLIS = 5000;
/** The most bytes that are inspected. A dialler's first message is several times smaller. */
const MAX_PEEK_BYTES = 8192;
const RECORD_HEADER_BYTES = 5;

/**
 * Whether the bytes begin a TLS handshake (0x16), or the TLS alert (0x15) of a dialler that cannot begin a handshake.
 * No plain-text protocol that we serve begins with these bytes.
 */
export const isTls = (first: Buffer): boolean => first[0] === 0x16 || first[0] === 0x15;

/** Whether a TLS ClientHello offers `name` as its only ALPN protocol. Returns undefined if more bytes are needed. */
function offers(first: Buffer, name: string): boolean | undefined {
  // Search for the whole extension (RFC 7301 §3.1), because the name alone could also be part of a host name. `head`
  // has the type (16 is ALPN), followed by the lengths of the extension, of its list of names, and of the name.
  const head = Uint8Array.of(0, 16, 0, name.length + 3, 0, name.length + 1, name.length);
  if (first.includes(Buffer.concat([head, Buffer.from(name)]))) return true;
  if (first.length < RECORD_HEADER_BYTES) return undefined;
  return first.length < Math.min(RECORD_HEADER_BYTES + first.readUInt16BE(3), MAX_PEEK_BYTES) ? undefined : false;
}

export const isNativeHello = (first: Buffer): boolean | undefined => offers(first, NATIVE_PROTOCOL);

/** Whether the dialler wants the worker of a shared port. Returns undefined if more bytes are needed. */
export function asksForWorker(first: Buffer): boolean | undefined {
  if (isTls(first)) return offers(first, WORKER_PROTOCOL);
  const text = first.toString('latin1', 0, MAX_PEEK_BYTES).toLowerCase();
  if (text.includes(`\r\n${WORKER_HEADER}\r\n`)) return true;
  const mayFollow = 'get '.startsWith(text.slice(0, 4)) && !text.includes('\r\n\r\n') && text.length < MAX_PEEK_BYTES;
  return mayFollow ? undefined : false;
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
