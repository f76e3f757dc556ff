/**
 * Looks after a worker whose state machine has little memory left. Measures again once commands were applied, since they may
 * have removed data, and lets another worker lead if that one has more room.
 */
import { systemClock } from '../../base/clock.ts';
import { Debounce } from '../../base/debounce.ts';
import type { Logger } from '../../base/log.ts';
import { PeriodicTask } from '../../base/periodic-task.ts';
import type { Incarnation, Index } from '../../core/types.ts';
import type { MachineHost } from '../../machine/host.ts';
import type { PeerStatus } from '../../rpc/peer-status.ts';
import { isFull, memoryFull } from '../../status/memory-full.ts';

const POLL_MILLIS = 1000;
/** Buffers that were removed may count until the second collection. */
const MEASUREMENTS = 2;
/** A measurement stops the state machine. After it, this many times as long must pass before the next one. */
const PAUSES_BETWEEN = 10;
/** Another worker has room if its state needed less than this at its last measurement, which may be a while ago. */
const HEADROOM = 1 / 2;

export interface MemoryWatchOptions {
  readonly peers: PeerStatus;
  readonly log: Logger;
  readonly host: Pick<MachineHost, 'memory' | 'appliedIndex' | 'collectGarbage'>;
  /** Addresses of the other workers; none while this one does not lead. */
  followers(): readonly string[];
  transferLeadership(to: Incarnation): Promise<unknown>;
}

export class MemoryWatch {
  readonly #options: MemoryWatchOptions;
  readonly #debounce = new Debounce(false);
  /** What was applied at the last measurement, how often it was measured, and the time before which there is no other. */
  #measured: { readonly index: Index; readonly times: number; readonly until: number } = {
    index: 0,
    times: 0,
    until: 0,
  };
  readonly #polls: PeriodicTask;

  constructor(options: MemoryWatchOptions) {
    this.#options = options;
    // If the state machine has died, this watch ends with it.
    this.#polls = new PeriodicTask(
      POLL_MILLIS,
      () => this.#poll(),
      () => {},
    );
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
    const times = index === this.#measured.index ? this.#measured.times : 0;
    if (times === MEASUREMENTS || start < this.#measured.until) return;
    await host.collectGarbage();
    const end = systemClock.now();
    this.#measured = { index, times: times + 1, until: end + PAUSES_BETWEEN * (end - start) };
  }

  async #letOtherLead(): Promise<void> {
    const { peers, followers, transferLeadership } = this.#options;
    const statuses = (await peers.workers(followers())).map(({ status }) => status);
    const fit = statuses.find((one) => one.notReady === null && one.memory !== null && one.memory.share < HEADROOM);
    if (fit) await transferLeadership(fit.incarnation);
  }
}
