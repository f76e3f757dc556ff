/**
 * Reacts when a worker's state machine reports that its memory is full. Commands may have deleted data since that
 * report, so the watch makes a measurement: it forces a garbage collection, and then reads the memory use again. If the
 * memory is still full and this worker is the leader, the watch transfers leadership to a worker with enough memory.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import { Debounce } from '../../../base/debounce.ts';
import type { Logger } from '../../../base/log.ts';
import type { PeriodicTask, Wakeups } from '../../../base/periodic-task.ts';
import type { Incarnation } from '../../../core/types.ts';
import type { Peers } from '../../../net/rpc/peers.ts';
import { isFull, memoryFull } from '../../../net/status/memory-full.ts';
import type { MachineHost } from '../../machine/host.ts';

const POLL_MILLIS = 1000;
/**
 * A measurement blocks the state machine, so it is followed by a pause of this many times its duration. After a
 * measurement of 200 ms, the pause is 2 s.
 */
const PAUSES_BETWEEN = 10;
/** Used instead of PAUSES_BETWEEN if no entry was applied since the last measurement. Memory is rarely freed then. */
const IDLE_PAUSES_BETWEEN = 100;
/** Leadership goes only to a worker whose state needs less than this fraction of that worker's memory limit. */
const HEADROOM = 1 / 2;

export interface MemoryWatchOptions {
  readonly peers: Peers;
  readonly log: Logger;
  readonly alarms: Alarms;
  readonly wakeups: Wakeups;
  readonly host: Pick<MachineHost, 'memory' | 'appliedIndex' | 'collectGarbage'>;
  /** Returns the addresses of the other workers; empty unless this worker leads. */
  learners(): readonly string[];
  transferLeadership(to: Incarnation): Promise<boolean>;
}

export class MemoryWatch {
  readonly #options: MemoryWatchOptions;
  readonly #debounce = new Debounce(false);
  /** The last measurement: the applied index at its start, the time at which it ended, and its duration. */
  #measured = { index: 0, end: 0, millis: 0 };
  readonly #polls: PeriodicTask;

  constructor(options: MemoryWatchOptions) {
    this.#options = options;
    const failure = "the worker cannot watch its state machine's memory";
    this.#polls = periodicJob(options.alarms, failure, POLL_MILLIS, () => this.#poll(), {
      wakeups: options.wakeups,
      isAllowed: () => !isFull(options.host.memory) && this.#debounce.isSettled,
    });
  }

  stop(): void {
    this.#polls.stop();
  }

  async #poll(): Promise<void> {
    const { host, log } = this.#options;
    if (isFull(host.memory)) await this.#measure();
    const { memory } = host;
    if (this.#debounce.shouldReport(isFull(memory), systemClock.now()))
      log.warn({ memory }, isFull(memory) ? memoryFull(memory).message : 'the state machine has enough memory again');
    if (isFull(memory)) await this.#letOtherLead();
  }

  async #measure(): Promise<void> {
    const { host } = this.#options;
    const { appliedIndex: index } = host;
    const start = systemClock.now();
    const last = this.#measured;
    if (start < last.end + last.millis * (index === last.index ? IDLE_PAUSES_BETWEEN : PAUSES_BETWEEN)) return;
    await host.collectGarbage();
    const end = systemClock.now();
    this.#measured = { index, end, millis: end - start };
  }

  async #letOtherLead(): Promise<void> {
    const { peers, learners, transferLeadership } = this.#options;
    const statuses = (await peers.workers(learners())).map(({ status }) => status);
    const fit = statuses.filter(
      ({ notReady, memory }) => notReady === null && memory !== null && memory.share < HEADROOM,
    );
    for (const { incarnation } of fit) if (await transferLeadership(incarnation)) return;
  }
}
