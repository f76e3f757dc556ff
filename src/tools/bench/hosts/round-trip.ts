/**
 * Measures the round trip to a server by the handshakes of TCP connections. The other kernel answers them, so the time does
 * not depend on how busy the server is. A proxy that accepts connections itself hides the way behind it.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { isLoopback, splitAddress } from '../../../net/address.ts';

export interface RoundTrip {
  /** The shortest of several; 0 if the server runs on this host. */
  readonly micros: number;
  readonly isHere: boolean;
}

const HANDSHAKES = 9;
const TIMEOUT_MILLIS = 2000;

async function handshake(host: string, port: number): Promise<{ micros: number; from: string; to: string }> {
  const socket = connect({ host, port });
  const start = performance.now();
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(TIMEOUT_MILLIS) });
    const micros = Math.round((performance.now() - start) * 1000);
    return { micros, from: socket.localAddress ?? '', to: socket.remoteAddress ?? host };
  } finally {
    socket.destroy();
  }
}

/** Null if the server cannot be reached. */
export async function measureRoundTrip(address: string): Promise<RoundTrip | null> {
  const { host, port } = splitAddress(address);
  try {
    const { from, to } = await handshake(host, port); // only this one looks up the name
    if (from === to || isLoopback(to)) return { micros: 0, isHere: true };
    let micros = Number.POSITIVE_INFINITY;
    for (let count = 0; count < HANDSHAKES; count += 1) micros = Math.min(micros, (await handshake(to, port)).micros);
    return { micros, isHere: false };
  } catch {
    return null;
  }
}
