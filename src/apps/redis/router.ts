/**
 * Leads each Redis client to the server that executes commands: this worker's own, or the leader's. A client stays with that
 * server. When another one takes over, the client's connection is closed, as it would be by a Redis that fails.
 */
import type { Socket } from 'node:net';
import { systemClock } from '../../base/clock.ts';
import type { Access } from '../../net/security.ts';
import { ForwardedConnection } from './connections/forwarded-connection.ts';
import { WaitingClient } from './connections/waiting-client.ts';
import type { RedisHost } from './host.ts';
import { connectToLeader, findLeaderPort, type LeaderPort } from './leader-port.ts';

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
