/**
 * Reacts to memory pressure in a worker's state machine. Measures again once commands were applied, since they may
 * have removed data, and lets another worker lead if that one has more room.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import { Debounce } from '../../../base/debounce.ts';
import type { Logger } from '../../../base/log.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { Incarnation } from '../../../core/types.ts';
import type { Peers } from '../../../net/rpc/peers.ts';
import { isFull, memoryFull } from '../../../net/status/memory-full.ts';
import type { MachineHost } from '../../machine/host.ts';

const POLL_MILLIS = 1000;
/** A measurement stops the state machine. After it, this many times as long must pass before the next one. */
const PAUSES_BETWEEN = 10;
/** Without commands, memory comes free only when a second copy ends or the container grows, so the pause is longer. */
const IDLE_PAUSES_BETWEEN = 100;
/** Another worker has room if its state needed less than this at its last measurement, which may be a while ago. */
const HEADROOM = 1 / 2;

export interface MemoryWatchOptions {
  readonly peers: Peers;
  readonly log: Logger;
  readonly alarms: Alarms;
  readonly host: Pick<MachineHost, 'memory' | 'appliedIndex' | 'collectGarbage'>;
  /** Addresses of the other workers; none while this one does not lead. */
  learners(): readonly string[];
  transferLeadership(to: Incarnation): Promise<boolean>;
}

export class MemoryWatch {
  readonly #options: MemoryWatchOptions;
  readonly #debounce = new Debounce(false);
  /** What was applied at the last measurement, when that ended, and how long it took. */
  #measured = { index: 0, end: 0, millis: 0 };
  readonly #polls: PeriodicTask;

  constructor(options: MemoryWatchOptions) {
    this.#options = options;
    this.#polls = periodicJob(options.alarms, 'it cannot watch its memory', POLL_MILLIS, () => this.#poll());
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
    const fit = statuses.filter((one) => one.notReady === null && one.memory !== null && one.memory.share < HEADROOM);
    for (const { incarnation } of fit) if (await transferLeadership(incarnation)) return;
  }
}
