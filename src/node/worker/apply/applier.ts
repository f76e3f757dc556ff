/**
 * Feeds committed batches and queries to the state machine, which runs in another thread. The worker's driver
 * (driver.ts) pushes the batches in log order. The applier groups them into runs: a run is one call to that thread.
 *
 * The applier guarantees that:
 * - each entry reaches the state machine once, in log order;
 * - a code upgrade happens after all earlier entries are applied, and before any later entry;
 * - a query runs only after the log index that it must see is applied (R19);
 * - no entry is applied during `whilePaused`, whose caller needs an unchanging state, for example to hash or copy it.
 */

import type { Clock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { type Batch, type CodeUpgrade, type Index, lastIndex, type SnapshotBase } from '../../../core/types.ts';
import { type MachineBatch, machineBatch } from '../../machine/tasks.ts';
import type { PoisonEntries } from './poison-entries.ts';
import { baseAfter } from './snapshot-base.ts';

/** Maximum size in bytes of the log entries in one `apply` call. A larger batch gets a call of its own. */
const RUN_BYTES = 512 * 1024;
/** In one `apply` call, at most this many batches may have a caller that waits for results. Results can be large. */
const MAX_WANTED = 2;
/**
 * Maximum number of unfinished `apply` calls. The same limit applies separately to `read` calls. With two, the thread
 * finds the next call waiting when it finishes one.
 */
const MAX_RUNS = 2;
/** Maximum number of queries in one call to the state machine. */
const MAX_QUERIES = 1024;
/** Interval at which waiting queries are checked for expired deadlines. */
const SWEEP_MILLIS = 100;
/** Number of answered queries that are remembered. They are run again to test snapshots and new code. */
const RECENT_QUERIES = 16;

/**
 * A query for callers that only wait until a log index is applied. It is answered as soon as that has happened, and
 * never reaches the state machine.
 */
export const BARRIER = new Uint8Array(0);

/** The thread that runs the state machine; see `MachineHost`. The simulator has its own version, in virtual time. */
export interface ApplyTarget {
  onCrash(listener: (error: ScriptoriumError) => void): void;
  apply(batches: readonly MachineBatch[]): PromiseLike<readonly (Uint8Array | null)[]>;
  upgradeCode(codeUpgrade: CodeUpgrade, index: Index): PromiseLike<void>;
  read(queries: readonly Uint8Array[]): PromiseLike<readonly (Uint8Array | ScriptoriumError)[]>;
}

/** Access to the live state, the one that serves clients, for code that copies or hashes it. */
export interface LiveState {
  readonly recentQueries: readonly Uint8Array[];
  /** Runs `work` while no entry is applied. `base` is the log position of the state; null before the first entry. */
  whilePaused<T>(work: (base: SnapshotBase | null) => Promise<T>): Promise<T>;
}

/** Receives the answer to one query. */
export interface Reader {
  /**
   * True if the answer may depend on more than the state, so that two equal states may answer differently. Such a query
   * is left out of `recentQueries`, which are run again to verify snapshots.
   */
  readonly isHint?: boolean;
  resolve(answer: Uint8Array): void;
  reject(error: unknown): void;
}

interface Query {
  /** The log index that must be applied before the query runs. */
  readonly index: Index;
  readonly query: Uint8Array;
  /** The deadline, in milliseconds on the monotonic clock. */
  readonly until: number;
  readonly reader: Reader;
}

export interface ApplierHandlers {
  /** True if a caller waits for the results of `batch`, which is about to be applied. */
  wantsResults(batch: Batch): boolean;
  /** Called when `batches` are applied. `results[i]` has the results of `batches[i]`, or null if no caller waits. */
  applied(batches: readonly Batch[], results: readonly (Uint8Array | null)[]): void;
  /** Called when the state machine's thread has died. Its state is lost and must be rebuilt from the log. */
  failed(error: unknown): void;
}

export class Applier {
  readonly #host: ApplyTarget;
  readonly #clock: Clock;
  readonly #handlers: ApplierHandlers;
  #cancelSweep: (() => void) | null = null;
  /** Committed batches that the state machine has not received yet, in log order. */
  #queue: Batch[] = [];
  /** Number of unfinished `apply` and `upgradeCode` calls. */
  #runs = 0;
  #applied: Index;
  #handed: Index;
  readonly #poison: PoisonEntries;
  /** Index of the last code upgrade that the state machine has carried out; 0 if there was none. */
  #upgradedAt: Index = 0;
  #queries: Query[] = [];
  /** Number of unfinished `read` calls. They are counted apart from `#runs`, so that they never block an `apply`. */
  #queryRuns = 0;
  readonly #recentQueries: Uint8Array[] = [];
  #answered = 0;
  /** The last applied batch; null if there was none. */
  #last: Batch | null = null;
  /** The last applied batch that holds a cluster configuration; null if there was none. */
  #configured: Batch | null = null;
  /** Number of unfinished calls of `whilePaused`. */
  #pauses = 0;
  /** The calls of `whilePaused` that still wait for the unfinished runs to end. */
  #pausing: { resolve(): void; reject(error: unknown): void }[] = [];
  #stopped: { readonly error: unknown } | null = null;
  #whyDiscarded: ScriptoriumError | null = null;

  /** @param applied - The last entry that the state already includes, because it was restored from a snapshot. */
  constructor(host: ApplyTarget, clock: Clock, applied: Index, poison: PoisonEntries, handlers: ApplierHandlers) {
    this.#applied = applied;
    this.#handed = applied;
    this.#poison = poison;
    this.#host = host;
    this.#clock = clock;
    this.#handlers = handlers;
    // The thread's death matters even if it was idle: a new thread has no state and must not serve reads (R19).
    host.onCrash((error) => {
      if (this.#stopped === null) handlers.failed(error);
    });
  }

  get applied(): Index {
    return this.#applied;
  }

  /** Index of the last entry that the state machine was given, applied or not. */
  get handed(): Index {
    return this.#handed;
  }

  /** Why this worker applies no more entries; null while it still applies them. */
  get unavailableReason(): ScriptoriumError | null {
    return this.#whyDiscarded ?? this.#poison.unavailableReason;
  }

  get isDiscarded(): boolean {
    return this.#whyDiscarded !== null;
  }

  /** Some of the last queries that the state machine has answered. */
  get recentQueries(): readonly Uint8Array[] {
    return this.#recentQueries;
  }

  /**
   * Returns the log position of the state, as a snapshot would record it; null before the first entry. `start` is the
   * position of the snapshot from which the state machine was restored, if any.
   */
  base(start: SnapshotBase | null): SnapshotBase | null {
    const configured = this.#configured === null ? start : baseAfter(this.#configured, null);
    return this.#last === null ? start : baseAfter(this.#last, configured);
  }

  /** Calls `work` between two entries, and applies no entry until `work` has finished. Queries are still answered. */
  async whilePaused<T>(work: () => Promise<T>): Promise<T> {
    if (this.#stopped !== null) throw this.#stopped.error;
    this.#pauses++;
    try {
      await new Promise<void>((resolve, reject) => {
        this.#pausing.push({ resolve, reject });
        this.#pump();
      });
      assert(this.#runs === 0, 'a pause begins only when no run is unfinished');
      const pausedAt = this.#applied;
      assert(this.#handed === pausedAt, 'a paused state machine has applied every entry that it was given');
      const result = await work();
      assert(this.#handed === pausedAt, 'the state machine gets no entry during a pause');
      return result;
    } finally {
      this.#pauses--;
      this.#pump();
    }
  }

  /** Queues committed batches to be applied. Leaves out the batch with a poison entry, and all later batches. */
  push(batches: readonly Batch[]): void {
    const stuckAt = this.#poison.stuckAt ?? Number.POSITIVE_INFINITY;
    for (const batch of batches) if (lastIndex(batch) < stuckAt) this.#queue.push(batch);
    this.#pump();
  }

  /**
   * Runs `query` once the entry `index` is applied. The reader gets DEADLINE_EXCEEDED if the query is still waiting at
   * the time `until`. Without that deadline, a halted worker would pile up queries whose callers have given up.
   */
  query(index: Index, query: Uint8Array, until: number, reader: Reader): void {
    if (this.#stopped !== null) {
      reader.reject(this.#stopped.error);
      return;
    }
    this.#queries.push({ index, query, until, reader });
    this.#sweepLater();
    if (this.#queries.length === 1) this.#clock.afterThis(() => this.#serve()); // send concurrent queries together
  }

  /**
   * Stops using this state. Called when an operator has ordered the workers to skip an entry that this state machine
   * has already reached (R33). The state must be rebuilt without that entry.
   */
  discard(): void {
    this.#whyDiscarded = new ScriptoriumError('NO_LEADER', 'the state is being rebuilt without a skipped entry; retry');
    this.stop(this.#whyDiscarded);
  }

  stop(error: unknown): void {
    this.#stopped = { error };
    this.#cancelSweep?.();
    this.#queue = [];
    for (const { reader } of this.#queries) reader.reject(error);
    this.#queries = [];
    for (const { reject } of this.#pausing.splice(0)) reject(error);
  }

  #sweepLater(): void {
    this.#cancelSweep ??= this.#clock.setTimer(SWEEP_MILLIS, () => {
      this.#cancelSweep = null;
      const now = this.#clock.now();
      const late = this.#queries.filter(({ until }) => until <= now);
      if (late.length > 0) this.#queries = this.#queries.filter(({ until }) => until > now);
      for (const { index, reader } of late) reader.reject(tooLate(index, this.#applied));
      if (this.#queries.length > 0) this.#sweepLater();
    });
  }

  /** Starts as many runs as are allowed, or begins a requested pause. */
  #pump(): void {
    // A code upgrade takes two steps: `upgradeCode`, and then a run that applies the upgrade's own entry. Between the
    // two, the state matches no log index, so no pause may begin. The upgrade's entry is then the first in the queue.
    if (this.#pauses > 0 && this.#queue[0]?.firstIndex !== this.#upgradedAt) {
      if (this.#runs === 0) for (const { resolve } of this.#pausing.splice(0)) resolve();
      return;
    }
    while (this.#stopped === null && this.#runs < MAX_RUNS && this.#queue.length > 0) {
      if (this.#mustUpgradeCode()) return;
      let bytes = 0;
      let wanted = 0;
      const batches: MachineBatch[] = [];
      for (const batch of this.#queue) {
        const wantsResults = this.#handlers.wantsResults(batch);
        if (batches.length > 0 && batch.codeUpgrade !== undefined) break;
        const { length } = (batch.stub ?? batch).bytes;
        if (batches.length > 0 && (bytes + length > RUN_BYTES || (wantsResults && wanted === MAX_WANTED))) break;
        bytes += length;
        if (wantsResults) wanted++;
        batches.push(machineBatch(batch, wantsResults, this.#poison.skippedIn(batch.firstIndex, lastIndex(batch))));
      }
      this.#run(this.#queue.splice(0, batches.length), batches);
    }
  }

  /**
   * Returns true if the next entry is a code upgrade that is not finished, so that no run may start. Begins the upgrade
   * once all earlier entries are applied.
   */
  #mustUpgradeCode(): boolean {
    const { firstIndex: index, codeUpgrade } = this.#queue[0] as Batch;
    if (codeUpgrade === undefined || this.#upgradedAt === index || this.#poison.skippedIn(index, index) !== undefined)
      return false;
    if (this.#runs > 0) return true;
    assert(index > this.#handed, 'a code upgrade is carried out once, and before any later entry');
    this.#runs++;
    this.#handed = index;
    this.#host.upgradeCode(codeUpgrade, index).then(
      () => {
        assert(this.#runs === 1, 'no run overlaps with a code upgrade');
        this.#runs--;
        this.#upgradedAt = index;
        this.#pump();
      },
      (error: unknown) => {
        if (this.#stopped !== null) return;
        // If the new code is missing, this worker must not skip the upgrade on its own, because other workers may have
        // upgraded and answered clients. So the worker stops applying entries just before the upgrade. It keeps reading
        // the log, because a later entry may order all workers to skip the upgrade.
        if (isScriptoriumError(error) && error.code === 'CODE_MISSING') {
          this.#poison.stopBefore(index, error.message, false);
          this.#handlers.failed(new ScriptoriumError('STATE_MACHINE_FAILED', error.message, { cause: error }));
        } else this.#handlers.failed(error);
      },
    );
    return true;
  }

  #run(batches: readonly Batch[], runnable: readonly MachineBatch[]): void {
    assert(this.#stopped === null, 'a stopped applier starts no run');
    assert(this.#runs < MAX_RUNS, 'the number of unfinished runs is bounded');
    assert(batches.length > 0 && batches.length === runnable.length, 'a run has batches, and passes on all of them');
    const { firstIndex } = batches[0] as Batch;
    // A run normally begins after `#handed`. The exception is the run that applies a code upgrade's own entry, because
    // `#mustUpgradeCode` has already set `#handed` to that entry's index.
    assert(
      firstIndex > this.#handed || (firstIndex === this.#handed && firstIndex === this.#upgradedAt),
      'the state machine gets each entry once, in log order',
    );
    this.#runs++;
    this.#handed = lastIndex(batches[batches.length - 1] as Batch);
    this.#host.apply(runnable).then(
      (results) => {
        assert(this.#runs > 0, 'only a run that was started can end');
        this.#runs--;
        if (this.#stopped !== null) return;
        this.#last = batches[batches.length - 1] as Batch;
        this.#applied = lastIndex(this.#last);
        for (const batch of batches) if (batch.configuration !== undefined) this.#configured = batch;
        this.#handlers.applied(batches, results);
        this.#serve();
        this.#pump();
      },
      (error: unknown) => {
        if (this.#stopped === null) this.#handlers.failed(error);
      },
    );
  }

  /** Sends the state machine the waiting queries whose log index is applied. */
  #serve(): void {
    if (this.#queries.length === 0 || this.#queryRuns >= MAX_RUNS) return;
    const ready: Query[] = [];
    const waiting: Query[] = [];
    for (const query of this.#queries) {
      if (query.query === BARRIER && query.index <= this.#applied) query.reader.resolve(BARRIER);
      else (query.index <= this.#applied && ready.length < MAX_QUERIES ? ready : waiting).push(query);
    }
    this.#queries = waiting;
    if (ready.length === 0) return;
    this.#queryRuns++;
    this.#host.read(ready.map(({ query }) => query)).then(
      (answers) => {
        assert(this.#queryRuns > 0, 'only a call with queries that was started can end');
        assert(answers.length <= ready.length, 'the host returns at most one answer for each query');
        this.#queryRuns--;
        for (const [position, answer] of answers.entries()) {
          const { reader } = ready[position] as Query;
          if (answer instanceof Uint8Array) reader.resolve(answer);
          else reader.reject(answer);
        }
        // Remember the call's first query as a sample. Copy it, because the caller may now reuse its buffer.
        if (answers[0] instanceof Uint8Array && (ready[0] as Query).reader.isHint !== true)
          this.#recentQueries[this.#answered++ % RECENT_QUERIES] = new Uint8Array((ready[0] as Query).query);
        // If the answers are large, the host answers only the first queries. Queue the remaining queries again.
        const rest = ready.slice(answers.length);
        if (this.#stopped === null) this.#queries = [...rest, ...this.#queries];
        else for (const { reader } of rest) reader.reject(this.#stopped.error);
        this.#serve();
      },
      (error: unknown) => {
        this.#queryRuns--;
        for (const { reader } of ready) reader.reject(error);
        this.#serve();
      },
    );
  }
}

const tooLate = (index: Index, applied: Index): ScriptoriumError =>
  new ScriptoriumError(
    'DEADLINE_EXCEEDED',
    applied < index
      ? `the read needs log entry ${index}, but this worker has applied the log only up to entry ${applied}`
      : "this worker's state machine did not get to the read in time, because it is busy or halted",
    { outcome: 'not-executed' },
  );
