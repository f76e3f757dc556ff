/** Opens the connection for a link that we dial: plain TCP, TLS by Node.js, or TLS by the C++ addon. */
import { connect, isIP, type OnReadOpts, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { hostAndPort, namesWorker, splitAddress } from '../../address.ts';
import { WORKER_PROTOCOL } from '../../first-bytes.ts';
import { lookup } from '../../name-lookup.ts';
import type { Credentials } from '../../tls/credentials.ts';
import { NativeTlsSocket } from '../../tls/native-socket.ts';
import { tunnels } from '../../tunnels.ts';

/** Turns off Node's host name check. A server may move, so we check the server's id in its certificate instead. */
const anyHost = (): undefined => undefined;

export type Stream = Socket | NativeTlsSocket;

/**
 * Starts to connect to `address`, with TLS if there are `credentials`. With `isNative`, the addon does the TLS. With
 * `onread`, the stream reads into the caller's buffers and emits no `data` events. The addon's TLS does not support
 * `onread`.
 */
export function openStream(
  address: string,
  credentials: Credentials | null,
  isNative: boolean,
  onread?: OnReadOpts,
): Stream {
  const { host, port } = splitAddress(address);
  const path = tunnels.get(hostAndPort(address));
  const end = { ...(path === undefined ? { host, port, lookup } : { path }), ...(onread && { onread }) };
  if (credentials === null) return connect(end);
  const named = isIP(host) === 0 ? { servername: host } : null;
  // A dialler offers at most one ALPN name (first-bytes.ts). When dialling a worker, WORKER_PROTOCOL takes the place of
  // the request for a native link. Nothing is lost, because workers never accept native links.
  const protocol = namesWorker(address) ? WORKER_PROTOCOL : undefined;
  if (isNative) return new NativeTlsSocket(connect(end), credentials.settings, named?.servername ?? '', protocol);
  const offer = protocol === undefined ? null : { ALPNProtocols: [protocol] };
  return connectTls({
    ...end,
    ...named,
    ...offer,
    secureContext: credentials.context,
    checkServerIdentity: anyHost,
  });
}
