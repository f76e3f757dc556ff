/**
 * Keeps the log on the scribes short while this worker leads: has a snapshot taken when the log has grown enough, when
 * disks run out of space, or when no scribe has the newest one whole.
 */

import { SLOWED_WRITES } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { Index } from '../../../core/types.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { RunningWorker } from '../running-worker.ts';
import { FOLLOWING_BYTES } from './expected-behaviour.ts';
import { SMALL_STATE_BYTES } from './small-state.ts';
import type { Snapshots } from './snapshots.ts';

const POLL_MILLIS = 1000;
/** The scribes are asked every so many polls. */
const POLLS_BETWEEN = 10;
/** They are asked at once when this part of the allowed log has been committed since the last time. */
const PART = 1 / 8;
/** The scribes get this long to repair a snapshot from each other. */
const REPAIR_MILLIS = 5000;
/** The pause after a failure. It doubles with each further one. */
const RETRY_MILLIS = { min: 1000, max: 300_000 };
/** While a snapshot is taken, the log may grow freely by this many times the size at which one is taken. */
const FREE_GROWTH = 2;
/** Out-of-line values count little towards that: a snapshot frees only dead ones, and they cannot fill the disks. */
const OUT_OF_LINE_WEIGHT = 1 / 16;
const THROTTLE_MILLIS = 100;
/** Writes never get slower than this part of their free rate: clients must not take a slow leader for a dead one. */
const SLOWEST = 1 / 32;

const coveredBy = ({ snapshot }: ScribeStatus): Index => snapshot?.index ?? 0;

/** The newest snapshot that a scribe has or should have. */
const knownTo = (status: ScribeStatus): Index =>
  Math.max(coveredBy(status), status.logStart.index, ...status.objects.damaged.map(({ index }) => index ?? 0));

export class SnapshotScheduler {
  readonly #worker: RunningWorker;
  readonly #snapshots: Snapshots;
  readonly #repeated: PeriodicTask;
  /** Committed bytes when the scribes were last asked; null if they are to be asked at once. */
  #askedAt: number | null = null;
  #polls = 0;
  /** Committed bytes at the last poll. */
  #polledAt = 0;
  #tailBefore: Index = 0;
  /** The newest snapshot that is known. A scribe without it tells of a longer log than there needs to be. */
  #covered: Index = 0;
  /** Since when no scribe has that snapshot whole; null if one has. */
  #lostSince: number | null = null;
  #retry = { at: 0, millis: RETRY_MILLIS.min };
  #isRebuilding = false;

  constructor(worker: RunningWorker, snapshots: Snapshots) {
    this.#worker = worker;
    this.#snapshots = snapshots;
    this.#repeated = periodicJob(worker.alarms, 'it cannot tell whether a snapshot is due', POLL_MILLIS, () =>
      this.#poll(),
    );
  }

  /** True while some worker rebuilds the state for a snapshot that is due. Beside a heavy load, that takes long. */
  get isRebuilding(): boolean {
    return this.#isRebuilding;
  }

  stop(): void {
    this.#repeated.stop();
  }

  /** Call this when the disks may be short of space. */
  askSoon(): void {
    this.#askedAt = null;
  }

  /** For an operator: see `Snapshots.order`. */
  async takeNow(): Promise<Snapshot> {
    const { snapshotBytes, logBytes } = await this.#pollScribes();
    return await this.#snapshots.order(snapshotBytes + logBytes);
  }

  async #poll(): Promise<void> {
    const { core, committedBytes, tally } = this.#worker.driver;
    const isBusy = committedBytes - this.#polledAt >= FOLLOWING_BYTES;
    this.#polledAt = committedBytes;
    const { failures, logBytes: bound } = this.#snapshots.status;
    const leads = core.role === 'leader' && core.missingEntry === null && bound !== null;
    if (!leads) this.#askedAt = null;
    if (failures === 0 && !(leads && (this.#isTime(bound) || this.#lostSince !== null))) return;
    const { snapshotBytes, logBytes, isShortOfSpace } = await this.#pollScribes();
    if (!leads) return;
    // Writing a snapshot that is larger than the log would cost more than it saves.
    const enough = Math.max(bound, snapshotBytes);
    const isLost = this.#lostSince !== null && systemClock.now() - this.#lostSince >= REPAIR_MILLIS;
    const isRebuilt = this.#worker.host.copy === null;
    // Under a heavy load, the first one comes while it is still cheap to rebuild the state, and tells how large that is.
    const isFirstDue = isBusy && this.#covered === 0 && isRebuilt && tally.replayBytes >= PART * bound;
    const isDue =
      logBytes >= enough || isFirstDue || isLost || (isShortOfSpace && this.#worker.driver.applied > this.#covered);
    const isSmall = isRebuilt && snapshotBytes > 0 && snapshotBytes <= SMALL_STATE_BYTES;
    if (isDue && systemClock.now() >= this.#retry.at)
      await this.#take(snapshotBytes + logBytes, enough, isBusy && isSmall);
  }

  #isTime(bound: number): boolean {
    const { committedBytes, core } = this.#worker.driver;
    const isStalled = core.commit < this.#tailBefore; // the disks may be full
    this.#tailBefore = core.tail.index;
    const hasGrown = this.#askedAt === null || committedBytes - this.#askedAt > PART * bound;
    if (++this.#polls < POLLS_BETWEEN && !hasGrown && !isStalled) return false;
    this.#askedAt = committedBytes;
    this.#polls = 0;
    return true;
  }

  /** Asks the scribes for the size of the newest snapshot and of the log after it, and whether a quorum has space. */
  async #pollScribes(): Promise<{ snapshotBytes: number; logBytes: number; isShortOfSpace: boolean }> {
    const { peers, driver, members } = this.#worker;
    const all = (await peers.scribes(members.memberAddresses)).map(({ status }) => status);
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

  async #take(bytes: number, enough: number, triesSmall: boolean): Promise<void> {
    const { options, signal } = this.#worker;
    const endThrottle = this.#throttleWrites(enough);
    try {
      const small = triesSmall ? await this.#snapshots.takeSmall() : null;
      this.#isRebuilding = small === null && this.#worker.host.copy === null;
      const snapshot = small ?? (await this.#snapshots.order(bytes, () => this.#snapshots.takeApplied()));
      this.#covered = Math.max(this.#covered, snapshot.id.index);
      this.#lostSince = null;
      this.#retry = { at: 0, millis: RETRY_MILLIS.min };
      options.log.info(
        { index: snapshot.id.index, bytes: snapshot.bytes, isRebuilt: small === null },
        'a snapshot was stored',
      );
    } catch (error) {
      const { millis } = this.#retry;
      this.#retry = { at: systemClock.now() + millis, millis: Math.min(2 * millis, RETRY_MILLIS.max) };
      if (!signal.aborted) options.log.warn({ error: String(error) }, 'no snapshot was stored; the log keeps growing');
    } finally {
      this.#isRebuilding = false;
      endThrottle();
    }
  }

  /**
   * Slows down writes, more and more, when the log grows by more than `FREE_GROWTH * logBytes` before the snapshot is stored.
   * On a busy machine, the snapshot would otherwise take longer than the disks have room. Returns a function that ends it.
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
      if (freeRate !== null) driver.throttle.limit(freeRate * Math.max(SLOWEST, 2 ** -excess));
      cancel = systemClock.setTimer(THROTTLE_MILLIS, poll);
    };
    let cancel = systemClock.setTimer(THROTTLE_MILLIS, poll);
    return () => {
      cancel();
      alarms.clear(SLOWED_WRITES);
      driver.throttle.limit(Number.POSITIVE_INFINITY);
    };
  }
}
