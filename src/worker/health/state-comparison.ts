/**
 * While this worker leads, compares digests of the state with the other workers, and names in the log those whose state
 * differs. Two workers cannot know which of them is right, so both go on until an operator decides.
 */
import type { Logger } from '../../base/log.ts';
import { PeriodicTask, warnIn } from '../../base/periodic-task.ts';
import type { Incarnation, StateDigest } from '../../core/types.ts';
import type { PeerStatus } from '../../rpc/peer-status.ts';
import { describeDifference, findDifference } from '../../status/state-difference.ts';
import type { WorkerStatus } from '../../status/status.ts';

const POLL_MILLIS = 2000;

export interface StateComparisonOptions {
  readonly peers: PeerStatus;
  readonly workerId: string;
  readonly log: Logger;
  digests(): readonly StateDigest[];
  /** Addresses of the other workers; none while this one does not lead. */
  followers(): readonly string[];
}

export class StateComparison {
  readonly #options: StateComparisonOptions;
  /** The workers that the log has named. */
  readonly #named = new Set<Incarnation>();
  #comparedAt = 0;
  readonly #polls: PeriodicTask;

  constructor(options: StateComparisonOptions) {
    this.#options = options;
    this.#polls = new PeriodicTask(POLL_MILLIS, () => this.#poll(), warnIn(options.log));
  }

  stop(): void {
    this.#polls.stop();
  }

  async #poll(): Promise<void> {
    const { peers, followers } = this.#options;
    const newest = this.#options.digests().at(-1)?.index ?? 0;
    if (newest === this.#comparedAt) return;
    this.#comparedAt = newest;
    for (const { address, status } of await peers.workers(followers())) this.#compare(address, status);
  }

  #compare(address: string, other: WorkerStatus): void {
    const { workerId, log, digests } = this.#options;
    if (this.#named.has(other.incarnation)) return;
    const difference = findDifference([{ workerId, digests: digests() }, other]);
    if (difference === null) return;
    this.#named.add(other.incarnation);
    log.error(
      { worker: other.workerId, address, index: difference.index },
      `${describeDifference(difference)}; see docs/operating/state-divergence.md`,
    );
  }
}
