/** What lies below one of Node's sockets. Node does not document it, so every part may be missing. */
import type { Socket } from 'node:net';
import { type TcpCounts, tcpCounts } from '../base/addon/addon.ts';

export type { TcpCounts };

interface Handle {
  readonly fd?: unknown;
  readStop?(): void;
  readStart?(): number;
}

export const handleOf = (socket: Socket): Handle | undefined =>
  (socket as { readonly _handle?: Handle | null })._handle ?? undefined;

export function descriptorOf(socket: Socket): number | null {
  const descriptor = handleOf(socket)?.fd;
  return typeof descriptor === 'number' && descriptor >= 0 ? descriptor : null;
}

/** Asks the kernel about the TCP connection. Null if it does not tell. */
export function countsOf(socket: Socket): TcpCounts | null {
  const descriptor = descriptorOf(socket);
  return descriptor === null ? null : tcpCounts(descriptor);
}
