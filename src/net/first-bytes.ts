/** What a port can tell from the first bytes of a caller, before anybody has answered them. */
import type { Socket } from 'node:net';
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';

/** A dialler offers at most one of these by ALPN. No server selects it: it only tells a port who is to serve the handshake. */
export const NATIVE_PROTOCOL = 'scriptorium-native';
export const WORKER_PROTOCOL = 'scriptorium-worker';
/** Without TLS, this line of the request says what `WORKER_PROTOCOL` does. */
export const WORKER_HEADER = 'scriptorium-worker: 1';

const PEEK_MILLIS = 5000;
/** Several times what a dialler sends. */
const MAX_PEEK_BYTES = 8192;
const RECORD_HEADER_BYTES = 5;

/** No protocol of this project begins with the first byte of a TLS handshake. */
export const isTls = (first: Buffer): boolean => first[0] === 0x16;

/** Whether a TLS handshake offers just this protocol; undefined if more bytes are needed to tell. */
function offers(first: Buffer, name: string): boolean | undefined {
  // The whole extension (RFC 7301 §3.1), since the name alone may also be part of a host's name.
  const head = Uint8Array.of(0, 16, 0, name.length + 3, 0, name.length + 1, name.length);
  if (first.includes(Buffer.concat([head, Buffer.from(name)]))) return true;
  if (first.length < RECORD_HEADER_BYTES) return undefined;
  return first.length < Math.min(RECORD_HEADER_BYTES + first.readUInt16BE(3), MAX_PEEK_BYTES) ? undefined : false;
}

export const isNativeHello = (first: Buffer): boolean | undefined => offers(first, NATIVE_PROTOCOL);

export function asksForWorker(first: Buffer): boolean | undefined {
  if (isTls(first)) return offers(first, WORKER_PROTOCOL);
  const text = first.toString('latin1', 0, MAX_PEEK_BYTES).toLowerCase();
  if (text.includes(`\r\n${WORKER_HEADER}\r\n`)) return true;
  const mayFollow = 'get '.startsWith(text.slice(0, 4)) && !text.includes('\r\n\r\n') && text.length < MAX_PEEK_BYTES;
  return mayFollow ? undefined : false;
}

/**
 * Reads until `classify` gives a verdict, which it must within a bounded number of bytes. Then pauses the socket and puts the bytes
 * back. A caller that takes more than 5 seconds in all is closed.
 */
export function peek<Verdict>(
  socket: Socket,
  classify: (first: Buffer) => Verdict | undefined,
  done: (verdict: Verdict, first: Buffer) => void,
): void {
  const leave = (): void => void socket.destroy();
  const cancel = setStallAwareTimeout(systemClock, PEEK_MILLIS, leave);
  let first: Buffer = Buffer.alloc(0);
  const read = (more: Buffer): void => {
    first = Buffer.concat([first, more]);
    const verdict = classify(first);
    if (verdict === undefined) return;
    cancel();
    socket.off('data', read).off('end', leave).off('close', cancel).pause().unshift(first);
    done(verdict, first);
  };
  socket.on('error', ignore).once('close', cancel).once('end', leave).on('data', read).resume();
}

/** The `close` event that follows reports a failed connection. */
function ignore(): void {}
