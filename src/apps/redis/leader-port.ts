/** Finds the Redis port of another worker that leads, and connects to it. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { splitAddress } from '../../net/address.ts';
import { lookup } from '../../net/name-lookup.ts';
import { workerStatus } from '../../net/rpc/status-queries.ts';
import type { Access } from '../../net/security.ts';
import type { Credentials } from '../../net/tls/credentials.ts';

const CONNECT_MILLIS = 1000;

export interface LeaderPort {
  /** `host:port` for Redis clients. */
  readonly address: string;
  readonly workerId: string;
  readonly hasCertificate: boolean;
  /** Whether it asks for passwords. */
  readonly hasUsers: boolean;
}

/** Asks the worker at `address`. Resolves with null if it does not answer, or does not lead. */
export async function findLeaderPort(address: string, access: Access): Promise<LeaderPort | null> {
  const status = await workerStatus(address, access);
  if (status?.role !== 'leader' || typeof status.engine?.address !== 'string') return null;
  return {
    address: status.engine.address,
    hasUsers: status.engine.hasUsers === true,
    workerId: status.workerId,
    hasCertificate: Boolean(status.host?.certificate),
  };
}

/** Resolves with null if the leader cannot be reached there, or if somebody else answers. */
export async function connectToLeader(leader: LeaderPort, credentials: Credentials | null): Promise<Socket | null> {
  const isPlain = credentials === null || (credentials.isOptional && !leader.hasCertificate);
  let socket: Socket | undefined;
  try {
    const options = { ...splitAddress(leader.address), allowHalfOpen: true, lookup };
    // A certificate names its holder, and not a host.
    socket = isPlain
      ? connect(options)
      : connectTls({ ...options, secureContext: credentials.context, checkServerIdentity: () => undefined });
    socket.on('error', () => {}); // the 'close' event follows
    await once(socket, isPlain ? 'connect' : 'secureConnect', { signal: AbortSignal.timeout(CONNECT_MILLIS) });
    const name = isPlain ? null : credentials.identify(socket as TLSSocket, 'dialled');
    if (name === null || (name.role === 'worker' && name.id === leader.workerId)) return socket;
  } catch {
    // the caller tries again
  }
  socket?.destroy();
  return null;
}
