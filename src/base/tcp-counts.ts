/** Asks the kernel about the TCP connection under a socket. */
import type { Socket } from 'node:net';
import { type TcpCounts, tcpCounts } from './addon/addon.ts';

export type { TcpCounts };

/** Node keeps the descriptor in the handle of a socket, which it does not document. Without one, the answer is null. */
export function countsOf(socket: Socket): TcpCounts | null {
  const { _handle: handle } = socket as { readonly _handle?: { readonly fd?: unknown } | null };
  const descriptor = handle?.fd;
  return typeof descriptor === 'number' && descriptor >= 0 ? tcpCounts(descriptor) : null;
}
