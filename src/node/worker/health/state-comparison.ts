/**
 * While this worker leads, compares checkpoints of the state with the other workers, and names in the log those whose state
 * differs. It stops nobody, and also covers the state machines of this package, which log no checkpoints.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import type { Logger } from '../../../base/log.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { Incarnation, Index, StateDigest } from '../../../core/types.ts';
import type { Peers } from '../../../net/rpc/peers.ts';
import { describeDifference, findDifference } from '../../../net/status/state-difference.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

const POLL_MILLIS = 2000;

export interface StateComparisonOptions {
  readonly peers: Peers;
  readonly workerId: string;
  readonly log: Logger;
  readonly alarms: Alarms;
  digests(): readonly StateDigest[];
  applied(): Index;
  /** Adds a checkpoint of the present state to `digests`. */
  checkpoint(): Promise<unknown>;
  /** Addresses of the other workers; none while this one does not lead. */
  followers(): readonly string[];
}

export class StateComparison {
  readonly #options: StateComparisonOptions;
  /** The workers that the log has named. */
  readonly #named = new Set<Incarnation>();
  /** For each follower, the newest entry after which both had a checkpoint. */
  #compared = new Map<string, Index>();
  #appliedBefore = 0;
  readonly #polls: PeriodicTask;

  constructor(options: StateComparisonOptions) {
    this.#options = options;
    this.#polls = periodicJob(options.alarms, 'it cannot compare the states of the workers', POLL_MILLIS, () =>
      this.#poll(),
    );
  }

  stop(): void {
    this.#polls.stop();
  }

  async #poll(): Promise<void> {
    const { peers, followers, digests, applied, checkpoint } = this.#options;
    const newest = (): Index => digests().at(-1)?.index ?? 0;
    // Checkpoints come with later entries. When the log is quiet, every worker makes one at its end.
    const isQuiet = applied() === this.#appliedBefore;
    this.#appliedBefore = applied();
    if (isQuiet && applied() > newest()) await checkpoint();
    this.#compared = new Map(followers().map((address) => [address, this.#compared.get(address) ?? 0]));
    const due = followers().filter((address) => this.#compared.get(address) !== newest());
    for (const { address, status } of await peers.workers(due)) this.#compare(address, status);
  }

  #compare(address: string, other: WorkerStatus): void {
    const { workerId, log, digests } = this.#options;
    const shared = digests().findLast(({ index }) => other.digests.some((one) => one.index === index));
    this.#compared.set(address, shared?.index ?? 0);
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
