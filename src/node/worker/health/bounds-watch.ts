/**
 * Collects the bounds of a worker (see src/base/alarms/bounds.ts), and keeps their alarms up to date.
 *
 * The bounds of the replicated state are measured in the state machine's thread. They are not part of the report that
 * follows each batch, because copying them would slow down every write. Instead the watch asks for them once a second,
 * and less often while no entries are applied. All workers have the same state, so only the leader raises those alarms.
 * The memory and the bounds of services belong to one worker, which raises their alarms itself.
 */

import { type Bound, BoundAlarms, type BoundKind, type BoundUse } from '../../../base/alarms/bounds.ts';
import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { checkArgument } from '../../../base/options.ts';
import { PeriodicTask } from '../../../base/periodic-task.ts';
import { FULL_SHARE } from '../../../core/limits.ts';
import { BOUNDS } from '../../../net/status/service-checks.ts';
import type { RunningWorker } from '../running-worker.ts';

const POLL_MILLIS = 1000;
/** While no entries are applied, the state is measured at every tenth poll, because some bounds depend on the time. */
const IDLE_POLLS = 10;
/**
 * A measurement of the memory may include garbage. So the bound is the lowest measurement of this many polls, which
 * rises only if the state itself grows.
 */
const MEMORY_POLLS = 60;
const STATE_MEMORY: BoundKind = {
  name: 'state-memory',
  counts: 'bytes of memory for the state',
  whenFull: 'this worker refuses commands with MEMORY_FULL while it leads',
  remedy: 'remove data, or give the workers more memory and a larger --max-old-space-size',
};
const DEPLOY_MEMORY: BoundKind = {
  name: 'deploy-memory',
  counts: 'bytes of state that leave room for a deploy',
  whenFull:
    "a deploy or a rollback may be refused, because its copies of the state do not fit into this worker's memory",
  remedy: 'before the next deploy, give the workers more memory and a larger --max-old-space-size, or remove data',
};
const FAILURE = 'the state machine cannot measure its bounds';

export class BoundsWatch {
  readonly #worker: RunningWorker;
  /** Returns null if no running service has bounds. */
  readonly #measureServices: () => readonly Bound[] | null;
  readonly #stateAlarms: BoundAlarms;
  readonly #workerAlarms: BoundAlarms;
  readonly #polls: PeriodicTask;
  #ofState: readonly Bound[] = [];
  #ofWorker: readonly Bound[] = [];
  /** The applied index at the start of the last measurement of the state; null before the first. */
  #measuredIndex: number | null = null;
  /** The number of polls since an entry was applied. */
  #idlePolls = 0;
  /** True if the next poll may wait for an event. */
  #isAtRest = false;
  /** The earliest time at which a resting job measures the state again. */
  #nextAtRest = 0;
  /** The share of its memory that the state needed at each of the last polls. */
  #memoryShares: readonly number[] = [];
  /** The use of DEPLOY_MEMORY at each of the last polls. */
  #deployUses: readonly BoundUse[] = [];

  constructor(worker: RunningWorker, measureServices: () => readonly Bound[] | null) {
    this.#worker = worker;
    this.#measureServices = measureServices;
    this.#stateAlarms = new BoundAlarms(worker.alarms, 'cluster');
    this.#workerAlarms = new BoundAlarms(worker.alarms, 'server');
    this.#polls = new PeriodicTask(
      POLL_MILLIS,
      () => this.poll(),
      () => {}, // The state machine has died or is overloaded. Other alarms report that.
      { rest: { wakeups: worker.options.wakeups, isAllowed: () => this.#isAtRest } },
    );
  }

  /** The bounds as last measured. Of several bounds with one name, only the first is listed. */
  get bounds(): readonly Bound[] {
    const all = [...this.#ofState, ...this.#ofWorker];
    return all.filter(({ name }, at) => all.findIndex((other) => other.name === name) === at);
  }

  stop(): void {
    this.#polls.stop();
  }

  /** Measures what is due, and updates the alarms. */
  async poll(): Promise<void> {
    const { driver } = this.#worker;
    const ofServices = this.#measureServices();
    this.#ofWorker = [...this.#measureMemory(), ...this.#measureDeployMemory(), ...(ofServices ?? [])];
    this.#workerAlarms.update(this.#ofWorker);
    const index = driver.applied;
    this.#idlePolls = index === this.#measuredIndex ? this.#idlePolls + 1 : 0;
    // At rest, polls are rare unless reads wake this job. So the time decides then, and not the number of polls.
    const isDue = this.#isAtRest ? systemClock.now() >= this.#nextAtRest : this.#idlePolls % IDLE_POLLS === 0;
    if (isDue || this.#idlePolls === 0) {
      this.#nextAtRest = systemClock.now() + (IDLE_POLLS - 1) * POLL_MILLIS;
      await this.#measureState();
      this.#measuredIndex = index;
    }
    // The bound of the memory follows the last entry only after MEMORY_POLLS. A service's bounds may change at any time.
    this.#isAtRest = this.#idlePolls >= MEMORY_POLLS && ofServices === null;
    this.#stateAlarms.update(this.#ofState, driver.core.role === 'leader');
  }

  #measureMemory(): readonly Bound[] {
    const { memory } = this.#worker.host;
    if (memory === null) return [];
    this.#memoryShares = [...this.#memoryShares, memory.share].slice(-MEMORY_POLLS);
    const used = Math.round(Math.min(...this.#memoryShares) * memory.limitBytes);
    return [{ ...STATE_MEMORY, used, limit: Math.round(FULL_SHARE * memory.limitBytes), hasOwnAlarm: true }];
  }

  #measureDeployMemory(): readonly Bound[] {
    const { deployMemory } = this.#worker.host;
    if (deployMemory === null) return [];
    this.#deployUses = [...this.#deployUses, deployMemory].slice(-MEMORY_POLLS);
    const lowest = this.#deployUses.reduce((one, other) =>
      one.used / one.limit < other.used / other.limit ? one : other,
    );
    return [{ ...DEPLOY_MEMORY, ...lowest }];
  }

  async #measureState(): Promise<void> {
    const { host, alarms, options } = this.#worker;
    const { ofKernel, ofMachine } = await host.measureBounds(options.loggedClock.now());
    try {
      if (typeof ofMachine === 'string') throw new Error(ofMachine);
      checkArgument('the result of `measureBounds`', ofMachine, BOUNDS);
      this.#ofState = [...ofKernel, ...ofMachine];
      alarms.clear(FAILING_JOB, FAILURE);
    } catch (cause) {
      this.#ofState = ofKernel;
      alarms.raise(FAILING_JOB, FAILURE, { key: FAILURE, cause });
    }
  }
}
