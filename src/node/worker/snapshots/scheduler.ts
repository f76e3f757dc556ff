/**
 * Decides when the leader takes a snapshot, which lets the scribes drop their log. A snapshot is due when the log has
 * grown enough, when replaying it would be costly, when disks run short of space, or when no scribe has an undamaged copy
 * of the newest snapshot. If the log grows too fast during a snapshot, this file also slows down writes.
 *
 * If the state machine can freeze its state, the snapshot is taken from the live state (frozen-snapshot.ts). Otherwise
 * it is usually taken from a copy of the state that is "rebuilt" from the last snapshot and the log. If such a state is
 * small, the live state can be copied instead, which is cheaper under a heavy load (small-state.ts).
 *
 * The log size at which a snapshot is due is called the threshold. It is the option `snapshotLogBytes`, or the size of
 * the last snapshot if that is larger. The scheduler polls once a second unless the log is idle, but only some polls ask
 * the scribes how large their log is. Their answers also tell whether a log that stands still lacks space (`noSpace`).
 */

import { SLOWED_WRITES } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { ScriptoriumError } from '../../../base/errors.ts';
import { type PeriodicTask, REST_MILLIS } from '../../../base/periodic-task.ts';
import { isShortage } from '../../../base/shortage.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { noSpaceIn } from '../health/no-space.ts';
import type { RunningWorker } from '../running-worker.ts';
import { FOLLOWING_BYTES } from './expected-behaviour.ts';
import { SMALL_STATE_BYTES } from './small-state.ts';
import type { Snapshots } from './snapshots.ts';

const POLL_MILLIS = 1000;
/** The first poll after this time asks the scribes for the size of their log. So does each poll of an idle leader. */
const ASK_MILLIS = REST_MILLIS - POLL_MILLIS;
/** The scribes are asked sooner if this fraction of `snapshotLogBytes` was committed since they were last asked. */
const ASK_FRACTION = 1 / 8;
/** How long the scribes get to repair a damaged snapshot from each other's copies, before a new snapshot is taken. */
const REPAIR_MILLIS = 5000;
/**
 * A short log of slow commands must not make a restart repeat hours of work. So a snapshot is due once the state machine
 * has spent `millis` on applying entries. A large state gets more time, because its snapshot is work too.
 */
const MAX_REPLAY = { millis: 20_000, snapshotBytesPerMilli: 8 * 1024 };
/** The pause after a failed snapshot. It starts at `min`, and doubles with each further failure. */
const RETRY_MILLIS = { min: 1000, max: 300_000 };
/** While a snapshot is taken, the log may grow by this multiple of the threshold before writes are slowed. */
const FREE_GROWTH = 2;
/**
 * Out-of-line values count toward that growth with only this fraction of their size, because they have their own
 * backpressure.
 */
const OUT_OF_LINE_WEIGHT = 1 / 16;
const THROTTLE_MILLIS = 100;
/** Writes keep at least this fraction of their unthrottled rate, so that clients do not think the leader is dead. */
const SLOWEST = 1 / 32;

const coveredBy = ({ snapshot }: ScribeStatus): Index => snapshot?.index ?? 0;

/** Returns the index of the newest snapshot that the scribe has had, even if that snapshot is now damaged or lost. */
const knownTo = (status: ScribeStatus): Index =>
  Math.max(coveredBy(status), status.logStart.index, ...status.objects.damaged.map(({ index }) => index ?? 0));

/** What the scribes report about the newest snapshot and the log after it. */
interface Stored {
  /** The size of the state in the newest snapshot; 0 if there is no snapshot. */
  readonly snapshotBytes: number;
  readonly logBytes: number;
  /** True if fewer than a quorum of scribes have enough space. */
  readonly isShortOfSpace: boolean;
}

export class SnapshotScheduler {
  readonly #worker: RunningWorker;
  readonly #snapshots: Snapshots;
  readonly #repeated: PeriodicTask;
  /** The driver's `committedBytes` when the scribes were last asked; null if they are to be asked at the next poll. */
  #bytesWhenAsked: number | null = null;
  #askedAt = Number.NEGATIVE_INFINITY;
  /** The driver's `committedBytes` at the last poll. */
  #bytesAtLastPoll = 0;
  /** The last index of the log at the previous poll. */
  #tailBefore: Index = 0;
  /** Index of the newest known snapshot. Only scribes that have this snapshot count when the log is measured. */
  #covered: Index = 0;
  /** The time since which no scribe has had an undamaged copy of the snapshot `#covered`; null if a scribe has one. */
  #lostSince: number | null = null;
  #retry = { at: 0, millis: RETRY_MILLIS.min };
  #isRebuilding = false;
  /** The host's `applyMillis` when the last snapshot that this scheduler has taken was begun. */
  #applyMillisBefore = 0;
  /** The commit index at the last poll, if entries had then waited since the poll before. Otherwise null. */
  #stalledAt: Index | null = null;
  /** The lack of space that the scribes have reported while the log stood at `#stalledAt`. */
  #noSpace: ScriptoriumError | null = null;

  constructor(worker: RunningWorker, snapshots: Snapshots) {
    this.#worker = worker;
    this.#snapshots = snapshots;
    const failure = 'the worker cannot tell whether a snapshot is due';
    this.#repeated = periodicJob(worker.alarms, failure, POLL_MILLIS, () => this.#poll(), {
      wakeups: worker.options.wakeups,
      isAllowed: () => this.#isSettled,
    });
  }

  /** True while some worker rebuilds the state from the log for a due snapshot, which is slow under a heavy load. */
  get isRebuilding(): boolean {
    return this.#isRebuilding;
  }

  /** The refusal for new commands while this leader can commit nothing for lack of space. Any commit ends it. */
  get noSpace(): ScriptoriumError | null {
    if (this.#noSpace === null) return null;
    const { role, commit } = this.#worker.driver.core;
    return role === 'leader' && commit === this.#stalledAt ? this.#noSpace : null;
  }

  stop(): void {
    this.#repeated.stop();
  }

  /** Makes the next poll ask the scribes. Call this when their disks may be short of space. */
  askSoon(): void {
    this.#bytesWhenAsked = null;
    this.#worker.options.wakeups.wake();
  }

  /** Takes a snapshot now, whether or not one is due. A leader delegates the work to another worker if it can. */
  async takeNow(): Promise<Snapshot> {
    if (this.#worker.learners().length === 0) return await this.#snapshots.take();
    return await this.#order(await this.#pollScribes(), () => this.#snapshots.take());
  }

  /**
   * Has a snapshot taken, by a learner if that is worthwhile. A learner that freezes its state must wait about a second
   * for the leader's state hash. That takes longer than writing a small state, and full disks may prevent it.
   */
  #order({ snapshotBytes, logBytes, isShortOfSpace }: Stored, takeHere: () => Promise<Snapshot>): Promise<Snapshot> {
    const isSmall = (snapshotBytes > 0 ? snapshotBytes : logBytes) <= SMALL_STATE_BYTES;
    if (this.#worker.host.canFreeze && (isSmall || isShortOfSpace)) return takeHere();
    return this.#snapshots.order(snapshotBytes + logBytes, takeHere);
  }

  /** Whether a snapshot needs a rebuild. An engine, such as Redis, copies its own state (`host.copy`). */
  get #isRebuilt(): boolean {
    const { host } = this.#worker;
    return host.copy === null && !host.canFreeze;
  }

  /** True if no entry waits for its commit, no snapshot has failed or is lost, and the last writes have been counted. */
  get #isSettled(): boolean {
    const { core, committedBytes } = this.#worker.driver;
    const isCounted = (this.#bytesWhenAsked ?? committedBytes) === committedBytes;
    return (
      core.commit === core.tail.index && isCounted && this.#snapshots.status.failures === 0 && this.#lostSince === null
    );
  }

  async #poll(): Promise<void> {
    const { core, committedBytes, tally } = this.#worker.driver;
    const isBusy = committedBytes - this.#bytesAtLastPoll >= FOLLOWING_BYTES;
    this.#bytesAtLastPoll = committedBytes;
    const { failures, logBytes: bound } = this.#snapshots.status;
    const leads = core.role === 'leader' && core.missingEntry === null && bound !== null;
    if (!leads) this.#bytesWhenAsked = null;
    this.#noteStall();
    const mustAsk = leads ? this.#shouldAskScribes(bound) || this.#lostSince !== null : this.#stalledAt !== null;
    if (failures === 0 && !mustAsk) return;
    const stored = await this.#pollScribes();
    if (!leads) return;
    const { snapshotBytes, logBytes, isShortOfSpace } = stored;
    // The threshold is at least the size of the last snapshot, or else a new snapshot would cost more than it saves.
    const enough = Math.max(bound, snapshotBytes);
    const isLost = this.#lostSince !== null && systemClock.now() - this.#lostSince >= REPAIR_MILLIS;
    const isRebuilt = this.#isRebuilt;
    // Under a heavy load, take the first snapshot early, while the log is short. It is then cheap to find out whether
    // the state is small, and to rebuild the state if it is not.
    const isFirstDue = isBusy && this.#covered === 0 && isRebuilt && tally.replayBytes >= ASK_FRACTION * bound;
    const isWorthIt = isShortOfSpace || this.#isReplayCostly(snapshotBytes);
    const isDue =
      logBytes >= enough || isFirstDue || isLost || (isWorthIt && this.#worker.driver.applied > this.#covered);
    const mayBeSmall = this.#covered === 0 || (snapshotBytes > 0 && snapshotBytes <= SMALL_STATE_BYTES);
    if (isDue && systemClock.now() >= this.#retry.at)
      await this.#take(stored, enough, isRebuilt && isBusy && mayBeSmall);
  }

  /** A worker that replays a skipped entry crashes on it several times, before it reads the order to skip it. */
  #isReplayCostly(snapshotBytes: number): boolean {
    const { host, driver, options } = this.#worker;
    const maxMillis = Math.max(MAX_REPLAY.millis, snapshotBytes / MAX_REPLAY.snapshotBytesPerMilli);
    const hasSkipped = options.poison.skippedIn(this.#covered + 1, driver.applied) !== undefined;
    return hasSkipped || host.applyMillis - this.#applyMillisBefore >= maxMillis;
  }

  #noteStall(): void {
    const { role, missingEntry, commit, tail } = this.#worker.driver.core;
    const isServing = role === 'leader' && missingEntry === null;
    const stalledAt = isServing && commit < this.#tailBefore ? commit : null;
    if (stalledAt !== this.#stalledAt) this.#noSpace = null;
    this.#stalledAt = stalledAt;
    if (isServing) this.#tailBefore = tail.index;
  }

  /** Returns whether this poll should ask the scribes. `bound` is the value of the option `snapshotLogBytes`. */
  #shouldAskScribes(bound: number): boolean {
    const { committedBytes } = this.#worker.driver;
    const isStalled = this.#stalledAt !== null; // the disks may be full
    const hasGrown = this.#bytesWhenAsked === null || committedBytes - this.#bytesWhenAsked > ASK_FRACTION * bound;
    const now = systemClock.now();
    if (now - this.#askedAt < ASK_MILLIS && !hasGrown && !isStalled) return false;
    this.#bytesWhenAsked = committedBytes;
    this.#askedAt = now;
    return true;
  }

  /** Asks the scribes for the size of the newest snapshot and of the log after it, and whether a quorum has space. */
  async #pollScribes(): Promise<Stored> {
    const { peers, driver, members } = this.#worker;
    const all = (await peers.scribes(members.memberAddresses)).map(({ status }) => status);
    if (this.#stalledAt !== null) this.#noSpace = noSpaceIn(driver.core.configuration.configuration, all);
    const whole = Math.max(0, ...all.map(coveredBy));
    this.#covered = Math.max(this.#covered, ...all.map(knownTo));
    this.#lostSince = all.length > 0 && whole < this.#covered ? (this.#lostSince ?? systemClock.now()) : null;
    if (whole > 0) this.#snapshots.verified(whole);
    const current = all.filter((status) => coveredBy(status) === this.#covered);
    const spacious = all.filter(({ isShortOfSpace }) => !isShortOfSpace).length;
    return {
      snapshotBytes: current[0]?.snapshot?.bytes ?? 0,
      logBytes: Math.max(0, ...current.map(({ logBytesSinceSnapshot }) => logBytesSinceSnapshot)),
      isShortOfSpace: spacious < all.length && spacious < storageOf(driver.core.configuration.configuration).quorum,
    };
  }

  /**
   * Takes a due snapshot.
   *
   * @param enough the threshold: the log size at which a snapshot is due.
   * @param triesSmall whether to try copying the live state first, instead of rebuilding it.
   */
  async #take(stored: Stored, enough: number, triesSmall: boolean): Promise<void> {
    assert(!this.#isRebuilding, 'the scheduler takes one snapshot at a time');
    const { options, signal } = this.#worker;
    const { applyMillis } = this.#worker.host;
    const endThrottle = this.#throttleWrites(enough);
    try {
      const small = triesSmall ? await this.#snapshots.takeSmall() : null;
      this.#isRebuilding = small === null && this.#isRebuilt;
      const snapshot = small ?? (await this.#order(stored, () => this.#snapshots.takeApplied()));
      this.#covered = Math.max(this.#covered, snapshot.id.index);
      this.#applyMillisBefore = applyMillis;
      this.#lostSince = null;
      this.#retry = { at: 0, millis: RETRY_MILLIS.min };
      options.log.info(
        { index: snapshot.id.index, bytes: snapshot.bytes, isRebuilt: this.#isRebuilding },
        'a snapshot was stored',
      );
    } catch (error) {
      // A shortage may pass at any moment, and an attempt that meets one is cheap.
      const millis = isShortage(error) ? RETRY_MILLIS.min : this.#retry.millis;
      this.#retry = { at: systemClock.now() + millis, millis: Math.min(2 * millis, RETRY_MILLIS.max) };
      if (!signal.aborted)
        options.readiness.logFailedWork(
          'warn',
          { error: String(error) },
          'no snapshot was stored; the log keeps growing',
        );
    } finally {
      this.#isRebuilding = false;
      endThrottle();
    }
  }

  /**
   * Slows down writes if the log grows too much during a snapshot. On a busy host, the disks could otherwise fill
   * before the snapshot is done. Returns a function that ends the throttling.
   *
   * Once the log has grown by FREE_GROWTH times the threshold, writes are limited to their average rate since the
   * snapshot began. That limit halves each time the log grows by the threshold again.
   *
   * @param logBytes the threshold.
   */
  #throttleWrites(logBytes: number): () => void {
    const { driver, alarms } = this.#worker;
    const since = systemClock.now();
    const before = driver.committedBytes;
    const replayBefore = driver.tally.replayBytes;
    let freeRate: number | null = null;
    const poll = (): void => {
      const grown = driver.committedBytes - before;
      const replayed = driver.tally.replayBytes - replayBefore;
      const excess = (replayed + OUT_OF_LINE_WEIGHT * (grown - replayed)) / logBytes - FREE_GROWTH;
      if (freeRate === null && excess > 0) {
        freeRate = (1000 * grown) / (systemClock.now() - since);
        alarms.raise(SLOWED_WRITES, 'the log grows faster than a snapshot can be taken; writes are slowed down');
      }
      if (freeRate !== null) driver.throttle.limit(freeRate * Math.max(SLOWEST, 2 ** -excess), 'snapshot');
      cancel = systemClock.setTimer(THROTTLE_MILLIS, poll);
    };
    let cancel = systemClock.setTimer(THROTTLE_MILLIS, poll);
    return () => {
      cancel();
      alarms.clear(SLOWED_WRITES);
      driver.throttle.limit(Number.POSITIVE_INFINITY, 'snapshot');
    };
  }
}
