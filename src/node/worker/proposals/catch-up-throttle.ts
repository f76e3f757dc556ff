/**
 * Slows writes down, as a last resort, so that a new or returning scribe can catch up. Such a scribe copies the log and
 * the blobs as fast as it can. But if the writers are just as fast, the gap never closes, and the cluster stays one
 * copy short for as long as the load lasts.
 *
 * The leader therefore compares two rates: the bytes that it commits, and the bytes that the scribe receives. If the
 * scribe is not clearly faster for several seconds, writes are limited to a fraction of the scribe's rate.
 *
 * One scribe must never be able to stop the cluster, whatever it reports. So there are four bounds:
 * - The limit ends within two polls after the scribe has stopped making progress.
 * - Writes keep at least SLOWEST of their former rate. A scribe that would need a lower limit gets no help at all.
 * - The help ends when the scribe has received several times as much as the other scribes hold.
 * - A voter that falls behind while it is connected gets no help. A quorum does not wait for its slowest member.
 */

import { SLOW_CATCH_UP } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import { scribeKey } from '../../../core/messages.ts';
import { isNonVoter, membersOf } from '../../../core/quorum.ts';
import type { Index, StorageUuid } from '../../../core/types.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import type { RunningWorker } from '../running-worker.ts';

const POLL_MILLIS = 1000;
/** Rates are averaged over this many polls. A scribe must have been behind for that long before writes are slowed. */
const RATE_POLLS = 5;
/** The gap counts as closing if the scribe receives at least this many times as much as the leader commits. */
const CLOSING_FACTOR = 1.25;
/**
 * Writes are limited to this fraction of the scribe's rate. The fraction is below one half, because the scribe may have
 * to fetch a byte twice: in the log or a snapshot, and in a data blob.
 */
const WRITERS_SHARE = 1 / 3;
/** Writes keep at least this fraction of their unthrottled rate, and at least this many bytes per second. */
const SLOWEST = { share: 1 / 32, bytesPerSecond: 256 * 1024 };
/**
 * Both of these are multiples of the bytes that another scribe holds:
 * - `inVain`: a scribe that has received this much and is still behind is not closing the gap, whatever its rate is.
 * - `help`: a scribe may receive this much while writes are slowed for it.
 */
const HELD_FACTOR = { inVain: 2, help: 4 };

/** The result of one poll of a scribe that is behind. */
export interface Sample {
  readonly millis: number;
  /** A running count of the bytes that the leader has committed. */
  readonly committedBytes: number;
  /** A running count of the bytes that the scribe says it has received. */
  readonly receivedBytes: number;
  /** The size of the log and the blobs on the fullest of the other scribes. */
  readonly heldBytes: number;
}

const rateOf = (field: 'committedBytes' | 'receivedBytes', from: Sample, to: Sample): number =>
  (1000 * (to[field] - from[field])) / (to.millis - from.millis);

/** Decides how far writes are slowed for one scribe. The class is pure: it knows only the samples that it is given. */
export class CatchUpPace {
  /** The latest samples, oldest first. */
  #samples: Sample[] = [];
  /** The bytes that the scribe has received since it was last found up to date. */
  #receivedBytes = 0;
  /** How much more the scribe may receive while writes are slowed; null until writes are slowed for the first time. */
  #helpBytes: number | null = null;
  /** The lowest limit that may be set, in bytes per second; null while writes are not slowed. */
  #floor: number | null = null;

  /**
   * Returns the limit for writes in bytes per second, which is infinite if writes need not be slowed.
   * @param sample Null if the scribe is up to date, or has not answered.
   */
  next(sample: Sample | null): number {
    const before = this.#samples.at(-1);
    if (sample === null) {
      this.#receivedBytes = 0;
      return this.#release();
    }
    const bytes = Math.max(0, sample.receivedBytes - (before ?? sample).receivedBytes);
    this.#receivedBytes += bytes;
    if (this.#floor !== null) this.#helpBytes! -= bytes;
    this.#samples = [...this.#samples.slice(-RATE_POLLS), sample];
    if (this.#samples.length <= RATE_POLLS) return Number.POSITIVE_INFINITY;

    const rate = rateOf('receivedBytes', this.#samples[0]!, sample);
    const recentRate = rateOf('receivedBytes', this.#samples.at(-3)!, sample);
    const writersRate = rateOf('committedBytes', this.#samples[0]!, sample);
    const isClosing =
      rate >= CLOSING_FACTOR * writersRate && this.#receivedBytes <= HELD_FACTOR.inVain * sample.heldBytes;
    const floor = this.#floor ?? Math.max(SLOWEST.share * writersRate, SLOWEST.bytesPerSecond);
    const canBeHelped = WRITERS_SHARE * Math.min(rate, recentRate) >= floor && (this.#helpBytes ?? 1) > 0;
    if (this.#floor === null && (isClosing || !canBeHelped)) return Number.POSITIVE_INFINITY;
    if (!canBeHelped) return this.#release();
    this.#floor = floor;
    this.#helpBytes ??= HELD_FACTOR.help * sample.heldBytes;
    return WRITERS_SHARE * rate;
  }

  /** Ends the limit. The samples are dropped, because they do not show how fast the writers are without a limit. */
  #release(): number {
    this.#samples = [];
    this.#floor = null;
    return Number.POSITIVE_INFINITY;
  }
}

/** Finds the scribes that are catching up, polls them, and sets the leader's limit. */
class CatchUpThrottle {
  readonly #worker: RunningWorker;
  /** The members that were not up to date as voters since they joined, or since their link was last down. */
  readonly #paces = new Map<StorageUuid, CatchUpPace>();
  /** The commit index at the previous poll; null if this worker did not lead then. */
  #commitBefore: Index | null = null;

  constructor(worker: RunningWorker) {
    this.#worker = worker;
  }

  get areAllUpToDate(): boolean {
    return this.#paces.size === 0;
  }

  async poll(): Promise<void> {
    let slowest = { scribeId: '', limit: Number.POSITIVE_INFINITY };
    try {
      for (const pace of await this.#limits()) if (pace.limit < slowest.limit) slowest = pace;
    } finally {
      const { scribeId, limit } = slowest;
      const message = `the log grows faster than scribe ${scribeId} can catch up; writes are slowed down`;
      this.#worker.driver.throttle.limit(limit, 'catchUp');
      this.#worker.alarms.update(SLOW_CATCH_UP, Number.isFinite(limit) ? message : null);
    }
  }

  /** Returns the limit that each scribe which is catching up needs. The scribes are asked only if there is one. */
  async #limits(): Promise<readonly { scribeId: string; limit: number }[]> {
    const { driver, peers, members } = this.#worker;
    const { commit } = driver.core;
    const catchingUp = this.#catchingUp();
    if (catchingUp.length === 0) return [];
    const statuses = (await peers.scribes(members.memberAddresses)).map(({ status }) => status);
    const now = { millis: systemClock.now(), committedBytes: driver.committedBytes };
    return catchingUp.map(({ scribeId, storageUuid }) => {
      const status = statuses.find((other) => other.storageUuid === storageUuid);
      const heldBytes = Math.max(0, ...statuses.filter((other) => other !== status).map(bytesHeldBy));
      const receivedBytes = status?.receivedBytes ?? Number.NaN;
      const isBehind = Number.isSafeInteger(receivedBytes) && status!.tail?.index < commit;
      return {
        scribeId,
        limit: this.#paces.get(storageUuid)!.next(isBehind ? { ...now, receivedBytes, heldBytes } : null),
      };
    });
  }

  /** Updates `#paces`, and returns the members in it that are connected to this leader. */
  #catchingUp() {
    const { core } = this.#worker.driver;
    const { configuration } = core.configuration;
    const members = core.role === 'leader' ? membersOf(configuration) : [];
    const commitBefore = this.#commitBefore;
    this.#commitBefore = core.role === 'leader' ? core.commit : null;
    for (const storageUuid of this.#paces.keys())
      if (!members.some((member) => member.storageUuid === storageUuid)) this.#paces.delete(storageUuid);
    return members.filter(({ storageUuid }) => {
      const isLinked = core.linked(scribeKey(storageUuid));
      const isJoining = isNonVoter(configuration, storageUuid);
      // A new leader does not know which voters have just returned, so it gives each voter the benefit of the doubt.
      if (commitBefore === null || !isLinked || isJoining)
        this.#paces.set(storageUuid, this.#paces.get(storageUuid) ?? new CatchUpPace());
      else if (core.durableOn(storageUuid) >= commitBefore) this.#paces.delete(storageUuid);
      if (!isLinked) this.#paces.get(storageUuid)?.next(null);
      return isLinked && commitBefore !== null && this.#paces.has(storageUuid);
    });
  }
}

/** Returns the size of a scribe's log and blobs; 0 if its status is malformed. */
const bytesHeldBy = ({ logBytes, objects, dataBlobs }: ScribeStatus): number =>
  Number(logBytes + objects?.bytes + dataBlobs?.bytes) || 0;

export function throttleForCatchUp(worker: RunningWorker): PeriodicTask {
  const throttle = new CatchUpThrottle(worker);
  const failure = 'the worker cannot tell whether a scribe is catching up';
  return periodicJob(worker.alarms, failure, POLL_MILLIS, () => throttle.poll(), {
    wakeups: worker.options.wakeups,
    isAllowed: () => throttle.areAllUpToDate,
  });
}
