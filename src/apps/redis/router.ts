/**
 * Leads each Redis client to the server that executes commands: this worker's own, or the leader's. A client stays with that
 * server. When another one takes over, the client's connection is closed, as it would be by a Redis that fails.
 */

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { splitAddress } from '../../net/address.ts';
import { endGently } from '../../net/lingering-close.ts';
import { lookup } from '../../net/name-lookup.ts';
import { mayBeOld, readRequests } from '../../net/request-reader.ts';
import { workerStatus } from '../../net/rpc/status-queries.ts';
import type { Access } from '../../net/security.ts';
import type { Credentials } from '../../net/tls/credentials.ts';
import * as resp from '../resp/encode.ts';
import type { RedisHost } from './host.ts';
import { redisIn } from './status.ts';

const RETRY_MILLIS = 20;
/** Silence after which the kernel asks whether the other side of a connection is still there. */
export const KEEP_ALIVE_MILLIS = 60_000;

type Source = Pick<RedisHost, 'serving' | 'leads' | 'otherLeader'>;

export interface Caller {
  /** True for a client without a certificate. It is passed on under this worker's, so the leader must ask for a password. */
  readonly needsPassword: boolean;
  /** Sees all replies that the client gets. */
  readonly watch: (replies: Buffer) => void;
}

interface Waiting extends Caller {
  readonly client: WaitingClient;
  /** The way on which the leader is being dialled for this client; null if it is not. */
  dialling: Way | null;
}

/** The way to one leader, in one term. */
interface Way {
  readonly address: string;
  readonly term: number;
  port: Promise<LeaderPort | null> | null;
}

export class Router {
  readonly #access: Access;
  readonly #source: () => Source | null;
  readonly #waiting = new Map<Socket, Waiting>();
  /** The connections along `#way`. */
  readonly #forwarded = new Set<ForwardedConnection>();
  #way: Way | null = null;
  #isClosed = false;
  #cancelRetry: (() => void) | null = null;

  /** `source` gives the worker's present server; null while it has none. */
  constructor(access: Access, source: () => Source | null) {
    this.#access = access;
    this.#source = source;
  }

  /** Takes a client that has sent its `first` bytes. */
  route(socket: Socket, first: Buffer, caller: Caller): void {
    socket.once('close', () => this.#waiting.delete(socket));
    this.#route(socket, { ...caller, client: new WaitingClient(socket, first), dialling: null });
  }

  /** Must be called when another server may execute commands. */
  changed(): void {
    const source = this.#source();
    const leader = source?.otherLeader ?? null;
    // While no leader is known, the last one may well be alive. If it is not, it closes its connections itself.
    if (source?.leads || (leader !== null && leader.term !== this.#way?.term)) {
      for (const connection of this.#forwarded) connection.abandon();
      this.#forwarded.clear();
      this.#way = source?.leads || leader === null ? null : { ...leader, port: null };
    }
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const [client, wait] of waiting) this.#route(client, wait);
  }

  /** The Redis port of another worker that leads; null if none is known. */
  async #leaderPort(): Promise<LeaderPort | null> {
    const way = this.#way;
    if (way === null) return null;
    way.port ??= findLeaderPort(way.address, this.#access);
    const port = await way.port;
    if (port === null) way.port = null;
    return port;
  }

  /** Refuses the clients that wait, and all later ones. Those that were passed on still get their replies. */
  close(): void {
    this.#isClosed = true;
    this.#cancelRetry?.();
    this.changed();
    for (const connection of this.#forwarded) connection.finish();
  }

  #route(socket: Socket, wait: Waiting): void {
    const primary = this.#source()?.serving;
    if (socket.destroyed) return;
    if (this.#isClosed || wait.client.isOverdue) wait.client.refuse();
    else if (primary?.takesClients) primary.serve(socket, wait.client.take(), wait.watch);
    else {
      this.#waiting.set(socket, wait);
      this.#retryLater();
      if (this.#way === null || (wait.dialling ?? this.#way) !== this.#way) wait.client.delayed();
      if (this.#way !== null && wait.dialling !== this.#way) void this.#forward(socket, wait, this.#way);
    }
  }

  /** The client goes on waiting meanwhile: a leader that hangs must not keep it from the next one. */
  async #forward(socket: Socket, wait: Waiting, way: Way): Promise<void> {
    wait.dialling = way;
    const port = await this.#leaderPort();
    const leader =
      port === null || (wait.needsPassword && !port.hasUsers)
        ? null
        : await connectToLeader(port, this.#access.security?.credentials ?? null);
    if (wait.dialling === way) wait.dialling = null;
    if (leader === null) return wait.client.delayed();
    if (way !== this.#way || wait.client.isOverdue || !this.#waiting.delete(socket)) return void leader.destroy();
    leader.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MILLIS);
    const connection = new ForwardedConnection(socket, wait.client.take(), leader, wait.watch);
    this.#forwarded.add(connection);
    leader.once('close', () => this.#forwarded.delete(connection));
  }

  #retryLater(): void {
    this.#cancelRetry ??= systemClock.setTimer(RETRY_MILLIS, () => {
      this.#cancelRetry = null;
      this.changed();
    });
  }
}

/** A former leader has sent its last replies before it let another one lead. If it is silent for so long, it hangs. */
const SILENCE_MILLIS = 250;

/** A proxy connection: joins a client to the Redis port of the worker that leads. Every reply that comes from there is passed on. */
class ForwardedConnection {
  readonly #client: Socket;
  readonly #leader: Socket;

  /** `early`: the requests that were read already. `watch` sees all replies. */
  constructor(client: Socket, early: readonly Buffer[], leader: Socket, watch: (replies: Buffer) => void) {
    this.#client = client;
    this.#leader = leader;
    client.once('close', () => leader.destroy());
    leader.once('close', () => endGently(client));
    leader.once('end', () => leader.destroy());
    leader.on('drain', () => client.resume());
    leader.on('data', watch).pipe(client, { end: false });
    readRequests(client, early, {
      received: (requests) => {
        if (leader.writable && !leader.write(requests)) client.pause();
      },
      ended: () => this.finish(),
    });
  }

  /** Passes no more requests. The leader answers those that it has executed, gives up the blocked ones, and closes. */
  finish(): void {
    this.#leader.end();
    this.#client.resume(); // a client may read only when it has written everything
  }

  /** Passes no more requests, and does not wait for a leader that has been replaced and hangs. */
  abandon(): void {
    const leader = this.#leader;
    const { bytesRead } = leader;
    this.finish();
    setStallAwareTimeout(systemClock, SILENCE_MILLIS, () => {
      if (leader.destroyed) return;
      if (leader.bytesRead > bytesRead || this.#client.writableNeedDrain || leader.readableLength > 0) this.abandon();
      else leader.destroy();
    });
  }
}

/** How long the first request of a client waits for a leader. */
const WAIT_MILLIS = 5000;
/** A leader that is known and well is reached in this time. */
const AT_ONCE_MILLIS = 500;
/** For all waiting clients of this process together. */
const MAX_BYTES = 64 * 1024 * 1024;
const NO_LEADER = resp.error('CLUSTERDOWN no leader can be reached; the command was not executed, connect again later');

let allBytes = 0;

/** A client whose first requests wait for a leader. It is read meanwhile, or nobody would notice that it leaves. */
class WaitingClient {
  readonly #socket: Socket;
  readonly #since = systemClock.now();
  #requests: Buffer[] = [];
  #isDelayed = mayBeOld();

  constructor(socket: Socket, first: Buffer) {
    this.#socket = socket;
    socket.on('data', this.#keep).once('close', () => this.take());
    this.#keep(first);
  }

  /**
   * Whether its requests must not be executed any more. A client that has ended its side may still read, as `nc` does, or may have
   * left. So it is served only at once. The same holds for one that is not read, since its end would not be seen.
   */
  get isOverdue(): boolean {
    const waited = systemClock.now() - this.#since;
    const mayHaveLeft = this.#socket.readableEnded || this.#socket.isPaused();
    return waited >= WAIT_MILLIS || (mayHaveLeft && (this.#isDelayed || waited >= AT_ONCE_MILLIS));
  }

  /** Notes that no leader was there at once. */
  delayed(): void {
    this.#isDelayed = true;
  }

  /** Stops reading, and returns what was read. */
  take(): readonly Buffer[] {
    const requests = this.#requests;
    this.#requests = [];
    this.#socket.off('data', this.#keep);
    for (const { length } of requests) allBytes -= length;
    return requests;
  }

  refuse(): void {
    this.take();
    if (this.#socket.writable) this.#socket.write(NO_LEADER);
    endGently(this.#socket);
  }

  readonly #keep = (bytes: Buffer): void => {
    this.#requests.push(bytes);
    allBytes += bytes.length;
    if (allBytes > MAX_BYTES) this.#socket.pause();
  };
}

const CONNECT_MILLIS = 1000;

interface LeaderPort {
  /** `host:port` for Redis clients. */
  readonly address: string;
  readonly workerId: string;
  readonly hasCertificate: boolean;
  /** Whether it asks for passwords. */
  readonly hasUsers: boolean;
}

/** Asks the worker at `address`. Resolves with null if it does not answer, or does not lead. */
async function findLeaderPort(address: string, access: Access): Promise<LeaderPort | null> {
  const status = await workerStatus(address, access);
  const redis = redisIn(status);
  if (status?.role !== 'leader' || typeof redis?.address !== 'string') return null;
  return {
    address: redis.address,
    hasUsers: redis.hasUsers === true,
    workerId: status.workerId,
    hasCertificate: Boolean(status.host?.certificate),
  };
}

/** Resolves with null if the leader cannot be reached there, or if somebody else answers. */
async function connectToLeader(leader: LeaderPort, credentials: Credentials | null): Promise<Socket | null> {
  const isPlain = credentials === null || (credentials.isOptional && !leader.hasCertificate);
  let socket: Socket | undefined;
  try {
    const options = { ...splitAddress(leader.address), allowHalfOpen: true, lookup };
    // A certificate names its holder, and not a host.
    socket = isPlain
      ? connect(options)
      : connectTls({ ...options, secureContext: credentials.context, checkServerIdentity: () => undefined });
    socket.on('error', () => {}); // the 'close' event follows
    await once(socket, isPlain ? 'connect' : 'secureConnect', { signal: AbortSignal.timeout(CONNECT_MILLIS) });
    const name = isPlain ? null : credentials.identify(socket as TLSSocket, 'dialled');
    if (name === null || (name.role === 'worker' && name.id === leader.workerId)) return socket;
  } catch {
    // the caller tries again
  }
  socket?.destroy();
  return null;
}
