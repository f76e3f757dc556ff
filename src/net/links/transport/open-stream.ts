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
 * Starts to connect to `address`.
 * @param credentials - The credentials for TLS, or null for plain TCP.
 * @param isNative - Whether the addon does the TLS, instead of Node.js.
 * @param onread - Makes the stream read into the caller's buffers, instead of emitting `data` events. The addon's TLS
 * does not support this.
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
  // A dialler can offer one ALPN protocol name in its TLS handshake, to ask for one of two things (first-bytes.ts):
  // - the worker, on a port that a scribe and a worker share;
  // - a native link. `NativeTlsSocket` asks for this if `protocol` is undefined.
  // A dialler never needs both, because workers do not accept native links.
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
