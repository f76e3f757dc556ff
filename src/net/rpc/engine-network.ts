/**
 * The ports and connections of an engine. An engine serves its clients in its own protocol, but with the worker's
 * certificates and within the worker's share of file descriptors.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import type { Alarms } from '../../base/alarms/alarms.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { addressOf, isAnyHost, isLoopback, splitAddress } from '../address.ts';
import { descriptorBudget } from '../descriptor-budget.ts';
import { checkHost } from '../listen.ts';
import { lookup } from '../name-lookup.ts';
import { openPort } from '../port.ts';
import { watchForStalls } from '../request-reader.ts';
import type { Security } from '../security.ts';
import type { WorkerStatus } from '../status/status.ts';
import { workerStatus } from './status-queries.ts';

const CONNECT_MILLIS = 1000;

/** Lets an engine open ports for its clients, and reach the engines of the other workers. */
export interface EngineNetwork {
  /** The address at which others reach this worker. */
  readonly workerAddress: string;
  /** Whether the cluster has a secret or certificates. The engine's ports then speak TLS. */
  readonly hasTls: boolean;
  /** Opens a TCP port. Rejects with PORT_IN_USE, ADDRESS_UNAVAILABLE or BAD_OPTION. */
  listen(options: EnginePortOptions): Promise<EnginePort>;
  /**
   * Asks the worker at `workerAddress` for its status. Its field `engine` has what that worker's `Engine.status` returns.
   * Resolves with null if the worker does not answer.
   */
  statusOf(workerAddress: string): Promise<WorkerStatus | null>;
  /**
   * Connects to the port at `address`, which belongs to the engine of the worker that has reported `owner`. Resolves with
   * null if that takes more than a second or fails, or if the port shows the certificate of anybody else.
   */
  connect(address: string, owner: WorkerStatus): Promise<Socket | null>;
}

/** The options of {@link EngineNetwork.listen}. */
export interface EnginePortOptions {
  /** The `host:port` to listen on. Without TLS, the host must be a loopback address, unless the worker has `--insecure`. */
  readonly address: string;
  /** What error messages call the port, such as `the Redis port`. */
  readonly title: string;
  /** Whether other workers connect to this port. A loopback address is then refused, unless the worker has one too. */
  readonly isForWorkers: boolean;
  /** The most clients at a time. The limit is lower if the process has few file descriptors. */
  readonly maxClients: number;
  /** How many file descriptors the engine needs for one client, including the client's own connection. */
  readonly descriptorsPerClient: number;
  /** Whether TLS clients without a certificate are let in, because the engine asks them for a password. */
  readonly hasPasswords: boolean;
  /** Whether a connection is closed after 5 to 10 seconds unless it was admitted. See {@link EnginePort.admit}. */
  readonly hasLoginTimeout: boolean;
  /** Gets the alarm `full-port`. */
  readonly alarms: Pick<Alarms, 'raise'>;
  /** Called for each client. A client with a certificate of the cluster has been admitted already. */
  connected(socket: Socket, hasCertificate: boolean): void;
  /** Called in place of `connected` when a port without TLS is full. The function must close the connection. */
  full(socket: Socket): void;
}

/** A port that an engine listens on. */
export interface EnginePort {
  /** The `host:port` at which others reach the port. A wildcard host is replaced by the host of the worker. */
  readonly address: string;
  /** Marks a client as logged in. When the port is full, a new connection evicts one that was not admitted. */
  admit(socket: Socket): void;
  /** Stops listening, and closes the connections that were not admitted. Resolves when all connections have ended. */
  close(): Promise<void>;
}

interface Worker {
  readonly clusterId: string;
  readonly workerAddress: string;
  readonly security: Security;
}

/** @internal */
export const engineNetworkOf = (worker: Worker): EngineNetwork => ({
  workerAddress: worker.workerAddress,
  hasTls: worker.security.credentials !== null,
  listen: (options) => listen(worker, options),
  statusOf: (address) => workerStatus(address, worker),
  connect: (address, owner) => connectToEngine(worker.security, address, owner),
});

async function listen({ workerAddress, security }: Worker, options: EnginePortOptions): Promise<EnginePort> {
  const { address, title, maxClients, descriptorsPerClient } = options;
  const { host, port: number } = splitAddress(address);
  const workerHost = splitAddress(workerAddress).host;
  if (options.isForWorkers && isLoopback(host) && !isLoopback(workerHost))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `${title} must not use the loopback address ${address}, because other workers forward clients to it`,
    );
  checkHost(host, title, security);
  watchForStalls();
  const port = await openPort({
    host,
    port: number,
    security,
    capacity: Math.ceil(descriptorBudget('protocol', descriptorsPerClient * maxClients) / descriptorsPerClient),
    hasLoginTimeout: options.hasLoginTimeout,
    alarms: options.alarms,
    isOpen: options.hasPasswords,
    connected(socket, name) {
      if (name !== null) port.admit(socket);
      options.connected(socket, name !== null);
    },
    full: options.full,
  });
  return {
    address: addressOf(isAnyHost(port.host) ? workerHost : port.host, port.port),
    admit: (socket) => port.admit(socket),
    close: () => port.close(),
  };
}

async function connectToEngine(
  { credentials }: Security,
  address: string,
  owner: WorkerStatus,
): Promise<Socket | null> {
  const isPlain = credentials === null || (credentials.isOptional && !owner.host?.certificate);
  let socket: Socket | undefined;
  try {
    const options = { ...splitAddress(address), allowHalfOpen: true, lookup };
    // Skip the host name check. A cluster's certificates name a worker rather than a host, and that name is checked
    // below.
    socket = isPlain
      ? connect(options)
      : connectTls({ ...options, secureContext: credentials.context, checkServerIdentity: () => undefined });
    socket.on('error', () => {}); // the 'close' event follows
    await once(socket, isPlain ? 'connect' : 'secureConnect', { signal: AbortSignal.timeout(CONNECT_MILLIS) });
    const name = isPlain ? null : credentials.identify(socket as TLSSocket, 'dialled');
    if (name === null || (name.role === 'worker' && name.id === owner.workerId)) return socket;
  } catch {
    // The caller gets null below, and may try again.
  }
  socket?.destroy();
  return null;
}
