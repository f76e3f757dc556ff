/**
 * Leads each Redis client to the server that executes commands: this worker's own, or the leader's. A client stays with that
 * server. When another one takes over, the client's connection is closed, as it would be by a Redis that fails.
 */
import type { Socket } from 'node:net';
import { systemClock } from '../base/clock.ts';
import { endGently } from '../net/lingering-close.ts';
import type { Access } from '../net/security.ts';
import * as resp from '../resp/encode.ts';
import type { RedisHost } from './host.ts';
import { connectToLeader, findLeaderPort, type LeaderPort } from './leader-port.ts';

/** How long the first request of a client waits for a leader. */
const WAIT_MILLIS = 5000;
const RETRY_MILLIS = 20;
/** Silence after which the kernel asks whether the other side of a connection is still there. */
export const KEEP_ALIVE_MILLIS = 60_000;
const NO_LEADER = resp.error('CLUSTERDOWN no leader can be reached; the command was not executed, connect again later');

type Source = Pick<RedisHost, 'serving' | 'leads' | 'otherLeader'>;

export interface Caller {
  /** True for a client without a certificate. It is passed on under this worker's, so the leader must ask for a password. */
  readonly needsPassword: boolean;
  /** Sees all replies that the client gets. */
  readonly watch: (replies: Buffer) => void;
}

interface Waiting extends Caller {
  readonly until: number;
  /** The way on which the leader is being dialled for this client; null if it is not. */
  dialling: Way | null;
}

/** The way to one leader, in one term. */
interface Way {
  readonly address: string;
  readonly term: number;
  port: Promise<LeaderPort | null> | null;
  readonly sockets: Set<Socket>;
}

export class Router {
  readonly #access: Access;
  readonly #source: () => Source | null;
  readonly #waiting = new Map<Socket, Waiting>();
  #way: Way | null = null;
  #cancelRetry: (() => void) | null = null;

  /** `source` gives the worker's present server; null while it has none. */
  constructor(access: Access, source: () => Source | null) {
    this.#access = access;
    this.#source = source;
  }

  /** Takes a client that has sent something, on a paused socket. */
  route(client: Socket, caller: Caller): void {
    client.once('close', () => this.#waiting.delete(client));
    this.#route(client, { ...caller, until: systemClock.now() + WAIT_MILLIS, dialling: null });
  }

  /** Must be called when another server may execute commands. */
  changed(): void {
    const source = this.#source();
    const leader = source?.otherLeader ?? null;
    // While no leader is known, the last one may well be alive. If it is not, it closes its connections itself.
    if (source?.leads || (leader !== null && leader.term !== this.#way?.term)) {
      for (const socket of this.#way?.sockets ?? []) socket.destroy();
      this.#way = source?.leads || leader === null ? null : { ...leader, port: null, sockets: new Set() };
    }
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const [client, wait] of waiting) this.#route(client, wait);
  }

  /** The Redis port of another worker that leads; null if none is known. */
  async leaderPort(): Promise<LeaderPort | null> {
    const way = this.#way;
    if (way === null) return null;
    way.port ??= findLeaderPort(way.address, this.#access);
    const port = await way.port;
    if (port === null) way.port = null;
    return port;
  }

  close(): void {
    this.#cancelRetry?.();
    for (const client of this.#waiting.keys()) client.destroy();
  }

  #route(client: Socket, wait: Waiting): void {
    const primary = this.#source()?.serving;
    if (client.destroyed) return;
    if (primary) primary.serve(client, wait.watch);
    else if (systemClock.now() >= wait.until) {
      client.write(NO_LEADER);
      endGently(client);
    } else {
      this.#waiting.set(client, wait);
      this.#retryLater();
      if (this.#way !== null && wait.dialling !== this.#way) void this.#forward(client, wait, this.#way);
    }
  }

  /** The client goes on waiting meanwhile: a leader that hangs must not keep it from the next one. */
  async #forward(client: Socket, wait: Waiting, way: Way): Promise<void> {
    wait.dialling = way;
    const port = await this.leaderPort();
    const leader =
      port === null || (wait.needsPassword && !port.hasUsers)
        ? null
        : await connectToLeader(port, this.#access.security?.credentials ?? null);
    if (wait.dialling === way) wait.dialling = null;
    if (leader === null) return;
    if (way !== this.#way || !this.#waiting.delete(client)) return void leader.destroy();
    way.sockets.add(client);
    client.once('close', () => {
      way.sockets.delete(client);
      leader.destroy();
    });
    leader.setNoDelay(true).setKeepAlive(true, KEEP_ALIVE_MILLIS);
    leader.once('close', () => endGently(client.unpipe()));
    leader.once('end', () => leader.destroy());
    leader.on('data', wait.watch);
    client.pipe(leader).pipe(client, { end: false });
  }

  #retryLater(): void {
    this.#cancelRetry ??= systemClock.setTimer(RETRY_MILLIS, () => {
      this.#cancelRetry = null;
      this.changed();
    });
  }
}
