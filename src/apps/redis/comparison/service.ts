/**
 * Keeps the engines of all workers equal to the leader's, whose answers the clients have seen. The leader logs checks of its
 * state whenever any engine has changed. A worker that fails one says so in its status; the leader then takes a snapshot, and that
 * worker starts again from it. See docs/decisions/0040-redis-engine.md.
 */

import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { Index } from '../../../core/types.ts';
import type { ServiceMetric } from '../../../net/status/services.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { BuiltInContext, BuiltInService } from '../../../node/worker/built-in-service.ts';
import type { RedisHost } from '../host.ts';
import {
  ACCEPTED_DIFFERENCE,
  type ComparisonCounts,
  comparisonMetrics,
  redisIn,
  SHOWN_MILLIS,
  updateDifferenceAlarm,
} from '../status.ts';

const POLL_MILLIS = 1000;
/** A leader that differs tries so often to pass the lead on. The others may need a moment to link to it. */
const TRANSFER_ATTEMPTS = 3;
/** Snapshots for repairing take at most this part of the time, should differences come again and again. */
const REPAIR_SHARE = 1 / 10;
const NOT_COMPARED = 'the engines cannot be compared';

const differsAt = (status: WorkerStatus): Index => redisIn(status)?.contents?.difference?.index ?? 0;

export class Comparison implements BuiltInService {
  readonly #worker: BuiltInContext;
  readonly #host: RedisHost;
  readonly #counts: ComparisonCounts;
  readonly #polls: PeriodicTask;
  /** The term in which checks are being logged. */
  #comparingIn: number | null = null;
  /** Stands for the states of all engines when the last comparison began. */
  #compared = '';
  #isCounted = false;
  #transfers = 0;
  /** The entry that the last snapshot for repairing covers, and when the next may begin. */
  #repaired = { index: 0, nextAt: 0 };

  constructor(worker: BuiltInContext, host: RedisHost, counts: ComparisonCounts) {
    this.#worker = worker;
    this.#host = host;
    this.#counts = counts;
    this.#polls = periodicJob(worker.alarms, 'it cannot keep the engines equal', POLL_MILLIS, () => this.#poll());
  }

  checkAlarms(): void {
    updateDifferenceAlarm(this.#worker.alarms, this.#worker.workerId, this.#host.contents);
  }

  metrics(): readonly ServiceMetric[] {
    return comparisonMetrics(this.#counts);
  }

  stop(): void {
    this.#polls.stop();
  }

  async #poll(): Promise<void> {
    const others = (await this.#worker.followers()).map(({ status }) => status);
    const { difference } = this.#host.contents;
    const leads = this.#worker.isLeader();
    if (difference !== null && !this.#isCounted) this.#counts.differences += 1;
    this.#isCounted = difference !== null;
    if (others.length === 0) this.#worker.alarms.clear(FAILING_JOB, NOT_COMPARED);
    if (difference === null || !leads) this.#transfers = 0;
    if (difference !== null)
      await (leads
        ? this.#passLeadOn(others)
        : this.#worker.restoreFrom(difference.index, "the engine differs from the leader's"));
    else if (leads && others.length > 0) {
      this.#compare(others);
      await this.#repair(Math.max(...others.map(differsAt)));
    }
  }

  #compare(others: readonly WorkerStatus[]): void {
    const term = this.#host.leadingTerm;
    const changes = others.map((other) => `${other.incarnation}:${redisIn(other)?.contents?.changes}`);
    const states = [term, this.#host.contents.changes, ...changes.sort()].join();
    // An older worker would exit at the first check.
    const areAble = others.every((other) => redisIn(other)?.contents !== undefined);
    if (!areAble || this.#comparingIn === term || states === this.#compared) return;
    const comparing = this.#host.logChecks();
    if (comparing === null) return;
    this.#comparingIn = term;
    this.#compared = states;
    void this.#worker.alarms
      .attempt(FAILING_JOB, NOT_COMPARED, () => comparing)
      .then(
        () => {
          this.#counts.comparisons += 1;
        },
        () => {
          this.#compared = ''; // so it is tried again
        },
      )
      .finally(() => {
        if (this.#comparingIn === term) this.#comparingIn = null;
      });
  }

  async #repair(needed: Index): Promise<void> {
    const began = systemClock.now();
    if (needed <= this.#repaired.index || began < this.#repaired.nextAt || this.#host.appliedIndex < needed) return;
    try {
      this.#repaired.index = (await this.#worker.takeOwnSnapshot()).id.index;
      this.#worker.logger.warn({ index: this.#repaired.index }, 'stored a snapshot for a worker whose engine differs');
    } finally {
      this.#repaired.nextAt = began + (systemClock.now() - began) / REPAIR_SHARE;
    }
  }

  /** If no engine is known to be right, the cluster goes on with this one rather than with none. */
  async #passLeadOn(others: readonly WorkerStatus[]): Promise<void> {
    const right = others.find((other) => redisIn(other)?.contents?.difference === null);
    if (right !== undefined && (await this.#worker.transferLeadership(right.incarnation))) return;
    if (++this.#transfers < TRANSFER_ATTEMPTS || !this.#worker.isLeader()) return;
    this.#worker.alarms.raise(
      ACCEPTED_DIFFERENCE,
      "this engine differs from the last leader's, and no other can lead; its state counts now",
      { forMillis: SHOWN_MILLIS },
    );
    this.#host.acceptDifference();
  }
}
