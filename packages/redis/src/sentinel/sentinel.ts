/**
 * Lets a worker act as a Redis Sentinel, so that Sentinel-aware clients find the leader's Redis port. Unlike a real
 * Sentinel, it never initiates a failover, and only reports the result of the cluster's election. This file tracks the
 * leader, other-sentinels.ts tracks the other workers' Sentinel ports, and connection.ts speaks the protocol. See
 * docs/internals/redis-engine.md.
 */

import { EventEmitter, once } from 'node:events';
import type { RedisHost } from '../host.ts';
import { redisIn } from '../status.ts';
import { setIdleTimer } from '../timers.ts';
import { type AskWorker, isAddress, OtherSentinels } from './other-sentinels.ts';

/**
 * How long a Sentinel waits for an election to end, when a client asks who leads. The wait must be shorter than the
 * client's timeout, which is usually 500 ms or more.
 */
const WAIT_MILLIS = 250;
const RETRY_MILLIS = 100;

export interface Leader {
  /** `host:port` for Redis clients. */
  readonly address: string;
  readonly term: number;
}

export interface SentinelOptions {
  /** The master name by which Sentinel clients ask for this cluster. */
  readonly name: string;
  /** `host:port` at which others reach this worker. */
  readonly workerAddress: string;
  /** `host:port` of this worker's Redis port. */
  redisAddress(): string;
  /** Returns the object that controls the worker's current Redis server, or null while no server is running. */
  source(): Pick<RedisHost, 'leadingTerm' | 'otherLeader' | 'hearsLeader'> | null;
  readonly ask: AskWorker;
}

/**
 * Emits `leader` when it finds the leader of a new term. Emits `sentinel` when it discovers another Sentinel, or when
 * another Sentinel becomes reachable again.
 */
export class Sentinel extends EventEmitter<{ leader: [Leader]; sentinel: [address: string] }> {
  readonly name: string;
  readonly others: OtherSentinels;
  readonly #options: SentinelOptions;
  #last: Leader | null = null;
  /** While this Sentinel is asking a leader for its Redis port, the term of that leader; otherwise null. */
  #asking: number | null = null;
  #isClosed = false;

  constructor(options: SentinelOptions) {
    super();
    this.setMaxListeners(0); // every client connection adds listeners
    this.name = options.name;
    this.#options = options;
    this.others = new OtherSentinels({
      ...options,
      leaderAddress: () => this.#elected?.address ?? null,
      found: (address) => this.emit('sentinel', address),
    });
  }

  /** The most recently found leader, which may no longer lead. Null until a leader is found. */
  get last(): Leader | null {
    return this.#last;
  }

  /**
   * Resolves with the current leader, waiting briefly if there is none. Resolves with null while this worker starts or
   * has no contact with a leader, so that the client tries another Sentinel.
   */
  async leader(): Promise<Leader | null> {
    if (this.#current === null)
      await once(this, 'leader', { signal: AbortSignal.timeout(WAIT_MILLIS) }).catch(() => {});
    return this.#current;
  }

  /** Looks up the Redis port of a newly elected leader. Must be called whenever the leader may have changed. */
  changed(): void {
    const elected = this.#elected;
    if (elected === null || elected.term === this.#last?.term || elected.term === this.#asking) return;
    if (elected.isThisWorker) this.#found({ address: this.#options.redisAddress(), term: elected.term });
    else void this.#askLeader(elected.address, elected.term);
  }

  close(): void {
    this.#isClosed = true;
  }

  /**
   * The elected worker, or null if none is known. `address` is the worker's own address, not that of its Redis port.
   */
  get #elected(): { readonly address: string; readonly term: number; readonly isThisWorker: boolean } | null {
    const source = this.#isClosed ? null : this.#options.source();
    const term = source?.leadingTerm ?? null;
    if (term !== null) return { address: this.#options.workerAddress, term, isThisWorker: true };
    return source?.otherLeader ? { ...source.otherLeader, isThisWorker: false } : null;
  }

  get #current(): Leader | null {
    const isHeard = this.#options.source()?.hearsLeader === true;
    return isHeard && this.#last?.term === this.#elected?.term ? this.#last : null;
  }

  async #askLeader(worker: string, term: number): Promise<void> {
    this.#asking = term;
    const address = redisIn(await this.#options.ask(worker))?.address;
    if (this.#asking !== term) return;
    this.#asking = null;
    if (isAddress(address) && this.#elected?.term === term) this.#found({ address, term });
    else setIdleTimer(RETRY_MILLIS, () => this.changed());
  }

  #found(leader: Leader): void {
    this.#last = leader;
    this.emit('leader', leader);
    this.others.refresh();
  }
}
