/**
 * Dials with `ws`, and listens with it if uWebSockets.js does not load, or if there are certificates, which that library
 * does not show. `ws` does the upgrade, and `SocketLink` takes the connection from there.
 */
import { createServer, type IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { WebSocket, WebSocketServer } from 'ws';
import { isScriptoriumError } from '../../errors.ts';
import { lookup } from '../../net/name-lookup.ts';
import { openPort, type Port } from '../../net/port.ts';
import { LOOPBACK_ONLY, type Security } from '../../net/security.ts';
import type { CertifiedName } from '../../tls/certified-name.ts';
import type { Credentials } from '../../tls/credentials.ts';
import { explainTls, isAboutCertificates } from '../../tls/explain.ts';
import { CLOSE_GOING_AWAY } from './close-codes.ts';
import { SocketLink } from './socket-link.ts';
import type { DialOptions, Link, Listener, ListenOptions } from './transport.ts';

const UPGRADE_TIMEOUT_MILLIS = 5000;
const CLOSE_MILLIS = 4000;
/** In the answer to a caller without a fit certificate: why it is refused. */
const REFUSAL_HEADER = 'scriptorium-refusal';
const MAX_REFUSAL_CHARACTERS = 400;

/** `ws` calls `setSocket`, which it does not document, when an upgrade has succeeded. Its own would start to read. */
class Upgrade extends WebSocket {
  setSocket(socket: Socket, head: Buffer): void {
    this.emit('upgraded', socket, head);
  }
}

/** A server may move, so its certificate is checked for its name in the cluster and not for its host. */
const anyHost = (): never => undefined as never;

export function dialWs(
  options: DialOptions,
  credentials: Credentials | null = null,
  handshakeTimeout = UPGRADE_TIMEOUT_MILLIS,
): () => void {
  const socket = new Upgrade(`${credentials === null ? 'ws' : 'wss'}://${options.address}/`, {
    perMessageDeflate: false,
    handshakeTimeout,
    followRedirects: false,
    lookup,
    ...(credentials !== null && { secureContext: credentials.context, checkServerIdentity: anyHost }),
  });
  let link: SocketLink | undefined;
  let failure: { readonly reason: string; readonly isRefused: boolean } | undefined;
  let isUpgraded = false;
  socket.once('upgraded', (connection: Socket, head: Buffer) => {
    isUpgraded = true;
    try {
      const certified = credentials?.identify(connection as TLSSocket, 'dialled') ?? null;
      link = new SocketLink(connection, { ...options, remote: options.address, certified, isDialled: true });
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      connection.destroy();
      options.failed(error.message, true);
      return;
    }
    link.start(options.opened(link), head);
  });
  socket.once('unexpected-response', (_request, { statusCode, headers }) => {
    const why = headers[REFUSAL_HEADER];
    failure =
      typeof why === 'string'
        ? { reason: `refused: ${printable(why)}`, isRefused: true }
        : { reason: `Unexpected server response: ${statusCode}`, isRefused: false };
    socket.terminate();
  });
  socket.on('error', (error: NodeJS.ErrnoException) => {
    failure ??= { reason: explainTls(error), isRefused: isAboutCertificates(error) };
  });
  socket.once('close', () => options.failed(failure?.reason ?? 'closed', failure?.isRefused));
  return () => {
    if (isUpgraded) link?.close(CLOSE_GOING_AWAY, 'closing');
    else socket.terminate();
  };
}

export async function listenWs(options: ListenOptions, security: Security = LOOPBACK_ONLY): Promise<Listener> {
  const upgrades = new WebSocketServer({
    noServer: true,
    perMessageDeflate: false,
    clientTracking: false,
    WebSocket: Upgrade,
  });
  const links = new Set<Link>();
  const names = new WeakMap<Socket, CertifiedName | null>();
  const http = createServer((_request, response) => {
    response.writeHead(426, { connection: 'close' });
    response.end('this port speaks the Scriptorium protocol\n');
  });
  http.on('upgrade', (request, socket, head) => {
    const refusal = refuseUpgrade(request);
    if (refusal !== undefined) return reject(socket, refusal);
    upgrades.handleUpgrade(request, socket, head, () => {
      port.admit(request.socket);
      const remote = request.socket.remoteAddress ?? 'unknown';
      const certified = names.get(request.socket) ?? null;
      const link = new SocketLink(request.socket, { ...options, remote, certified, isDialled: false });
      links.add(link);
      link.start(options.accept(link), head);
      request.socket.on('close', () => {
        links.delete(link);
        options.closed?.(link);
      });
    });
  });
  const port = await openPort({
    host: options.host,
    port: options.port,
    security,
    capacity: options.maxConnections ?? Number.POSITIVE_INFINITY,
    hasLoginTimeout: true,
    admitsScribes: true,
    connected: (socket, name) => {
      names.set(socket, name);
      http.emit('connection', socket);
    },
    refused: (remote, error) => options.refused?.(remote, error),
    refusal: (reason) =>
      `HTTP/1.1 403 Forbidden\r\n${REFUSAL_HEADER}: ${printable(reason)}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`,
  });
  return { host: port.host, port: port.port, close: () => closeAll(port, links) };
}

const printable = (text: string): string => text.slice(0, MAX_REFUSAL_CHARACTERS).replace(/[^ -~]/g, '?');

/** Refuses browsers, which send an Origin header: no web page may connect to a cluster. */
function refuseUpgrade(request: IncomingMessage): string | undefined {
  if (request.headers.origin !== undefined) return '403 Forbidden';
  return request.url === '/' ? undefined : '426 Upgrade Required';
}

function reject(socket: Duplex, status: string): void {
  socket.on('error', () => socket.destroy());
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
}

/** Lets the links send what they have queued. */
async function closeAll(port: Port, links: ReadonlySet<Link>): Promise<void> {
  const closed = port.close();
  for (const link of links) link.close(CLOSE_GOING_AWAY, 'closing');
  const late = setTimeout(() => {
    for (const link of links) link.abort();
  }, CLOSE_MILLIS);
  await closed;
  clearTimeout(late);
}
