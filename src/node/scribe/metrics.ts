/** What a scribe measures and remembers, for `/metrics`, `status` and the dashboard. */

import { Alarms } from '../../base/alarms/alarms.ts';
import { FAULTY_PEER, NOTABLE_MILLIS } from '../../base/alarms/kinds.ts';
import type { Clock } from '../../base/clock.ts';
import { Durations } from '../../base/durations.ts';
import type { Logger } from '../../base/log.ts';
import type { ScribeCore } from '../../core/scribe/core.ts';
import type { WorkerIdentity } from '../../core/types.ts';
import { History } from '../../net/status/event-history.ts';
import { freeBytes } from '../../storage/device.ts';
import { ScribeReadiness } from './readiness.ts';

const POLL_MILLIS = 5000;

export class ScribeMetrics {
  readonly history: History;
  readonly alarms: Alarms;
  /** How long the disk takes to make a group commit durable. */
  readonly syncs = new Durations();
  readonly readiness = new ScribeReadiness();
  readonly directory: string;
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  #freeBytes: number | null = null;
  #cancelPoll: () => void = () => {};
  #stopped = false;
  #isMeasuring = false;
  #measured: () => void = () => {};
  #leader: WorkerIdentity | null = null;
  #disbelieved: WorkerIdentity | null = null;

  constructor(directory: string, clock: Pick<Clock, 'now' | 'wallMillis' | 'setTimer'>, log: Logger) {
    this.directory = directory;
    this.#clock = clock;
    this.history = new History(clock);
    this.alarms = new Alarms(log, clock);
  }

  /** Space on the disk for this process; null before the first answer. A disk that hangs must not block a status. */
  get freeBytes(): number | null {
    return this.#freeBytes;
  }

  /** `measured` is called each time the free space was read, which is at least every few seconds. */
  async start(
    driver: { readonly core: Pick<ScribeCore, 'commit' | 'following'> },
    measured: () => void,
  ): Promise<void> {
    this.history.sample(
      () => driver.core.commit.index,
      this.syncs,
      () => this.readiness.sample(driver.core.following),
    );
    this.#measured = measured;
    await this.measureSpace();
  }

  /** Notes a new leader, and a worker whose term is not believed. Called after each message, so it only compares. */
  heard(core: Pick<ScribeCore, 'leader' | 'hardState' | 'disbelieved'>): void {
    const { leader, disbelieved } = core;
    if (disbelieved !== this.#disbelieved && disbelieved !== null) {
      const { workerId, address } = disbelieved;
      const what = `worker ${workerId} at ${address} names a term far ahead, and is not believed`;
      this.alarms.raise(FAULTY_PEER, what, { key: `term of ${workerId}`, forMillis: NOTABLE_MILLIS });
      this.history.note('fault', { detail: `worker ${workerId} names a term far ahead` });
    }
    this.#disbelieved = disbelieved;
    if (leader === this.#leader) return;
    this.#leader = leader;
    if (leader !== null) this.history.led(leader.workerId, core.hardState.term);
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelPoll();
    this.history.stop();
  }

  async measureSpace(): Promise<void> {
    if (this.#isMeasuring) return;
    this.#isMeasuring = true;
    this.#cancelPoll();
    this.#freeBytes = await freeBytes(this.directory);
    this.#isMeasuring = false;
    if (this.#stopped) return;
    this.#cancelPoll = this.#clock.setTimer(POLL_MILLIS, () => void this.measureSpace());
    this.#measured();
  }
}
