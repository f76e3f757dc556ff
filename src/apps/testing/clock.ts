/** The clock that a test moves, for `testMachine` and `testCluster`. Moving it fires the timers that become due. */

import { type Clock, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { checkArgument, integer } from '../../base/options.ts';
import type { LogService } from '../../node/client/log-service.ts';
import { readFailedPage } from '../typed/client/failed-timers.ts';
import { FIRE_TIMERS, FIRED } from '../typed/timers/format.ts';
import { MAX_FIRED_PER_ENTRY } from '../typed/timers/table.ts';

/** The time that the log and the state machine see. Unless an option says otherwise, it starts at the system's time. */
export interface TestClock {
  /** The timestamp that the next command gets, in milliseconds since 1970. */
  readonly now: number;
  /**
   * Moves the time forward by whole milliseconds, and resolves when all timers that are due by then have fired. The
   * clock stops at each due time on the way, and writes a log entry there. So a timer that sets itself again can fire
   * several times.
   *
   * At the end, `advance` wakes each service whose `worker.wakeAt` time has been reached, and each consumer of a queue
   * whose records have become due. It does not wait for those services and consumers.
   * @example await cluster.clock.advance(60_000);
   * @throws COMMAND_FAILED, with the timer's error, if a timer has thrown since the previous `advance`.
   * STATE_MACHINE_FAILED if timers keep setting each other without delay; the limit is 1,000 log entries.
   * Also BAD_OPTION, CLOSED. After an error, the clock stays at the time that it has reached, and can be advanced
   * again.
   */
  advance(millis: number): Promise<void>;
}

/** Runs asynchronous operations one after another, in the order of the calls. */
export class OneAtATime {
  readonly #owner: string;
  #last: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  /** @param owner - What the error CLOSED says was closed, such as "the test cluster". */
  constructor(owner: string) {
    this.#owner = owner;
  }

  run<T>(work: () => Promise<T>): Promise<T> {
    const ended = this.#last.then(() => {
      if (this.#isClosed) throw new ScriptoriumError('CLOSED', `${this.#owner} was closed`);
      return work();
    });
    this.#last = ended.catch(() => {});
    // The `catch` above marks `ended` as handled, so its failure would go unnoticed if the test does not await it.
    // Return a new promise, which still causes an unhandled rejection in that case.
    return ended.then();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#last;
  }
}

/** The last time that a `Date` can hold. */
export const LAST_MILLIS = 8.64e15;
const FIRE = Uint8Array.of(FIRE_TIMERS);
/**
 * Stops an endless chain of timers that set each other without delay. `fireAllDue` budgets enough log entries to fire
 * the pending timers, and throws after this many extra entries.
 */
const MAX_CHAIN_ENTRIES = 1000;

/** The timers of the state machine that a clock drives. */
export interface Timers {
  readonly service: LogService;
  /** The number of timer failures that were already reported to the test. */
  failed: number;
  pending(): number;
  /** Called while timers are blocked, because named logs hold too many records in memory. */
  awaitFlush(): Promise<void>;
}

/** The clock for log timestamps and services in a test. Timeouts and elections must keep using real time. */
export class MovableClock {
  readonly #startMillis: number;
  readonly #startedAt: number | null;
  #advancedMillis = 0;
  /**
   * Functions that each wake one sleeping service early. Services sleep in real time, and check this clock when they
   * wake. So `advance` wakes the services after it has moved the clock.
   */
  readonly #sleepers = new Set<() => void>();

  /**
   * The clock for the workers. A leader computes log timestamps from both the wall time and the monotonic time
   * (base/logged-clock.ts), so the test must control both. This clock returns `nowMillis` for both.
   */
  readonly source: Clock = {
    ...systemClock,
    now: () => this.nowMillis,
    wallMillis: () => this.nowMillis,
    setTimer: (millis, callback) => {
      const cancel = (): void => {
        this.#sleepers.delete(wake);
        cancelTimer();
      };
      const wake = (): void => {
        cancel();
        callback();
      };
      const cancelTimer = systemClock.setTimer(millis, wake);
      this.#sleepers.add(wake);
      return cancel;
    },
  };

  constructor(isRunning: boolean, startMillis = systemClock.wallMillis()) {
    this.#startMillis = startMillis;
    this.#startedAt = isRunning ? systemClock.now() : null;
  }

  get nowMillis(): number {
    const elapsed = this.#startedAt === null ? 0 : Math.floor(systemClock.now() - this.#startedAt);
    return this.#startMillis + this.#advancedMillis + elapsed;
  }

  /**
   * Advances the time, and stops at each due time on the way, so that a timer that sets itself again repeats. `timers`
   * has an item for each shard whose state machine has timers.
   */
  async advance(millis: number, timers: readonly Timers[]): Promise<void> {
    checkArgument('millis', millis, integer(0, LAST_MILLIS - this.nowMillis));
    const end = this.nowMillis + millis;
    for (;;) {
      let nextMillis = Number.POSITIVE_INFINITY;
      for (const ofShard of timers) nextMillis = Math.min(nextMillis, (await fireAllDue(ofShard)) ?? nextMillis);
      if (nextMillis > end) break;
      this.#moveTo(nextMillis);
    }
    this.#moveTo(end);
    for (const wake of [...this.#sleepers]) wake();
  }

  #moveTo(millis: number): void {
    this.#advancedMillis += Math.max(0, millis - this.nowMillis);
  }
}

/** Fires all timers that are due now. Resolves with the next due time, or with null if no timer is pending. */
async function fireAllDue(timers: Timers): Promise<number | null> {
  for (let left = MAX_CHAIN_ENTRIES + timers.pending() / MAX_FIRED_PER_ENTRY; left > 0; ) {
    const { nowMillis, nextMillis, failed, mustWait } = FIRED.decode((await timers.service.propose(FIRE)).result);
    if (failed > timers.failed) {
      timers.failed = failed;
      const { lastFailure } = await readFailedPage(timers.service, Number.MAX_SAFE_INTEGER);
      const message = `a timer threw an error, so its changes were undone; fix ${lastFailure}`;
      throw new ScriptoriumError('COMMAND_FAILED', message, { outcome: 'not-executed' });
    }
    if (nextMillis === null || nextMillis > nowMillis) return nextMillis;
    if (mustWait) await timers.awaitFlush();
    else left--;
  }
  const problem = `timers have set each other without delay for ${MAX_CHAIN_ENTRIES} entries, so time cannot pass`;
  const message = `${problem}; end the chain, or give it a delay`;
  throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'executed' });
}
