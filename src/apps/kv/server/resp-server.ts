/** A TCP server for Redis clients, with TLS if the worker has certificates. */
import type { Socket } from 'node:net';
import { getHeapStatistics } from 'node:v8';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { LoggedClock } from '../../../base/logged-clock.ts';
import { addressOf } from '../../../net/address.ts';
import { descriptorBudget } from '../../../net/descriptor-budget.ts';
import { allClosed, endGently } from '../../../net/lingering-close.ts';
import { checkHost } from '../../../net/listen.ts';
import { openPort, type Port } from '../../../net/port.ts';
import { watchForStalls } from '../../../net/request-reader.ts';
import { LOOPBACK_ONLY, type Security } from '../../../net/security.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import * as resp from '../../resp/encode.ts';
import { Connection } from './connection.ts';
import { LogAccess } from './log-access.ts';
import type { ServerInfo } from './server-info.ts';
import { Session } from './session.ts';
import { Users } from './users.ts';

const MEBIBYTE = 1024 * 1024;

/** Maximum number of refused connections that stay open until the client has read the error. */
const MAX_REFUSED = 64;

export interface RespServerOptions {
  /** Address to listen on; default 127.0.0.1. */
  readonly host?: string;
  /** Default: only this machine may connect. */
  readonly security?: Security;
  /** File with the users and their passwords. Default: whoever may connect may do everything. */
  readonly users?: string | undefined;
  /** Port to listen on; 0 for any free port. */
  readonly port: number;
  /** Maximum number of clients, 1 to 100000; default 1000; fewer if the process may open only few files. */
  readonly maxConnections?: number;
  /** Memory for keys and values in MiB, 1 to 1048576; default 40 % of the heap limit. If full, new data is refused. */
  readonly maxMemory?: number | undefined;
  /** The log that receives all reads and writes. Its state machine must be the key-value store. */
  readonly service: LogService;
  describe(): WorkerStatus;
  readonly log: Logger;
  /** Estimates the current time of the leader. Reads use the estimate to detect keys that have expired. */
  readonly clock: Pick<LoggedClock, 'now' | 'aheadMillis'>;
}

export class RespServer {
  #port: Port | null = null;
  readonly #options: RespServerOptions;
  readonly #maxConnections: number;
  readonly #maxRefused: number;
  readonly #serverInfo: ServerInfo;
  readonly #connections = new Map<Socket, { readonly session: Session; readonly connection: Connection }>();
  readonly #refused = new Set<Socket>();
  #connectionsEver = 0;
  #requests = 0;

  constructor(options: RespServerOptions, wanted: number, users: Users | null) {
    const maxConnections = descriptorBudget('protocol', wanted);
    const { clock } = options;
    this.#options = options;
    this.#maxConnections = maxConnections;
    this.#maxRefused = Math.min(MAX_REFUSED, Math.ceil(maxConnections / 8));
    const port = (): number => this.port;
    this.#serverInfo = {
      get port() {
        return port();
      },
      maxConnections,
      maxMemory: options.maxMemory ?? Math.max(1, Math.floor((getHeapStatistics().heap_size_limit * 0.4) / MEBIBYTE)),
      describe: options.describe,
      aheadMillis: () => clock.aheadMillis,
      counts: () => ({
        connections: this.#connections.size,
        connectionsEver: this.#connectionsEver,
        requests: this.#requests,
      }),
      users,
      sessions: () => [...this.#connections.values()].map(({ session }) => session),
    };
  }

  async listen(host: string, port: number, security: Security): Promise<void> {
    watchForStalls();
    this.#port = await openPort({
      host,
      port,
      security,
      capacity: this.#maxConnections,
      hasLoginTimeout: this.#serverInfo.users !== null || security.credentials !== null,
      isOpen: this.#serverInfo.users !== null, // whoever has no certificate needs a password
      connected: (socket, name) => this.#accept(socket, name?.id ?? null),
      full: (socket) => this.#refuse(socket),
    });
  }

  get address(): string {
    return addressOf(this.#port?.host ?? '', this.port);
  }

  get port(): number {
    return this.#port?.port ?? 0;
  }

  /** Stop listening, finish the current replies, and close all connections: those of slow readers within 10 s. */
  async close(): Promise<void> {
    const closed = this.#port?.close();
    for (const { connection } of this.#connections.values()) connection.close();
    await allClosed([...this.#connections.keys(), ...this.#refused]);
    await closed;
    this.#serverInfo.users?.close();
  }

  #refuse(socket: Socket): void {
    this.#connectionsEver++;
    socket.on('error', () => {});
    socket.write(resp.error('ERR max number of clients reached'));
    if (this.#refused.size >= this.#maxRefused) {
      socket.destroySoon();
      return;
    }
    this.#refused.add(socket);
    socket.on('close', () => this.#refused.delete(socket));
    endGently(socket);
  }

  #accept(socket: Socket, holder: string | null): void {
    this.#connectionsEver++;
    const session = new Session(this.#connectionsEver, peerOf(socket), this.#serverInfo, holder);
    const { service, clock, describe } = this.#options;
    const connection = new Connection(socket, {
      session,
      log: new LogAccess(service, () => clock.now()),
      knowsLeader: () => {
        const { role, leader } = describe();
        return role === 'leader' || leader !== null;
      },
      onRequest: () => {
        this.#requests++;
        if (session.user !== null) this.#port?.admit(socket);
      },
    });
    if (holder !== null) this.#port?.admit(socket);
    this.#connections.set(socket, { session, connection });
    socket.on('close', () => this.#connections.delete(socket));
  }
}

/** Start the server. Rejects with PORT_IN_USE, or with BAD_OPTION for an invalid limit, or if it would let everybody in. */
export async function startRespServer(options: RespServerOptions): Promise<RespServer> {
  const { host = '127.0.0.1', port, maxConnections = 1000, log, security = LOOPBACK_ONLY } = options;
  checkHost(host, 'the Redis port', security);
  if (!(Number.isInteger(maxConnections) && maxConnections >= 1 && maxConnections <= 100_000)) {
    throw new ScriptoriumError('BAD_OPTION', `maxConnections is ${maxConnections}; 1 to 100000 is allowed`);
  }
  const users = options.users === undefined ? null : await Users.open(options.users, log);
  const server = new RespServer(options, maxConnections, users);
  await server.listen(host, port, security);
  log.debug({ address: server.address }, 'serving Redis clients');
  return server;
}

const peerOf = ({ remoteAddress = '', remotePort = 0 }: Socket): string => addressOf(remoteAddress, remotePort);
