/**
 * The transport `ws`: WebSocket on Node's sockets. It always dials. It listens if uWebSockets.js does not load, or if there
 * are certificates, which that library does not show. `SocketLink` takes over a connection after the upgrade.
 */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { isScriptoriumError } from '../../../base/errors.ts';
import { splitAddress } from '../../address.ts';
import { endGently } from '../../lingering-close.ts';
import { lookup } from '../../name-lookup.ts';
import { openPort, type Port } from '../../port.ts';
import { LOOPBACK_ONLY, type Security } from '../../security.ts';
import type { CertifiedName } from '../../tls/certified-name.ts';
import type { Credentials } from '../../tls/credentials.ts';
import { explainTls, isAboutCertificates } from '../../tls/explain.ts';
import { CLOSE_GOING_AWAY } from './close-codes.ts';
import { SocketLink } from './socket-link.ts';
import type { DialOptions, Link, Listener, ListenOptions } from './transport.ts';
import { answerTo, type DialFailure, failureIn, newKey, readHead, refusal, upgradeRequest } from './upgrade.ts';

const UPGRADE_TIMEOUT_MILLIS = 5000;
const CLOSE_MILLIS = 4000;

/** A server may move, so its certificate is checked for its name in the cluster and not for its host. */
const anyHost = (): undefined => undefined;

function connectTo(address: string, credentials: Credentials | null): Socket {
  const { host, port } = splitAddress(address);
  if (credentials === null) return connect({ host, port, lookup });
  const named = isIP(host) === 0 && { servername: host };
  return connectTls({ host, port, lookup, ...named, secureContext: credentials.context, checkServerIdentity: anyHost });
}

export function dialWs(
  options: DialOptions,
  credentials: Credentials | null = null,
  timeoutMillis = UPGRADE_TIMEOUT_MILLIS,
): () => void {
  const socket = connectTo(options.address, credentials);
  const key = newKey();
  let link: SocketLink | undefined;
  let failure: DialFailure | undefined;
  const fail = (reason: string, isRefused = false): void => {
    failure ??= { reason, isRefused };
    socket.destroy();
  };
  const late = setTimeout(() => fail('Opening handshake has timed out'), timeoutMillis);
  socket.on('error', (error) => fail(explainTls(error), isAboutCertificates(error)));
  socket.once('close', () => {
    clearTimeout(late);
    if (link === undefined) options.failed(failure?.reason ?? 'socket hang up', failure?.isRefused);
  });
  socket.once(credentials === null ? 'connect' : 'secureConnect', () =>
    socket.write(upgradeRequest(options.address, key)),
  );
  readHead(socket, (head) => {
    clearTimeout(late);
    const wrong = failureIn(head, key);
    if (wrong !== null) return fail(wrong.reason, wrong.isRefused);
    if (failure !== undefined) return;
    try {
      const certified = credentials?.identify(socket as TLSSocket, 'dialled') ?? null;
      link = new SocketLink(socket, { ...options, remote: options.address, certified, isDialled: true });
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      return fail(error.message, true);
    }
    link.start(options.opened(link), head!.rest);
  });
  return () => (link === undefined ? fail('cancelled') : link.close(CLOSE_GOING_AWAY, 'closing'));
}

export async function listenWs(options: ListenOptions, security: Security = LOOPBACK_ONLY): Promise<Listener> {
  const links = new Set<Link>();
  const connected = (socket: Socket, certified: CertifiedName | null): void => {
    const leave = (): void => void socket.destroy();
    socket.on('error', leave).once('end', leave);
    readHead(socket, (head) => {
      socket.off('end', leave);
      const { text, isUpgrade } = answerTo(head);
      socket.write(text);
      if (!isUpgrade) return endGently(socket);
      port.admit(socket);
      const remote = socket.remoteAddress ?? 'unknown';
      const link = new SocketLink(socket, { ...options, remote, certified, isDialled: false });
      links.add(link);
      link.start(options.accept(link), head!.rest);
      socket.on('close', () => {
        links.delete(link);
        options.closed?.(link);
      });
    });
  };
  const port = await openPort({
    host: options.host,
    port: options.port,
    security,
    capacity: options.maxConnections ?? Number.POSITIVE_INFINITY,
    hasLoginTimeout: true,
    admitsScribes: true,
    connected,
    refused: (remote, error) => options.refused?.(remote, error),
    refusal,
  });
  return { host: port.host, port: port.port, close: () => closeAll(port, links) };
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
