/**
 * The flusher keeps the named logs from outgrowing the workers' memory and the scribes' disks. It runs only on the
 * leader. It does two jobs concurrently, and each job writes one data blob at a time:
 *
 * - Flushing moves the tails (each log's newest records, which are in memory) into data blobs on the scribes.
 * - Compaction merges small extents, empties data blobs that are mostly unused, and enforces retention.
 *
 * Each job works in sweeps. A sweep is one pass over all logs, and advances in steps that each write at most one data
 * blob. In a step, the job asks the state machine for plans, which list the records to move or drop
 * (../../state/tiers/planner.ts). A `DataBlobBuilder` carries the plans out. If either job falls behind, the method
 * `admit` makes appends wait. A flush that is not behind works in slices, so that commands do not queue behind it.
 *
 * When the scribes' disks are nearly full, compaction has only their reserve to write into. An ordinary sweep could use
 * up that reserve and free nothing, because a data blob is freed only when the extents of all its logs have moved. So
 * the flusher then runs "reclaiming" sweeps, which empty a few data blobs each and merge nothing.
 *
 * The flusher also sends the catalog to the scribes. The catalog lists the data blobs that the state machine still
 * needs, so that the scribes can delete all other data blobs.
 *
 * The flusher sleeps between rounds. In each round, it reads the catalog and starts the steps that are due. It has no
 * durable state: a new leader starts from the catalog.
 */

import { pause, systemClock } from '../../../../base/clock.ts';
import { isScriptoriumError } from '../../../../base/errors.ts';
import { assert } from '../../../../core/assert.ts';
import type { Pace } from '../../../../net/rpc/data-blobs.ts';
import {
  type Compaction,
  type HeldLog,
  PLAN,
  PLAN_QUERY,
  SWEEP_START,
  type SweepPosition,
} from '../../format/plans.ts';
import { type Catalog, type DataBlobUsage, decodeCatalog, encodeCatalogQuery } from '../../format/queries.ts';
import { TIER_OPERATION } from '../../format/tiers.ts';
import type { LogHost } from '../host.ts';
import { MAX_HELD_LOGS, OldHolds } from '../old-holds.ts';
import { DataBlobBuilder, type DataBlobBuilderHost, send } from './data-blob-builder.ts';
import { extentBytesOf, type FlushThresholds, maxTailBytesOf, tickMillisOf } from './flush-thresholds.ts';
import type { ReadErrors } from './load-extents.ts';

export type FlusherHost = DataBlobBuilderHost &
  Pick<
    LogHost,
    | 'readApplied'
    | 'readHint'
    | 'isLeader'
    | 'loggedMillis'
    | 'coldTier'
    | 'logger'
    | 'resumeWrites'
    | 'isClusterStopping'
  >;

type Job = 'reading the catalog' | 'flushing' | 'compaction' | 'sending the catalog';

/** One pass over all logs. */
interface Sweep {
  readonly isFlush: boolean;
  /** Ids of the data blobs that this sweep empties. */
  victims: readonly number[];
  /** True if the sweep copies only the extents in `victims`, because the disks are nearly full. */
  isReclaiming: boolean;
  /** Where the sweep continues. Null when it has ended. */
  next: SweepPosition | null;
  /** The earliest time, by the cluster's clock, at which a record of the visited logs exceeds its maximum age. */
  dueMillis: number;
  /** The visited logs in which a reader keeps records from being dropped. */
  readonly held: HeldLog[];
  hasFailed: boolean;
  /** Total time that the state machine has spent planning this sweep. */
  planningMillis: number;
}

const NEVER = Number.POSITIVE_INFINITY;
/**
 * An extent is "owed" while it awaits compaction. Appends wait while more than this many are owed. Otherwise fast
 * writers could create extents faster than they are merged, and the list of extents would fill the workers' memory.
 */
const MAX_OWED_EXTENTS = 2 ** 20;
/**
 * Each compaction step lowers the estimate of owed extents by at least this number, even if the step merges fewer. That
 * lets waiting appends resume before the sweep ends.
 */
const STEP_EXTENTS = 2048;
/**
 * The pause after a compaction sweep, as a multiple of the sweep's `planningMillis`. Planning occupies the state
 * machine, and the pause leaves it time for commands.
 */
const PAUSE_PER_PLANNING = 10;
/**
 * The scribes' disks count as nearly full when they have room for fewer flushes than this. The limit is above the size
 * of any single write, so that reclaiming goes on until a refused write fits.
 */
const MIN_SPACE_FLUSHES = 4;
/** The shortest pause after a sweep that has freed space on nearly full disks, as a fraction of the usual pause. */
const RECLAIMING_PAUSE = 1 / 10;
/**
 * A flush is spread over this share of the time in which its records have arrived, so that it stays well ahead of them.
 */
const SPREAD_SHARE = 1 / 2;
/** The share of a spread flush's time in which the records are fetched from the state machine. */
const PLANNING_SHARE = 1 / 8;
/** The shortest time between two measurements of growing tails, as a fraction of the usual pause. */
const SOONEST_MEASUREMENT = 1 / 20;
/** Longest sleep. Retention follows the cluster's clock, which may jump while the flusher sleeps. */
const MAX_SLEEP_MILLIS = 60_000;

export class Flusher {
  readonly oldHolds = new OldHolds();
  readonly #host: FlusherHost;
  readonly #victims: Victims;
  /** The latest error of each job that is currently failing. */
  readonly #errors = new Map<Job, string>();
  readonly #flushing = newSweep(true, []);
  #compacting: Sweep = { ...newSweep(false, []), next: null };
  /** The time of `systemClock` at which the tails must be flushed, even if they are small. */
  #flushAt = NEVER;
  /** The time of `systemClock` at which the last flush began. */
  #flushedAt = Number.NEGATIVE_INFINITY;
  /** The time of `systemClock` before which the next compaction sweep must not start. */
  #compactAt = 0;
  /** Whether a command was applied that the last compaction sweep did not know of when it began. */
  #hasChanged = true;
  /** Whether a command was applied since the flusher last asked for the catalog. */
  #isCatalogStale = false;
  /** Whether any data blob was in use when the last compaction sweep began. */
  #hasDataBlobs = false;
  /** The victims of reclaiming sweeps that have met an unreadable data blob. They wait until all others are done. */
  readonly #postponed = new Set<number>();
  /** A fingerprint of the last catalog that the scribes received, so that an unchanged catalog is not sent again. */
  #sentCatalog = '';
  #timer: { readonly at: number; cancel(): void } | null = null;
  /** The compaction step that is running; null if none is. */
  #compactionStep: Promise<void> | null = null;
  /**
   * Whether the latest compaction step reads from the archive. Appends never wait for such a step, as it may be slow.
   */
  #readsArchive = false;
  /** An estimate of the number of new extents that await compaction. */
  #owedExtents = 0;
  /** An estimate of the size of all tails: the last measurement, plus the commands that were admitted since. */
  #tailBytes = 0;
  /** The last measurement of the tails, and the rate at which they were last seen to grow. */
  #growth = { at: 0, bytes: 0, bytesPerMilli: 0 };
  /** Appends wait when `#tailBytes` reaches this. Infinite until this worker leads and has measured the tails. */
  #maxTailBytes = Number.POSITIVE_INFINITY;
  /** Whether `#round` is running. */
  #isRunning = false;
  #isStopped = false;
  /** The value of `#leads` at the last call of `roleChanged`. */
  #wasLeading = false;

  constructor(host: FlusherHost) {
    this.#host = host;
    this.#victims = new Victims(host.flushing);
    this.roleChanged();
  }

  /** The errors of the jobs that are currently failing; null if none is, or while the cluster is being stopped. */
  get error(): string | null {
    if (this.#errors.size === 0 || this.#host.isClusterStopping()) return null;
    return Array.from(this.#errors, ([job, why]) => `${job}: ${why}`).join('; ');
  }

  get #leads(): boolean {
    return !this.#isStopped && this.#host.isLeader();
  }

  /** Applies backpressure. Returns null if a command of `bytes` may be proposed now, and otherwise why it must wait. */
  admit(bytes: number): string | null {
    // Full disks may refuse every command, so that none is applied. An attempt must then be enough to start a sweep.
    if (!this.#hasChanged) this.applied();
    if (this.#tailBytes >= this.#maxTailBytes) {
      const why = this.error ?? 'they arrive faster than the scribes can store them';
      return `records of named logs wait to be flushed to a data blob (${why})`;
    }
    if (this.#compactionStep !== null && this.#owedExtents > MAX_OWED_EXTENTS && !this.#readsArchive)
      return 'records of named logs wait to be compacted (they arrive faster than the scribes can merge them)';
    this.#tailBytes += bytes;
    return null;
  }

  /**
   * Adds to `#owedExtents` the small extents that an out-of-line value will create. A command that is refused and
   * retried is counted again on every attempt. To limit that overcount, this method never raises the estimate far above
   * MAX_OWED_EXTENTS.
   */
  expectSmall(extents: number): void {
    const owed = Math.min(this.#owedExtents + extents, MAX_OWED_EXTENTS + 4 * STEP_EXTENTS);
    this.#owedExtents = Math.max(this.#owedExtents, owed);
  }

  /** Stores a new measurement of the tails, and lets the worker retry the commands that `admit` has held back. */
  #measured(tailBytes: number, maxTailBytes: number): void {
    const at = systemClock.now();
    const { at: before, bytes, bytesPerMilli } = this.#growth;
    const hasGrown = tailBytes >= bytes && at > before;
    this.#growth = {
      at,
      bytes: tailBytes,
      bytesPerMilli: hasGrown ? (tailBytes - bytes) / (at - before) : bytesPerMilli,
    };
    this.#tailBytes = tailBytes;
    this.#maxTailBytes = maxTailBytes;
    this.#host.resumeWrites();
  }

  /** Called when commands were applied. */
  applied(): void {
    this.#hasChanged = true;
    this.#isCatalogStale = true;
    if (!this.#wasLeading || this.#isRunning) return;
    this.#wakeIn(this.#isFlushUrgent ? 0 : this.#millisToMeasure());
  }

  /** The size of commands does not tell how many events they emit. So the tails are measured when they should be full. */
  #millisToMeasure(): number {
    const { flushing } = this.#host;
    const { at, bytes, bytesPerMilli } = this.#growth;
    const tick = tickMillisOf(flushing);
    if (bytesPerMilli === 0 || this.#mustPause) return tick;
    const fullIn = at + (flushing.flushBytes - bytes) / bytesPerMilli - systemClock.now();
    return Math.min(tick, Math.max(fullIn, SOONEST_MEASUREMENT * tick));
  }

  /** Starts or stops the flusher if this worker has gained or lost leadership. */
  roleChanged(): void {
    if (this.#leads === this.#wasLeading) return;
    this.#wasLeading = !this.#wasLeading;
    this.#timer?.cancel();
    this.#timer = null;
    this.#errors.clear();
    this.#sentCatalog = '';
    this.#hasChanged = true;
    if (this.#wasLeading) this.#wakeIn(0);
    else this.#measured(0, Number.POSITIVE_INFINITY);
  }

  stop(): void {
    this.#isStopped = true;
    this.roleChanged();
  }

  get #isFlushUrgent(): boolean {
    return this.#tailBytes >= this.#host.flushing.flushBytes && !this.#mustPause;
  }

  get #mustPause(): boolean {
    return this.#errors.has('flushing') || this.#errors.has('reading the catalog');
  }

  /** Schedules a round in `millis`, unless one is running or is scheduled earlier. */
  #wakeIn(millis: number): void {
    if (millis === NEVER || this.#isRunning || !this.#leads) return;
    const wait = Math.max(0, Math.min(millis, MAX_SLEEP_MILLIS));
    const at = systemClock.now() + wait;
    if (this.#timer !== null && this.#timer.at <= at) return;
    this.#timer?.cancel();
    this.#timer = { at, cancel: systemClock.setTimer(wait, () => void this.#run()) };
  }

  async #run(): Promise<void> {
    assert(!this.#isRunning, 'the flusher runs one round at a time');
    this.#timer = null;
    this.#isRunning = true;
    if (await this.#attempt('reading the catalog', () => this.#round())) this.#errors.delete('reading the catalog');
    this.#isRunning = false;
    this.#wakeIn(this.#millisToWork());
  }

  #millisToWork(): number {
    const tick = tickMillisOf(this.#host.flushing);
    if (this.#isFlushUrgent) return 0;
    if (this.#errors.size > 0 || this.#compactionStep !== null || this.#compacting.next !== null) return tick;
    const now = systemClock.now();
    const compactIn = this.#hasChanged ? 0 : this.#compacting.dueMillis - this.#host.loggedMillis();
    return Math.min(this.#flushAt - now, Math.max(compactIn, this.#compactAt - now));
  }

  /**
   * Reads the catalog, flushes one data blob if that is due, and starts compaction in the background if that is due.
   */
  async #round(): Promise<void> {
    const wasCompacting = this.#compactionStep !== null;
    let catalog = await this.#catalog();
    if (!this.#leads) return;
    // A data blob is first opened, then written, then committed. `catalog.writing` lists those that are not committed
    // yet. No flush is writing one now, because flushes run only later in a round. If no compaction step was running
    // either, these data blobs were left by failed attempts of this or an earlier leader. Commit them as empty, so that
    // the scribes can delete the parts that they have received.
    if (!wasCompacting)
      for (const dataBlob of catalog.writing)
        await send(this.#host, { kind: TIER_OPERATION.commitDataBlob, dataBlob, moves: [] });
    if (catalog.tailBytes >= this.#host.flushing.flushBytes || systemClock.now() >= this.#flushAt) {
      await this.#flush();
      catalog = await this.#catalog();
    }
    if (this.#compactionStep !== null) return;
    this.#beginCompactionIfDue(catalog);
    this.#continueCompaction();
  }

  /** Runs the steps of the current compaction sweep in the background, until the sweep ends or a step fails. */
  #continueCompaction(): void {
    assert(this.#compactionStep === null, 'the flusher runs one compaction step at a time');
    if (this.#compacting.next === null || !this.#leads) return;
    this.#compactionStep = this.#compact().then((isDone) => {
      this.#compactionStep = null;
      if (this.#compacting.next === null) this.#owedExtents = 0;
      this.#host.resumeWrites();
      if (isDone) this.#continueCompaction();
      this.#wakeIn(isDone && !this.#mustPause ? 0 : tickMillisOf(this.#host.flushing));
    });
  }

  /** Flushes at most one data blob. When the flush sweep has visited all logs, it starts over. */
  async #flush(): Promise<void> {
    assert(this.#isRunning, 'tails are flushed only within a round, so flushes never overlap');
    const sweep = this.#flushing;
    const isDone = await this.#attempt('flushing', () => this.#step(sweep, this.#newPace()));
    if (isDone) this.#errors.delete('flushing');
    // Always continue at the start of the current log's tail, because a tail must be flushed in order. Records that the
    // step has passed are still in the tail if the state machine has rejected the step's data blob.
    sweep.next = sweep.next === null ? null : { log: sweep.next.log, index: 0 };
    if (sweep.next !== null) return;
    sweep.next = SWEEP_START;
    if (isDone) this.#flushAt = NEVER;
  }

  /** Returns the pace of a flush that begins now, or undefined if the tails are too large to take any time. */
  #newPace(): Pace | undefined {
    const { flushing } = this.#host;
    const start = systemClock.now();
    const millis = Math.min(SPREAD_SHARE * (start - this.#flushedAt), tickMillisOf(flushing));
    const size = Math.min(1, this.#tailBytes / flushing.flushBytes);
    this.#flushedAt = start;
    const isBehind = (): boolean => this.#tailBytes > this.#maxTailBytes - flushing.flushBytes / 4;
    if (isBehind()) return undefined;
    return (share) => {
      const wait = start + share * size * millis - systemClock.now();
      return wait >= 1 && this.#leads && !isBehind() ? pause(wait) : undefined;
    };
  }

  #beginCompactionIfDue(catalog: Catalog): void {
    assert(this.#compactionStep === null, 'a compaction sweep is not replaced while one of its steps runs');
    const { next, dueMillis, hasFailed } = this.#compacting;
    if (next !== null || systemClock.now() < this.#compactAt) return;
    if (!this.#hasChanged && !hasFailed && this.#host.loggedMillis() < dueMillis) return;
    // Sending the catalog takes time. The space that a command has freed meanwhile needs another sweep.
    this.#hasChanged = this.#isCatalogStale;
    this.#hasDataBlobs = catalog.dataBlobs.length > 0;
    this.#compacting = newSweep(false, this.#victims.choose(closedIn(catalog), this.#host.coldTier()?.through ?? 0));
  }

  /**
   * Runs one compaction step, and resolves with whether it succeeded. After a failure, the sweep still moves on, so
   * that one unreadable data blob does not block the other logs.
   */
  async #compact(): Promise<boolean> {
    const sweep = this.#compacting;
    const isDone = await this.#attempt('compaction', async () => {
      await this.#fitToSpace(sweep);
      await this.#step(sweep).catch((error: unknown) => {
        const isUnreadable = isScriptoriumError(error) && ['CORRUPT', 'RANGE_GONE'].includes(error.code);
        if (isUnreadable && sweep.isReclaiming) for (const id of sweep.victims) this.#postponed.add(id);
        throw error;
      });
    });
    sweep.hasFailed ||= !isDone;
    if (sweep.next !== null) return isDone;
    this.oldHolds.swept(sweep.held, this.#host.loggedMillis());
    if (!sweep.hasFailed) this.#errors.delete('compaction');
    const pauseMillis = Math.min(PAUSE_PER_PLANNING * sweep.planningMillis, this.#host.flushing.flushMillis);
    const hasReclaimed = sweep.isReclaiming && sweep.victims.length > 0 && !sweep.hasFailed;
    const minPauseMillis = tickMillisOf(this.#host.flushing) * (hasReclaimed ? RECLAIMING_PAUSE : 1);
    this.#compactAt = systemClock.now() + Math.max(minPauseMillis, pauseMillis);
    return isDone;
  }

  /**
   * Restarts `sweep` as a reclaiming sweep if the disks are nearly full. If there is nothing to reclaim, the sweep goes
   * on as it is while its next step fits. After that it only trims, because merges must not use up the reserve.
   */
  async #fitToSpace(sweep: Sweep): Promise<void> {
    if (sweep.isReclaiming || !this.#hasDataBlobs) return;
    const { flushBytes } = this.#host.flushing;
    const spaceBytes = await this.#host.dataBlobs.spaceBytes();
    if (spaceBytes >= MIN_SPACE_FLUSHES * flushBytes) return;
    const coldThrough = this.#host.coldTier()?.through ?? 0;
    const warm = closedIn(await this.#catalog()).filter(({ id }) => id > coldThrough);
    const victims = mostWasteful(warm, this.#postponed);
    if (victims.length === 0) this.#postponed.clear();
    if (victims.length === 0 && spaceBytes >= flushBytes) return;
    sweep.victims = victims;
    sweep.isReclaiming = true;
    sweep.next = SWEEP_START;
  }

  /**
   * Advances a sweep by at most one data blob: collects plans from the state machine until the data blob is full or the
   * sweep ends, and then carries them out.
   */
  async #step(sweep: Sweep, pace?: Pace): Promise<void> {
    assert(sweep.next !== null, 'a sweep that has ended takes no further step');
    const builder = new DataBlobBuilder(this.#host);
    const { isFlush, isReclaiming, victims } = sweep;
    // The planner merges only extents that are smaller than half of `extentBytes`, so with 1 it merges none.
    const extentBytes = isReclaiming ? 1 : extentBytesOf(this.#host.flushing);
    const leavesVictim = ({ extents }: Compaction): boolean => victims.includes(extents[0]!.dataBlob);
    while (sweep.next !== null && builder.freeBytes > 0) {
      await pace?.(PLANNING_SHARE * (1 - builder.freeBytes / this.#host.flushing.flushBytes));
      const query = { isFlush, victims, extentBytes, from: sweep.next, enoughBytes: builder.freeBytes };
      const start = systemClock.now();
      const nowMillis = this.#host.loggedMillis();
      const plan = PLAN.decode(await this.#host.readHint(PLAN_QUERY.encode({ ...query, nowMillis })));
      sweep.planningMillis += systemClock.now() - start;
      builder.add(isReclaiming ? { ...plan, compactions: plan.compactions.filter(leavesVictim) } : plan);
      sweep.next = plan.next;
      sweep.held.push(...plan.held.slice(0, MAX_HELD_LOGS - sweep.held.length));
      if (plan.dueMillis < Number.MAX_SAFE_INTEGER) sweep.dueMillis = Math.min(sweep.dueMillis, plan.dueMillis);
    }
    const readsArchive = builder.readsThrough(this.#host.coldTier()?.through ?? 0);
    if (!isFlush) this.#readsArchive = readsArchive;
    if (readsArchive) this.#host.resumeWrites();
    if (!isFlush) this.#owedExtents = Math.max(0, this.#owedExtents - Math.max(STEP_EXTENTS, builder.extents));
    const paceOfWrite = pace && ((share: number) => pace(PLANNING_SHARE + share * (1 - PLANNING_SHARE)));
    if (this.#leads) await this.#throwIfNeeded(await builder.carryOut(paceOfWrite));
    if (isFlush) this.#owedExtents += builder.extents;
  }

  /**
   * Throws the error of an unreadable data blob that the state still needs. Any other error is harmless: a client has
   * trimmed or deleted the records since the work was planned, and the scribes have rightly deleted their data blob.
   */
  async #throwIfNeeded(errors: ReadErrors): Promise<void> {
    if (errors.size === 0) return;
    const { live } = decodeCatalog(await this.#host.readApplied(encodeCatalogQuery()));
    for (const [id, error] of errors) if (live.includes(id)) throw error;
  }

  /**
   * Reads the catalog, updates the measurement of the tails, and sends the catalog to the scribes if it has changed.
   */
  async #catalog(): Promise<Catalog> {
    const { flushing, dataBlobs } = this.#host;
    this.#isCatalogStale = false;
    const catalog = decodeCatalog(await this.#host.readApplied(encodeCatalogQuery()));
    if (!this.#leads) return catalog;
    const { index, through, live, open, tailBytes } = catalog;
    this.#measured(tailBytes, maxTailBytesOf(flushing));
    this.#flushAt = tailBytes === 0 ? NEVER : Math.min(this.#flushAt, systemClock.now() + flushing.flushMillis);
    if (tailBytes === 0) this.#errors.delete('flushing');
    // The fingerprint changes whenever the scribes need a new catalog. For the live data blobs that are not open, a
    // count is enough: none can be added unless `through` or `open` changes too.
    const fingerprint = `${through} ${live.filter((id) => !open.includes(id)).length} ${open}`;
    if (through === 0 || fingerprint === this.#sentCatalog) return catalog;
    if (await this.#attempt('sending the catalog', () => dataBlobs.retain({ index, through, live, open }))) {
      this.#errors.delete('sending the catalog');
      this.#sentCatalog = fingerprint;
    }
    return catalog;
  }

  /** Runs `work`, and resolves with whether it succeeded. Records a failure as the error of `job`. */
  async #attempt(job: Job, work: () => Promise<unknown>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (error) {
      if (!this.#leads) return false;
      // A stopping worker refuses calls while it is still the leader, and stopped scribes store nothing. That is
      // expected, so it is not logged.
      const isStopping = (isScriptoriumError(error) && error.code === 'CLOSED') || this.#host.isClusterStopping();
      const why = error instanceof Error ? error.message : String(error);
      if (!this.#errors.has(job) && !isStopping)
        this.#host.logger.warn({ job, why }, 'a background job for the named logs failed, and will be retried');
      this.#errors.set(job, why);
      return false;
    }
  }
}

function newSweep(isFlush: boolean, victims: readonly number[]): Sweep {
  return {
    isFlush,
    victims,
    isReclaiming: false,
    next: SWEEP_START,
    dueMillis: NEVER,
    held: [],
    hasFailed: false,
    planningMillis: 0,
  };
}

/** Returns the data blobs of the catalog, except the one that still receives out-of-line values. */
const closedIn = ({ dataBlobs, outOfLineDataBlob }: Catalog): DataBlobUsage[] =>
  dataBlobs.filter(({ id }) => id !== outOfLineDataBlob);

/**
 * A data blob is worth compacting when its size exceeds this multiple of the bytes in it that are still needed.
 */
const MAX_SPACE_FACTOR = 1.5;
/**
 * Replaces MAX_SPACE_FACTOR for cold data blobs. It is higher, because space in the archive is cheap, and compaction
 * would move the remaining records back onto the scribes' disks.
 */
const MAX_COLD_SPACE_FACTOR = 8;
/**
 * The disk space of a data blob with out-of-line values, as a multiple of its size. Such values stay in journal
 * segments, which take more space than the values alone.
 */
const SEGMENT_FACTOR = 1.2;
const MIN_SMALL_DATA_BLOBS = 16;
const MAX_VICTIMS = 4096;
/** On nearly full disks, a data blob is worth compacting once this fraction of it is no longer needed. */
const MIN_WASTE = 1 / 32;

/**
 * The compaction policy. Chooses victims, the data blobs that compaction should empty: data blobs with much unused
 * space, and small data blobs when there are many of them.
 */
export class Victims {
  readonly #smallBytes: number;
  /**
   * The lowest count of small data blobs since they were last chosen as victims. They are chosen again only when their
   * count has doubled from this value. Otherwise a compaction that cannot reduce the count would repeat forever.
   */
  #smallDataBlobs = 0;

  constructor(flushing: FlushThresholds) {
    this.#smallBytes = extentBytesOf(flushing);
  }

  /** Returns the ids of the victims. `dataBlobs` is sorted by id, and those up to `coldThrough` are cold. */
  choose(dataBlobs: readonly DataBlobUsage[], coldThrough: number): number[] {
    const cold = dataBlobs.filter(({ id }) => id <= coldThrough);
    const warm = dataBlobs.slice(cold.length);
    const small = warm.filter(({ bytes }) => bytes < this.#smallBytes);
    const takesSmall = small.length >= Math.max(MIN_SMALL_DATA_BLOBS, 2 * this.#smallDataBlobs);
    this.#smallDataBlobs = takesSmall ? small.length : Math.min(small.length, this.#smallDataBlobs);
    const chosen = new Set([
      ...wasteful(warm, MAX_SPACE_FACTOR),
      ...(takesSmall ? small : []),
      ...wasteful(cold, MAX_COLD_SPACE_FACTOR),
    ]);
    return Array.from(chosen, ({ id }) => id).slice(0, MAX_VICTIMS);
  }
}

/**
 * Chooses the victims of a reclaiming sweep, the most wasteful first. Their needed bytes together are at most the size
 * of the largest data blob, for which every scribe's reserve has room (src/node/scribe/retention/log-start.ts).
 *
 * Data blobs with similar waste are taken in the order of their ids. Neighbouring data blobs of out-of-line values
 * share journal segments, and a segment is freed without further copying only when all its data blobs are gone.
 */
function mostWasteful(dataBlobs: readonly DataBlobUsage[], except: ReadonlySet<number>): number[] {
  const quartersUsed = ({ bytes, usedBytes }: DataBlobUsage): number => Math.round((4 * usedBytes) / bytes);
  const candidates = dataBlobs
    .filter(({ id, bytes, usedBytes }) => usedBytes <= (1 - MIN_WASTE) * bytes && !except.has(id))
    .sort((one, other) => quartersUsed(one) - quartersUsed(other) || one.id - other.id);
  let leftBytes = dataBlobs.reduce((largest, { bytes }) => Math.max(largest, bytes), 0);
  const victims: number[] = [];
  for (const { id, usedBytes } of candidates.slice(0, MAX_VICTIMS)) {
    leftBytes -= usedBytes;
    if (leftBytes < 0) break;
    victims.push(id);
  }
  return victims;
}

/**
 * Returns the wasteful data blobs: those whose size exceeds `factor` times the bytes in them that are still needed.
 * But if the total size of `dataBlobs` is within `factor` times their total needed bytes, returns none.
 */
function wasteful(dataBlobs: readonly DataBlobUsage[], factor: number): readonly DataBlobUsage[] {
  const excessOf = ({ bytes, usedBytes, hasOutOfLineValues }: DataBlobUsage): number =>
    bytes * (hasOutOfLineValues ? SEGMENT_FACTOR : 1) - factor * Math.min(bytes, usedBytes);
  return dataBlobs.reduce((sum, dataBlob) => sum + excessOf(dataBlob), 0) > 0
    ? dataBlobs.filter((dataBlob) => excessOf(dataBlob) > 0)
    : [];
}
