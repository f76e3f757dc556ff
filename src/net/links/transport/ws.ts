/**
 * The transport `ws`: WebSocket on Node's sockets. All outgoing links use it. Incoming links use it unless `uws` was
 * chosen. This file opens or accepts a connection, upgrades it to WebSocket, and hands it to `SocketLink`.
 */

import type { TLSSocket } from 'node:tls';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { RUNTIME } from '../../../base/runtime.ts';
import { endGently } from '../../lingering-close.ts';
import { openPort, type Port } from '../../port.ts';
import { LOOPBACK_ONLY, type Security } from '../../security.ts';
import type { PortShare } from '../../shared-port.ts';
import type { CertifiedName } from '../../tls/certified-name.ts';
import type { Credentials } from '../../tls/credentials.ts';
import { explainTls, isAboutCertificates } from '../../tls/explain.ts';
import { NativeTlsSocket, tcpSocketOf } from '../../tls/native-socket.ts';
import { CLOSE_GOING_AWAY } from './close-codes.ts';
import type { Framing, FramingOptions } from './framing.ts';
import type { NativeFramings } from './native-framing.ts';
import { openStream, type Stream } from './open-stream.ts';
import { ReadBuffers } from './read-buffers.ts';
import { SocketLink } from './socket-link.ts';
import type { DialOptions, Link, Listener, ListenOptions } from './transport.ts';
import {
  acceptanceOf,
  type DialFailure,
  failureIn,
  newKey,
  readHead,
  refusal,
  rejectionOf,
  saysNative,
  takesWholeMessages,
  upgradeRequest,
} from './upgrade.ts';
import { WsFraming } from './ws-frames.ts';

const UPGRADE_TIMEOUT_MILLIS = 5000;
const CLOSE_MILLIS = 4000;
const NOT_TAKEN = 'the native link cannot be set up: no file descriptor is free, or the connection has closed';

export interface Dialling {
  readonly credentials?: Credentials | null;
  /** Creates native links, whose sockets the C++ addon reads and writes. If absent, the link is not native. */
  readonly native?: NativeFramings | null;
  readonly timeoutMillis?: number;
}

/**
 * Returns the object that reads and writes a connection's WebSocket frames, using either the addon or the library `ws`.
 * - If the addon made the TLS handshake, the addon is used. Returns null if the addon cannot take the connection over,
 *   because the connection has closed or no file descriptor is free.
 * - If Node made the TLS handshake, `ws` is used.
 * - Without TLS, the addon is used if `bothAgree` is true and the addon can take the connection over. Otherwise `ws`
 *   is used.
 *
 * @param native Not null if this side has offered a native link, which is one whose socket the addon handles.
 * @param bothAgree Whether the peer has offered a native link too.
 * @param optionsIf Returns the framing options. Its argument says whether the addon is used rather than `ws`.
 */
function framingOf(
  stream: Stream,
  native: NativeFramings | null,
  bothAgree: boolean,
  optionsIf: (isNative: boolean) => FramingOptions,
  buffers: ReadBuffers | null = null,
): Framing | null {
  if (stream instanceof NativeTlsSocket) return native!.takeOver(stream, optionsIf(true));
  const taken = bothAgree && !('encrypted' in stream) ? native?.takeOver(stream, optionsIf(true)) : null;
  return taken ?? new WsFraming(stream, optionsIf(false), buffers);
}

/** Starts to open a link. The returned function cancels the attempt, or closes the link once it is open. */
export function dialWs(options: DialOptions, dialling: Dialling = {}): () => void {
  const { credentials = null, native = null, timeoutMillis = UPGRADE_TIMEOUT_MILLIS } = dialling;
  // `ReadBuffers` saves Node.js from allocating a buffer for each read. It is not used in Bun or Deno, nor when the
  // addon handles TLS, because the addon has buffers of its own.
  const isNativeTls = native !== null && credentials !== null;
  const buffers = isNativeTls || RUNTIME !== 'Node.js' ? null : new ReadBuffers();
  const { address, wantsNativePeer = false, shard } = options;
  const socket = openStream(address, credentials, native !== null, buffers?.onread, wantsNativePeer, shard);
  const key = newKey();
  let link: SocketLink | undefined;
  let failure: DialFailure | undefined;
  const fail = (reason: string, isRefused = false): void => {
    failure ??= { reason, isRefused };
    socket.destroy();
  };
  const late = setTimeout(() => fail('Opening handshake has timed out'), timeoutMillis);
  socket.on('error', (error) => fail(explainTls(error, credentials), isAboutCertificates(error)));
  socket.once('close', () => {
    clearTimeout(late);
    if (link === undefined) options.failed(failure?.reason ?? 'socket hang up', failure?.isRefused);
  });
  socket.once(credentials === null ? 'connect' : 'secureConnect', () =>
    socket.write(upgradeRequest(address, key, native !== null || wantsNativePeer, shard)),
  );
  readHead(buffers ?? socket, (head) => {
    clearTimeout(late);
    const wrong = failureIn(head, key);
    if (wrong !== null) return fail(wrong.reason, wrong.isRefused);
    if (failure !== undefined) return;
    let certified: CertifiedName | null;
    try {
      certified = credentials?.identify(socket as TLSSocket | NativeTlsSocket, 'dialled') ?? null;
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      return fail(error.message, true);
    }
    const { maxFrameBytes, maxOutboxBytes, address: remote } = options;
    // Only a server that uses uWebSockets.js needs large messages in fragments (see `sendsFragments` in framing.ts).
    // Such a server never uses TLS.
    const sendsFragments = credentials === null && !takesWholeMessages(head!);
    const framingOptions = {
      maxFrameBytes,
      maxOutboxBytes,
      isDialled: true,
      sendsFragments,
      answer: '',
      rest: head!.rest,
    };
    const framing = framingOf(socket, native, saysNative(head!), () => framingOptions, buffers);
    if (framing === null) return fail(NOT_TAKEN);
    link = new SocketLink(tcpSocketOf(socket), framing, { remote, certified, isPeerNative: saysNative(head!) });
    link.start(options.opened(link));
  });
  return () => (link === undefined ? fail('cancelled') : link.close(CLOSE_GOING_AWAY, 'closing'));
}

/** Opens a port and accepts links on it. If `native` is given, a peer that dials the port may request a native link. */
export async function listenWs(
  options: ListenOptions,
  security: Security = LOOPBACK_ONLY,
  native: NativeFramings | null = null,
  share?: PortShare,
): Promise<Listener> {
  const links = new Set<Link>();
  const { maxFrameBytes, maxOutboxBytes } = options;
  const connected = (stream: Stream, certified: CertifiedName | null): void => {
    const leave = (): void => void stream.destroy();
    stream.on('error', leave).once('end', leave);
    readHead(stream, (head) => {
      stream.off('end', leave);
      const rejection = rejectionOf(head);
      if (head === null || rejection !== null) {
        stream.write(rejection!);
        return endGently(stream);
      }
      const framing = framingOf(stream, native, saysNative(head), (isNative) => {
        return {
          maxFrameBytes,
          maxOutboxBytes,
          isDialled: false,
          answer: acceptanceOf(head, isNative),
          rest: head.rest,
        };
      });
      const socket = tcpSocketOf(stream);
      const remote = socket.remoteAddress ?? 'unknown';
      if (framing === null) {
        options.refused?.(remote, new ScriptoriumError('RESOURCE_EXHAUSTED', NOT_TAKEN));
        return leave();
      }
      port.admit(socket);
      const link = new SocketLink(socket, framing, { remote, certified, isPeerNative: saysNative(head) });
      links.add(link);
      link.start(options.accept(link));
      socket.on('close', () => {
        links.delete(link);
        options.closed?.(link);
      });
    });
  };
  const port = await openPort({
    host: options.host,
    port: options.port,
    share,
    security,
    get capacity() {
      return options.maxConnections ?? Number.POSITIVE_INFINITY;
    },
    hasLoginTimeout: true,
    admitsScribes: true,
    connected,
    ...(native !== null && { connectedNatively: connected }),
    refused: (remote, error) => options.refused?.(remote, error),
    refusal,
  });
  return { host: port.host, port: port.port, close: () => closeAll(port, links) };
}

/** Closes the port and its links. A link that has not sent its queued data after 4 s is aborted. */
async function closeAll(port: Port, links: ReadonlySet<Link>): Promise<void> {
  const closed = port.close();
  for (const link of links) link.close(CLOSE_GOING_AWAY, 'closing');
  const late = setTimeout(() => {
    for (const link of links) link.abort();
  }, CLOSE_MILLIS);
  await closed;
  clearTimeout(late);
}
