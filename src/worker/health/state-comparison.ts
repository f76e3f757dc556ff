/**
 * While this worker leads, compares digests of the state with the other workers, and names in the log those whose state
 * differs. Two workers cannot know which of them is right, so both go on until an operator decides.
 */
import type { Logger } from '../../base/log.ts';
import { PeriodicTask, warnIn } from '../../base/periodic-task.ts';
import type { Incarnation, StateDigest } from '../../core/types.ts';
import type { Access } from '../../net/security.ts';
import { StatusLinks } from '../../rpc/status-links.ts';
import { isScribe } from '../../rpc/status-queries.ts';
import { describeDifference, findDifference } from '../../status/state-difference.ts';
import type { WorkerStatus } from '../../status/status.ts';

const POLL_MILLIS = 2000;

export interface StateComparisonOptions {
  readonly access: Access;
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
  readonly #followers: StatusLinks;

  constructor(options: StateComparisonOptions) {
    this.#options = options;
    this.#followers = new StatusLinks(options.access);
    this.#polls = new PeriodicTask(POLL_MILLIS, () => this.#poll(), warnIn(options.log));
  }

  stop(): void {
    this.#polls.stop();
    this.#followers.keepOnly([]);
  }

  async #poll(): Promise<void> {
    const followers = this.#options.followers();
    this.#followers.keepOnly(followers);
    const newest = this.#options.digests().at(-1)?.index ?? 0;
    if (newest === this.#comparedAt) return;
    this.#comparedAt = newest;
    for (const [position, other] of (await this.#followers.ask(followers)).entries())
      if (other !== null && !isScribe(other)) this.#compare(followers[position]!, other);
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
