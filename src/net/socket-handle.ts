/**
 * Access to the internal handle and file descriptor of a Node socket. These are undocumented, so any part may be
 * absent.
 */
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

/** Returns the kernel's counters for the TCP connection, or null if they are not available. */
export function countsOf(socket: Socket): TcpCounts | null {
  const descriptor = descriptorOf(socket);
  return descriptor === null ? null : tcpCounts(descriptor);
}
