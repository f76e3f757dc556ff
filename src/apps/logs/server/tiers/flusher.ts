/**
 * Flushing and compaction: the leader's job of moving records to the scribes and compacting the data blobs. The two go
 * on side by side, each a data blob at a time, and it sleeps while nothing is due. It keeps nothing that matters: a new leader starts from the
 * state machine's catalog.
 */

import { systemClock } from '../../../../base/clock.ts';
import { isScriptoriumError } from '../../../../base/errors.ts';
import { PLAN, PLAN_QUERY, SWEEP_START, type SweepPosition } from '../../format/plans.ts';
import { type Catalog, decodeCatalog, encodeCatalogQuery, type DataBlobUsage } from '../../format/queries.ts';
import { TIER_OPERATION } from '../../format/tiers.ts';
import type { LogHost } from '../host.ts';
import { NotAssembled, DataBlobBuilder, type DataBlobBuilderHost, send } from './data-blob-builder.ts';
import { extentBytesOf, maxTailBytesOf, type FlushThresholds, tickMillisOf } from './flush-thresholds.ts';

export type FlusherHost = DataBlobBuilderHost &
  Pick<LogHost, 'readApplied' | 'readHint' | 'isLeader' | 'loggedMillis' | 'coldTier' | 'logger' | 'resumeWrites'>;

type Job = 'reading the catalog' | 'flushing' | 'compaction' | 'telling the scribes';

/** One pass over all logs. */
interface Sweep {
  readonly isFlush: boolean;
  readonly victims: readonly number[];
  /** Null when it has ended. */
  next: SweepPosition | null;
  /** By the log's clock, when the next record gets too old. */
  dueMillis: number;
  hasFailed: boolean;
  /** How long the state machine has taken for its plans. */
  planningMillis: number;
}

const NEVER = Number.POSITIVE_INFINITY;
/** Appends wait when compaction is so far behind, or those that never let up would fill the memory with small extents. */
const MAX_OWED_EXTENTS = 2 ** 20;
/** Each step of compaction counts for at least so many, so that appends do not wait for a whole sweep that has other work. */
const STEP_EXTENTS = 2048;
/** A sweep visits every log. With very many, this keeps it to a small part of the state machine's time. */
const PAUSE_PER_PLANNING = 10;
/** The log's clock may jump meanwhile. */
const MAX_SLEEP_MILLIS = 60_000;

export class Flusher {
  readonly #host: FlusherHost;
  readonly #victims: Victims;
  readonly #errors = new Map<Job, string>();
  readonly #flushing = newSweep(true, []);
  #compacting: Sweep = { ...newSweep(false, []), next: null };
  /** When the tails are to be flushed, however small they are; and the earliest time for the next sweep that compacts. */
  #flushAt = NEVER;
  #compactAt = 0;
  /** Whether a command was applied since the last sweep that compacts began. */
  #hasChanged = true;
  /** Stands for the catalog that the scribes have heard. */
  #told = '';
  #timer: { readonly at: number; cancel(): void } | null = null;
  #compactionStep: Promise<void> | null = null;
  /** Whether the last step of compaction has read from the archive, which may be slow or away. Appends never wait for that. */
  #readsArchive = false;
  #owedExtents = 0;
  /** Data blobs that were sent to the scribes, because too few could follow their plan. */
  sentDataBlobs = 0;
  /** As last measured, and all that was admitted since. */
  #tailBytes = 0;
  /** No bound holds before this leader has measured the tails. */
  #maxTailBytes = Number.POSITIVE_INFINITY;
  #isRunning = false;
  #isStopped = false;
  #led = false;

  constructor(host: FlusherHost) {
    this.#host = host;
    this.#victims = new Victims(host.flushing);
    this.roleChanged();
  }

  /** What keeps failing; null if all is well. */
  get error(): string | null {
    return this.#errors.size === 0 ? null : Array.from(this.#errors, ([job, why]) => `${job}: ${why}`).join('; ');
  }

  get #leads(): boolean {
    return !this.#isStopped && this.#host.isLeader();
  }

  /** Slows appends down to the speed of flushing and merging: returns why a command must wait. */
  admit(bytes: number): string | null {
    if (this.#tailBytes >= this.#maxTailBytes)
      return `records of named logs wait to be flushed to a data blob (${this.error ?? 'they come faster than the scribes store them'})`;
    if (this.#compactionStep !== null && this.#owedExtents > MAX_OWED_EXTENTS && !this.#readsArchive)
      return 'records of named logs wait to be merged (they come faster than the scribes sort them)';
    this.#tailBytes += bytes;
    return null;
  }

  /** An out-of-line value is going to bring so many small extents. One that is refused comes again, so the debt for these is bounded. */
  expectSmall(extents: number): void {
    const owed = Math.min(this.#owedExtents + extents, MAX_OWED_EXTENTS + 4 * STEP_EXTENTS);
    this.#owedExtents = Math.max(this.#owedExtents, owed);
  }

  #measured(tailBytes: number, maxTailBytes: number): void {
    this.#tailBytes = tailBytes;
    this.#maxTailBytes = maxTailBytes;
    this.#host.resumeWrites();
  }

  /** Called when commands were applied. */
  applied(): void {
    this.#hasChanged = true;
    if (!this.#led || this.#isRunning) return;
    this.#wakeIn(this.#isFlushUrgent ? 0 : tickMillisOf(this.#host.flushing));
  }

  roleChanged(): void {
    if (this.#leads === this.#led) return;
    this.#led = !this.#led;
    this.#timer?.cancel();
    this.#timer = null;
    this.#errors.clear();
    this.#told = '';
    this.#hasChanged = true;
    if (this.#led) this.#wakeIn(0);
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

  #wakeIn(millis: number): void {
    if (millis === NEVER || this.#isRunning || !this.#leads) return;
    const wait = Math.max(0, Math.min(millis, MAX_SLEEP_MILLIS));
    const at = systemClock.now() + wait;
    if (this.#timer !== null && this.#timer.at <= at) return;
    this.#timer?.cancel();
    this.#timer = { at, cancel: systemClock.setTimer(wait, () => void this.#run()) };
  }

  async #run(): Promise<void> {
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

  async #round(): Promise<void> {
    const wasCompacting = this.#compactionStep !== null;
    let catalog = await this.#catalog();
    if (!this.#leads) return;
    // Attempts that failed, here or at another leader, have left them. Closing them lets the scribes delete what they got.
    if (!wasCompacting)
      for (const dataBlob of catalog.writing) await send(this.#host, { kind: TIER_OPERATION.commitDataBlob, dataBlob, moves: [] });
    if (catalog.tailBytes >= this.#host.flushing.flushBytes || systemClock.now() >= this.#flushAt) {
      await this.#flush();
      catalog = await this.#catalog();
    }
    if (this.#compactionStep !== null) return;
    this.#beginCompactionIfDue(catalog);
    this.#continueCompaction();
  }

  #continueCompaction(): void {
    if (this.#compacting.next === null || !this.#leads) return;
    this.#compactionStep = this.#compact().then((isDone) => {
      this.#compactionStep = null;
      if (this.#compacting.next === null) this.#owedExtents = 0;
      this.#host.resumeWrites();
      if (isDone) this.#continueCompaction();
      this.#wakeIn(isDone && !this.#mustPause ? 0 : tickMillisOf(this.#host.flushing));
    });
  }

  async #flush(): Promise<void> {
    const sweep = this.#flushing;
    const isDone = await this.#attempt('flushing', () => this.#step(sweep));
    if (isDone) this.#errors.delete('flushing');
    // Only the start of a tail can be flushed, and if the data blob was not taken, that has not moved.
    sweep.next = sweep.next === null ? null : { log: sweep.next.log, index: 0 };
    if (sweep.next !== null) return;
    sweep.next = SWEEP_START;
    if (isDone) this.#flushAt = NEVER;
  }

  #beginCompactionIfDue({ dataBlobs, outOfLineDataBlob }: Catalog): void {
    const { next, dueMillis, hasFailed } = this.#compacting;
    if (next !== null || systemClock.now() < this.#compactAt) return;
    if (!this.#hasChanged && !hasFailed && this.#host.loggedMillis() < dueMillis) return;
    this.#hasChanged = false;
    this.#compacting = newSweep(
      false,
      this.#victims.choose(
        dataBlobs.filter(({ id }) => id !== outOfLineDataBlob),
        this.#host.coldTier()?.through ?? 0,
      ),
    );
  }

  /** The sweep goes on after a failure, so that one data blob that cannot be read holds up no other log. */
  async #compact(): Promise<boolean> {
    const sweep = this.#compacting;
    const isDone = await this.#attempt('compaction', () => this.#step(sweep));
    sweep.hasFailed ||= !isDone;
    if (sweep.next !== null) return isDone;
    if (!sweep.hasFailed) this.#errors.delete('compaction');
    const pauseMillis = Math.min(PAUSE_PER_PLANNING * sweep.planningMillis, this.#host.flushing.flushMillis);
    this.#compactAt = systemClock.now() + Math.max(tickMillisOf(this.#host.flushing), pauseMillis);
    return isDone;
  }

  /** Takes a sweep further by one data blob at most. */
  async #step(sweep: Sweep): Promise<void> {
    const start = sweep.next;
    try {
      await this.#build(sweep, new DataBlobBuilder(this.#host, true));
    } catch (error) {
      if (!(error instanceof NotAssembled && this.#leads)) throw error;
      this.#host.logger.info(
        { why: error.message },
        'the scribes could not assemble a data blob, so they are sent its bytes',
      );
      sweep.next = start;
      this.sentDataBlobs++;
      await this.#build(sweep, new DataBlobBuilder(this.#host, false));
    }
  }

  async #build(sweep: Sweep, builder: DataBlobBuilder): Promise<void> {
    const { isFlush, victims } = sweep;
    const extentBytes = extentBytesOf(this.#host.flushing);
    while (sweep.next !== null && builder.freeBytes > 0) {
      const query = {
        isFlush,
        isLocal: builder.isLocal,
        victims,
        extentBytes,
        from: sweep.next,
        enoughBytes: builder.freeBytes,
      };
      const start = systemClock.now();
      const nowMillis = this.#host.loggedMillis();
      const plan = PLAN.decode(await this.#host.readHint(PLAN_QUERY.encode({ ...query, nowMillis })));
      sweep.planningMillis += systemClock.now() - start;
      builder.add(plan);
      sweep.next = plan.next;
      if (plan.dueMillis < Number.MAX_SAFE_INTEGER) sweep.dueMillis = Math.min(sweep.dueMillis, plan.dueMillis);
    }
    const readsArchive = builder.readsThrough(this.#host.coldTier()?.through ?? 0);
    if (!isFlush) this.#readsArchive = readsArchive;
    if (readsArchive) this.#host.resumeWrites();
    if (!isFlush) this.#owedExtents = Math.max(0, this.#owedExtents - Math.max(STEP_EXTENTS, builder.extents));
    if (this.#leads) await builder.carryOut(readsArchive);
    if (isFlush) this.#owedExtents += builder.extents;
  }

  /** Reads the catalog, and passes on what it says to `admit` and to the scribes. */
  async #catalog(): Promise<Catalog> {
    const { flushing, dataBlobs } = this.#host;
    const catalog = decodeCatalog(await this.#host.readApplied(encodeCatalogQuery()));
    if (!this.#leads) return catalog;
    const { index, through, live, open, tailBytes } = catalog;
    this.#measured(tailBytes, maxTailBytesOf(flushing));
    this.#flushAt = tailBytes === 0 ? NEVER : Math.min(this.#flushAt, systemClock.now() + flushing.flushMillis);
    if (tailBytes === 0) this.#errors.delete('flushing');
    // Data blobs are added only as `through` grows, or from those that are open.
    const told = `${through} ${live.filter((id) => !open.includes(id)).length} ${open}`;
    if (through === 0 || told === this.#told) return catalog;
    if (await this.#attempt('telling the scribes', () => dataBlobs.retain({ index, through, live, open }))) {
      this.#errors.delete('telling the scribes');
      this.#told = told;
    }
    return catalog;
  }

  /** Returns whether `work` has succeeded. */
  async #attempt(job: Job, work: () => Promise<unknown>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (error) {
      if (!this.#leads) return false;
      // A worker that stops refuses calls before it has handed over the lead.
      const isStopping = isScriptoriumError(error) && error.code === 'CLOSED';
      const why = error instanceof Error ? error.message : String(error);
      if (!this.#errors.has(job) && !isStopping)
        this.#host.logger.warn({ job, why }, 'a job for the named logs has failed, and is tried again');
      this.#errors.set(job, why);
      return false;
    }
  }
}

function newSweep(isFlush: boolean, victims: readonly number[]): Sweep {
  return { isFlush, victims, next: SWEEP_START, dueMillis: NEVER, hasFailed: false, planningMillis: 0 };
}

/** Data blobs may take this multiple of what is used of them. Below that, space that will die by itself is not copied. */
const MAX_SPACE_FACTOR = 1.5;
/** The factor for data blobs in the archive, where space is cheap, and what is copied comes back to the scribes. */
const MAX_COLD_SPACE_FACTOR = 8;
/** Out-of-line values lie in segments of the log, which a scribe lets take this multiple of them. */
const SEGMENT_FACTOR = 1.2;
const MIN_SMALL_DATA_BLOBS = 16;
const MAX_VICTIMS = 4096;

/**
 * Compaction policy. Chooses the data blobs that are worth emptying: those that are mostly dead, and small ones when they have
 * become many.
 */
export class Victims {
  readonly #smallBytes: number;
  /** The fewest small data blobs since they were last chosen. If merging cannot make them fewer, it is not tried forever. */
  #smallDataBlobs = 0;

  constructor(flushing: FlushThresholds) {
    this.#smallBytes = extentBytesOf(flushing);
  }

  /** The data blobs up to `coldThrough` are only in the archive. */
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

/** The data blobs that take more than `factor` times what is used of them, if all together do. */
function wasteful(dataBlobs: readonly DataBlobUsage[], factor: number): readonly DataBlobUsage[] {
  const excessOf = ({ bytes, usedBytes, hasOutOfLineValues }: DataBlobUsage): number =>
    bytes * (hasOutOfLineValues ? SEGMENT_FACTOR : 1) - factor * Math.min(bytes, usedBytes);
  return dataBlobs.reduce((sum, dataBlob) => sum + excessOf(dataBlob), 0) > 0 ? dataBlobs.filter((dataBlob) => excessOf(dataBlob) > 0) : [];
}
