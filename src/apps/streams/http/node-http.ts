/** Implements the HTTP port's listener (listener.ts) with `node:http`, with or without TLS. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { createServer as createTlsServer, type SecureContextOptions } from 'node:tls';
import { addressOf } from '../../../net/address.ts';
import { allClosed } from '../../../net/lingering-close.ts';
import { openPort } from '../../../net/port.ts';
import { LOOPBACK_ONLY } from '../../../net/security.ts';
import type { Followed } from './followed.ts';
import type { HttpListener, ListenerOptions, RequestEvents } from './listener.ts';
import { headOf, MAX_PIPELINED, NodeResponder } from './node-request.ts';

interface Connection {
  /**
   * The underlying TCP socket, by which `openPort` tracks the connection. With TLS, requests arrive on the TLS socket
   * that wraps this socket.
   */
  readonly tcpSocket: Socket;
  readonly requests: Set<RequestEvents>;
  idleTicks: number;
}

const remoteOf = ({ remoteAddress = '', remotePort = 0 }: Socket): string => addressOf(remoteAddress, remotePort);

/**
 * Returns a function that runs the TLS handshake on a TCP socket, and then calls `secured` with the TLS socket and the
 * TCP socket. Unlike the cluster's other ports, the HTTP port requests no client certificate, because browsers would
 * prompt their users for one.
 */
function withTls(certificate: Followed<SecureContextOptions>, secured: (socket: Socket, tcpSocket: Socket) => void) {
  const handshaking = new Map<string, Socket>();
  const server = createTlsServer({ ...certificate.value, ALPNProtocols: ['http/1.1'] }, (socket) => {
    const tcpSocket = handshaking.get(remoteOf(socket));
    if (tcpSocket === undefined) socket.destroy();
    else secured(socket, tcpSocket);
  });
  server.on('tlsClientError', (_, socket) => socket.destroy());
  certificate.onChange = () => server.setSecureContext(certificate.value);
  return (socket: Socket): void => {
    const remote = remoteOf(socket);
    handshaking.set(remote, socket);
    socket.once('close', () => handshaking.delete(remote)).on('error', () => {});
    socket.allowHalfOpen = false;
    server.emit('connection', socket);
  };
}

export async function listenWithNode(
  { host, port: wanted, limits, requested }: ListenerOptions,
  certificate: Followed<SecureContextOptions> | null,
): Promise<HttpListener> {
  const connections = new Map<Socket, Connection>();
  const serve = (request: IncomingMessage, response: ServerResponse): void => {
    const connection = connections.get(request.socket);
    if (connection === undefined || connection.requests.size >= MAX_PIPELINED) {
      request.socket.destroy();
      return;
    }
    const responder = new NodeResponder(request, response);
    const events = requested(headOf(request), responder);
    responder.events = events;
    if (events.isAdmitted) port.admit(connection.tcpSocket);
    connection.requests.add(events);
    connection.idleTicks = 0;
    request.on('data', (chunk: Buffer) => events.received(chunk)).on('end', () => events.receivedAll());
    response.on('finish', () => {
      connection.requests.delete(events);
      events.closed();
    });
  };
  const server = createServer({ maxHeaderSize: limits.headerBytes + limits.targetBytes, keepAliveTimeout: 0 }, serve);
  const accept = (socket: Socket, tcpSocket = socket): void => {
    const requests = new Set<RequestEvents>();
    connections.set(socket, { tcpSocket, requests, idleTicks: 0 });
    socket.setNoDelay(true).once('close', () => {
      connections.delete(socket);
      for (const events of requests) events.closed();
    });
    server.emit('connection', socket);
  };
  const take = certificate === null ? accept : withTls(certificate, accept);
  const port = await openPort({
    host,
    port: wanted,
    security: LOOPBACK_ONLY,
    capacity: limits.connections,
    hasLoginTimeout: true,
    connected: (socket) => take(socket),
  });
  // Close idle connections with a timer. Node's own timeouts work only in a server that has called `listen`, and this
  // server gets its sockets from `openPort` instead.
  const ticker = setInterval(() => {
    for (const [socket, connection] of connections)
      if (connection.requests.size === 0 && connection.idleTicks++ * limits.tickMillis >= limits.slowMillis)
        socket.destroy();
  }, limits.tickMillis).unref();
  let closed: Promise<void> | undefined;
  return {
    library: 'node',
    port: port.port,
    get connections() {
      return connections.size;
    },
    stopListening() {
      closed = port.close();
    },
    async close() {
      clearInterval(ticker);
      for (const socket of connections.keys()) socket.end();
      await allClosed(connections.keys());
      await closed;
    },
  };
}
