/**
 * Connects each Redis client to the leader's Redis server, the only one that executes commands. If this worker leads,
 * the client goes to the local server. Otherwise its bytes are forwarded to the leader's Redis port. While no leader
 * can be reached, the client waits for a few seconds.
 *
 * A client stays with one server. When the leader changes, the client's connection is closed, just as if a single Redis
 * had failed.
 */

import type { Socket } from 'node:net';
import {
  type EngineNetwork,
  endGently,
  mayBeOld,
  readRequests,
  resp,
  setStallAwareTimeout,
  systemClock,
  type WorkerStatus,
} from 'scriptorium/service';
import type { RedisHost } from './host.ts';
import { redisIn } from './status.ts';

const RETRY_MILLIS = 20;
/** How long a connection may be idle before the kernel sends TCP keep-alive probes. */
export const KEEP_ALIVE_MILLIS = 60_000;

type Source = Pick<RedisHost, 'serving' | 'leads' | 'otherLeader'>;

export interface Caller {
  /**
   * True if the client has shown no certificate, and so must log in with a password. Such a client is forwarded only if
   * the leader's port asks for passwords. Otherwise the client would get in without any login, because on a forwarded
   * connection the leader sees the certificate of this worker.
   */
  readonly needsPassword: boolean;
  /** Called with all replies that the client gets. */
  readonly watch: (replies: Buffer) => void;
}

interface Waiting extends Caller {
  readonly client: WaitingClient;
  /** The leader that is being dialled for this client, or null if none is. */
  dialling: LeaderRoute | null;
}

/** The route to another worker that leads in `term`. `port` caches the lookup of that worker's Redis port. */
interface LeaderRoute {
  readonly address: string;
  readonly term: number;
  port: Promise<LeaderPort | null> | null;
}

export class Router {
  readonly #network: EngineNetwork;
  readonly #source: () => Source | null;
  readonly #waiting = new Map<Socket, Waiting>();
  /** The connections that are forwarded to the current leader. */
  readonly #forwarded = new Set<ForwardedConnection>();
  #leaderRoute: LeaderRoute | null = null;
  #isClosed = false;
  #cancelRetry: (() => void) | null = null;

  /** `source` returns the `RedisHost` that controls this worker's current Redis server, or null while there is none. */
  constructor(network: EngineNetwork, source: () => Source | null) {
    this.#network = network;
    this.#source = source;
  }

  /** Routes a new client. `first` holds the bytes that were already read from it. */
  route(socket: Socket, first: Buffer, caller: Caller): void {
    socket.once('close', () => this.#waiting.delete(socket));
    this.#route(socket, { ...caller, client: new WaitingClient(socket, first), dialling: null });
  }

  /**
   * Drops the connections to a replaced leader, and routes the waiting clients again. Must be called whenever the
   * leader may have changed.
   */
  changed(): void {
    const source = this.#source();
    const leader = source?.otherLeader ?? null;
    // Keep the forwarded connections while no leader is known, because the last leader may still be serving. If it has
    // stopped serving, it closes these connections itself.
    if (source?.leads || (leader !== null && leader.term !== this.#leaderRoute?.term)) {
      for (const connection of this.#forwarded) connection.abandon();
      this.#forwarded.clear();
      this.#leaderRoute = source?.leads || leader === null ? null : { ...leader, port: null };
    }
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const [client, wait] of waiting) this.#route(client, wait);
  }

  /**
   * Looks up the Redis port of the worker that leads. Resolves with null if no other leader is known or the lookup
   * fails.
   */
  async #leaderPort(): Promise<LeaderPort | null> {
    const leaderRoute = this.#leaderRoute;
    if (leaderRoute === null) return null;
    leaderRoute.port ??= findLeaderPort(leaderRoute.address, this.#network);
    const port = await leaderRoute.port;
    if (port === null) leaderRoute.port = null;
    return port;
  }

  /** Refuses the waiting clients and all later clients. Forwarded clients still get their outstanding replies. */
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
      if (this.#leaderRoute === null || (wait.dialling ?? this.#leaderRoute) !== this.#leaderRoute)
        wait.client.delayed();
      if (this.#leaderRoute !== null && wait.dialling !== this.#leaderRoute)
        void this.#forward(socket, wait, this.#leaderRoute);
    }
  }

  /**
   * Dials the leader and forwards the client to it. The client stays in `#waiting` during the dial, so that it can
   * still go to the next leader if this one hangs.
   */
  async #forward(socket: Socket, wait: Waiting, leaderRoute: LeaderRoute): Promise<void> {
    wait.dialling = leaderRoute;
    const port = await this.#leaderPort();
    const leader =
      port === null || (wait.needsPassword && !port.hasUsers)
        ? null
        : await this.#network.connect(port.address, port.owner);
    if (wait.dialling === leaderRoute) wait.dialling = null;
    if (leader === null) return wait.client.delayed();
    if (leaderRoute !== this.#leaderRoute || wait.client.isOverdue || !this.#waiting.delete(socket))
      return void leader.destroy();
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

/**
 * After a change of leader, a connection to the old leader is closed once it has been silent for this long. The time
 * can be short, because a healthy leader sends its last replies before it hands over leadership.
 */
const SILENCE_MILLIS = 250;

/** A proxy connection between a client and the Redis port of the worker that leads. Replies are never held back. */
class ForwardedConnection {
  readonly #client: Socket;
  readonly #leader: Socket;

  /** `early` holds requests that were already read. `watch` is called with all replies. */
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

  /**
   * Forwards no more requests. The leader then answers the requests that it has executed, cancels those that wait in a
   * blocking command such as BLPOP, and closes the connection.
   */
  finish(): void {
    this.#leader.end();
    this.#client.resume(); // discard further input: a client that is blocked in a write might never read its replies
  }

  /**
   * Like `finish`, but for a replaced leader: also closes the connection once that leader is silent for SILENCE_MILLIS.
   */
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
/** Replaces WAIT_MILLIS for a client that may have disconnected. It is long enough to reach a known, healthy leader. */
const AT_ONCE_MILLIS = 500;
/** Limit on the bytes that all waiting clients together have buffered. Above it, a client that sends more is paused. */
const MAX_BYTES = 64 * 1024 * 1024;
const NO_LEADER = resp.error('CLUSTERDOWN no leader can be reached; the command was not executed, connect again later');

let bufferedBytes = 0;

/**
 * A client whose first requests wait for a leader. Its socket is still read, because otherwise a disconnect would go
 * unnoticed.
 */
class WaitingClient {
  readonly #socket: Socket;
  readonly #since = systemClock.now();
  #requests: Buffer[] = [];
  /**
   * True if the client's requests are already late: the first attempt to route them reached no leader, or they may have
   * arrived while this process was stalled.
   */
  #isDelayed = mayBeOld();

  constructor(socket: Socket, first: Buffer) {
    this.#socket = socket;
    socket.on('data', this.#keep).once('close', () => this.take());
    this.#keep(first);
  }

  /**
   * Whether the client has waited so long that its requests must not be executed. The usual limit is WAIT_MILLIS.
   *
   * A client that may have disconnected gets less time, because its old requests could overwrite newer ones that it has
   * sent elsewhere. Such a client gets no time if `#isDelayed` is set, and AT_ONCE_MILLIS otherwise.
   *
   * A client may have disconnected in two cases:
   * - It has closed its sending side. It may be gone, or may still be reading, as `nc` does.
   * - Its socket is paused because of MAX_BYTES, so a disconnect would go unnoticed.
   */
  get isOverdue(): boolean {
    const waited = systemClock.now() - this.#since;
    const mayHaveLeft = this.#socket.readableEnded || this.#socket.isPaused();
    return waited >= WAIT_MILLIS || (mayHaveLeft && (this.#isDelayed || waited >= AT_ONCE_MILLIS));
  }

  /** Notes that no leader was available at the first attempt. */
  delayed(): void {
    this.#isDelayed = true;
  }

  /** Stops reading, and returns what was read. */
  take(): readonly Buffer[] {
    const requests = this.#requests;
    this.#requests = [];
    this.#socket.off('data', this.#keep);
    for (const { length } of requests) bufferedBytes -= length;
    return requests;
  }

  refuse(): void {
    this.take();
    if (this.#socket.writable) this.#socket.write(NO_LEADER);
    endGently(this.#socket);
  }

  readonly #keep = (bytes: Buffer): void => {
    this.#requests.push(bytes);
    bufferedBytes += bytes.length;
    if (bufferedBytes > MAX_BYTES) this.#socket.pause();
  };
}

interface LeaderPort {
  /** `host:port` for Redis clients. */
  readonly address: string;
  readonly owner: WorkerStatus;
  /** Whether the port asks for passwords. */
  readonly hasUsers: boolean;
}

/**
 * Reads the Redis port from the status of the worker at `address`. Resolves with null if that worker does not answer or
 * does not lead.
 */
async function findLeaderPort(address: string, network: EngineNetwork): Promise<LeaderPort | null> {
  const status = await network.statusOf(address);
  const redis = redisIn(status);
  if (status?.role !== 'leader' || typeof redis?.address !== 'string') return null;
  return { address: redis.address, hasUsers: redis.hasUsers === true, owner: status };
}
