/** Opens the connection below a dialled link: plain TCP, or TLS by Node.js or by the addon. */
import { connect, isIP, type OnReadOpts, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { hostAndPort, namesWorker, splitAddress } from '../../address.ts';
import { WORKER_PROTOCOL } from '../../first-bytes.ts';
import { lookup } from '../../name-lookup.ts';
import type { Credentials } from '../../tls/credentials.ts';
import { NativeTlsSocket } from '../../tls/native-socket.ts';
import { tunnels } from '../../tunnels.ts';

/** A server may move, so its certificate is checked for its name in the cluster and not for its host. */
const anyHost = (): undefined => undefined;

export type Stream = Socket | NativeTlsSocket;

/** With `onread`, the stream emits no `data`. It cannot be combined with the addon's TLS. */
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
  // A worker accepts no native links, so it need not hear of that offer.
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
