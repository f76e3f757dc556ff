/**
 * Each worker can pose as a Redis Sentinel, through which Redis clients find the primary. This file discovers the
 * Sentinel ports of the other workers, for the reply to `SENTINEL SENTINELS`. The leader's status lists all running
 * workers, and each worker's status names its own Sentinel port.
 */

import { type EngineNetwork, splitAddress, systemClock } from 'scriptorium/service';
import { redisIn } from '../status.ts';
import { setIdleTimer } from '../timers.ts';

/** Client queries trigger a refresh at most this often. */
const FRESH_MILLIS = 250;
/** The longest that `list` waits for a refresh, so that a hung worker cannot block clients. */
const WAIT_MILLIS = 200;
/**
 * How many unreachable Sentinels are remembered. Redis's own Sentinel has no limit. But a worker may get a new address
 * at each restart, so without a limit the list would grow forever.
 */
const MAX_DOWN = 8;

/** Resolves with the status of the worker at this address, or with null if the worker does not answer. */
export type AskWorker = EngineNetwork['statusOf'];

export interface OtherSentinel {
  /** `host:port` of the other worker's Sentinel port. */
  readonly address: string;
  readonly workerAddress: string;
  readonly isDown: boolean;
}

interface Options {
  readonly name: string;
  readonly workerAddress: string;
  readonly ask: AskWorker;
  /** The address of the worker that leads, which may be this one; null if none is known. */
  leaderAddress(): string | null;
  /** Called when a Sentinel is first found, or is reachable again. */
  found(address: string): void;
}

export class OtherSentinels {
  readonly #options: Options;
  /** The other Sentinels by their worker's address, ordered from the least to the most recently reached. */
  readonly #known = new Map<string, OtherSentinel>();
  readonly #asking = new Set<string>();
  #refreshed = { at: Number.NEGATIVE_INFINITY, done: Promise.resolve() };

  constructor(options: Options) {
    this.#options = options;
  }

  async list(): Promise<readonly OtherSentinel[]> {
    if (systemClock.now() - this.#refreshed.at >= FRESH_MILLIS) this.refresh();
    await this.#refreshed.done;
    return [...this.#known.values()];
  }

  refresh(): void {
    const leader = this.#options.leaderAddress();
    const done = new Promise<void>((resolve) => {
      setIdleTimer(WAIT_MILLIS, resolve);
      void this.#askAll([...this.#known.keys(), ...(leader === null ? [] : [leader])], new Set()).then(resolve);
    });
    this.#refreshed = { at: systemClock.now(), done };
  }

  /**
   * Queries the status of these workers, and then of the workers that those statuses list. `asked` prevents repeats.
   */
  async #askAll(workers: readonly string[], asked: Set<string>): Promise<void> {
    const visit = async (worker: string): Promise<void> => {
      if (asked.has(worker) || this.#asking.has(worker)) return;
      asked.add(worker);
      this.#asking.add(worker);
      const status = await this.#options.ask(worker);
      this.#asking.delete(worker);
      const sentinel = redisIn(status)?.sentinel;
      if (status === null) this.#markDown(worker);
      else if (sentinel?.name === this.#options.name && isAddress(sentinel.address))
        this.#markUp(worker, sentinel.address);
      else this.#known.delete(worker);
      const named = Array.isArray(status?.workers) ? status.workers.map((other) => other?.address) : [];
      await this.#askAll(named.filter(isAddress), asked);
    };
    await Promise.all(workers.map(visit));
  }

  #markUp(workerAddress: string, address: string): void {
    if (workerAddress === this.#options.workerAddress) return;
    const before = this.#known.get(workerAddress);
    for (const [worker, other] of this.#known)
      if (other === before || other.address === address) this.#known.delete(worker);
    this.#known.set(workerAddress, { address, workerAddress, isDown: false });
    if (before?.address !== address || before.isDown) this.#options.found(address);
  }

  #markDown(workerAddress: string): void {
    const before = this.#known.get(workerAddress);
    if (before !== undefined) this.#known.set(workerAddress, { ...before, isDown: true });
    const down = [...this.#known.values()].filter(({ isDown }) => isDown);
    for (const other of down.slice(0, -MAX_DOWN)) this.#known.delete(other.workerAddress);
  }
}

/** Returns whether `value` is a valid `host:port`. A status is JSON from another process, so it may hold anything. */
export function isAddress(value: unknown): value is string {
  try {
    return typeof value === 'string' && splitAddress(value).port > 0;
  } catch {
    return false;
  }
}
