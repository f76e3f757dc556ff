/** Opens the connection for a link that we dial: plain TCP, TLS by Node.js, or TLS by the C++ addon. */
import { connect, isIP, type OnReadOpts, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { hostAndPort, namesWorker, splitAddress } from '../../address.ts';
import { protocolName } from '../../first-bytes.ts';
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
 * @param wantsNativePeer - Whether to ask for the addon's TLS at the other end, even if Node.js does the TLS here.
 * @param shard - The shard that the link is for.
 */
export function openStream(
  address: string,
  credentials: Credentials | null,
  isNative: boolean,
  onread?: OnReadOpts,
  wantsNativePeer = false,
  shard = 0,
): Stream {
  const { host, port } = splitAddress(address);
  const path = tunnels.get(hostAndPort(address));
  const end = { ...(path === undefined ? { host, port, lookup } : { path }), ...(onread && { onread }) };
  if (credentials === null) return connect(end);
  const named = isIP(host) === 0 ? { servername: host } : null;
  // The one ALPN protocol name tells a shared port which server is wanted (first-bytes.ts). A dialler that offers no
  // name reaches the scribe of shard 0.
  const wanted = namesWorker(address) ? 'worker' : isNative || wantsNativePeer ? 'native' : 'scribe';
  const protocol = protocolName(wanted, shard);
  if (isNative) return new NativeTlsSocket(connect(end), credentials.settings, named?.servername ?? '', protocol);
  const offer = wanted === 'scribe' && shard === 0 ? null : { ALPNProtocols: [protocol] };
  return connectTls({
    ...end,
    ...named,
    ...offer,
    secureContext: credentials.context,
    checkServerIdentity: anyHost,
  });
}
