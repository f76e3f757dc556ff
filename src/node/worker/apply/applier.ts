/** Applies committed batches to the state machine. Runs each query once the index that it needs is applied (R19). */

import type { Clock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, type CodeUpgrade, type Index, lastIndex, type SnapshotBase } from '../../../core/types.ts';
import { type MachineBatch, machineBatch } from '../../machine/tasks.ts';
import type { PoisonEntries } from './poison-entries.ts';
import { baseAfter } from './snapshot-base.ts';

/** Maximum size in bytes of the log entries in one `apply` call. A larger batch gets a call of its own. */
const RUN_BYTES = 512 * 1024;
/** Maximum number of batches in one `apply` call that return results. Results can be large and use much memory. */
const MAX_WANTED = 2;
/** Maximum number of unfinished `apply` calls, and of `read` calls. The second call is ready when the first ends. */
const MAX_RUNS = 2;
/** Maximum number of queries in one call to the state machine. */
const MAX_QUERIES = 1024;
const SWEEP_MILLIS = 100;
const RECENT_QUERIES = 16;

/** A query that the state machine never sees. Its answer only says that all is applied that it would have seen. */
export const BARRIER = new Uint8Array(0);

/** The thread that runs the state machine; see `MachineHost`. The simulator uses one that runs in virtual time. */
export interface ApplyTarget {
  onCrash(listener: (error: ScriptoriumError) => void): void;
  apply(batches: readonly MachineBatch[]): PromiseLike<readonly (Uint8Array | null)[]>;
  upgradeCode(codeUpgrade: CodeUpgrade, index: Index): PromiseLike<void>;
  read(queries: readonly Uint8Array[]): PromiseLike<readonly (Uint8Array | ScriptoriumError)[]>;
}

/** The state that serves, as those see it who copy it. */
export interface LiveState {
  readonly recentQueries: readonly Uint8Array[];
  /** See `Applier.whilePaused` and `Applier.base`. */
  whilePaused<T>(work: (base: SnapshotBase | null) => Promise<T>): Promise<T>;
}

export interface Reader {
  /** True if an equal state may answer otherwise. */
  readonly isHint?: boolean;
  resolve(answer: Uint8Array): void;
  reject(error: unknown): void;
}

interface Query {
  readonly index: Index;
  readonly query: Uint8Array;
  readonly until: number;
  readonly reader: Reader;
}

export interface ApplierHandlers {
  /** True if a caller waits for the results of `batch`, which is about to be applied. */
  wantsResults(batch: Batch): boolean;
  /** Called when `batches` are applied. `results[i]` belongs to `batches[i]`; null if no caller waits for it. */
  applied(batches: readonly Batch[], results: readonly (Uint8Array | null)[]): void;
  /** Called when the state machine's thread has died. Its state is lost and must be rebuilt from the log. */
  failed(error: unknown): void;
}

export class Applier {
  readonly #host: ApplyTarget;
  readonly #clock: Clock;
  readonly #handlers: ApplierHandlers;
  #cancelSweep: (() => void) | null = null;
  #queue: Batch[] = [];
  #runs = 0;
  #applied: Index;
  #handed: Index;
  readonly #poison: PoisonEntries;
  /** The last entry that ordered to replace the state machine, after this was done. */
  #upgradedAt: Index = 0;
  #queries: Query[] = [];
  /** Number of unfinished calls that run queries. They have a separate limit, so that log entries need not wait. */
  #queryRuns = 0;
  readonly #recentQueries: Uint8Array[] = [];
  #answered = 0;
  /** The last batch that was applied, and the last one with a configuration. */
  #last: Batch | null = null;
  #configured: Batch | null = null;
  /** Number of callers that hold the state still, and those of them that wait for it to come to rest. */
  #pauses = 0;
  #pausing: { resolve(): void; reject(error: unknown): void }[] = [];
  #stopped: { readonly error: unknown } | null = null;
  #whyDiscarded: ScriptoriumError | null = null;

  /** `applied`: index of the last entry that the state machine has applied already, as part of a snapshot. */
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

  /** Why nothing more is applied; null if the state machine goes on. */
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

  /** What the state stands for. `start`: what it stood for before this applier. Null before the first entry. */
  base(start: SnapshotBase | null): SnapshotBase | null {
    const configured = this.#configured === null ? start : baseAfter(this.#configured, null);
    return this.#last === null ? start : baseAfter(this.#last, configured);
  }

  /** Calls `work` between two entries, and applies no entry until it has ended. Queries are answered meanwhile. */
  async whilePaused<T>(work: () => Promise<T>): Promise<T> {
    if (this.#stopped !== null) throw this.#stopped.error;
    this.#pauses++;
    try {
      await new Promise<void>((resolve, reject) => {
        this.#pausing.push({ resolve, reject });
        this.#pump();
      });
      return await work();
    } finally {
      this.#pauses--;
      this.#pump();
    }
  }

  /** Leaves out a poison entry and all that follow. */
  push(batches: readonly Batch[]): void {
    const stuckAt = this.#poison.stuckAt ?? Number.POSITIVE_INFINITY;
    for (const batch of batches) if (lastIndex(batch) < stuckAt) this.#queue.push(batch);
    this.#pump();
  }

  /** Rejects with DEADLINE_EXCEEDED after `until`: a halted worker must not collect queries that nobody waits for. */
  query(index: Index, query: Uint8Array, until: number, reader: Reader): void {
    if (this.#stopped !== null) {
      reader.reject(this.#stopped.error);
      return;
    }
    this.#queries.push({ index, query, until, reader });
    this.#sweepLater();
    if (this.#queries.length === 1) this.#clock.afterThis(() => this.#serve()); // send concurrent queries together
  }

  /** The state has met an entry that is skipped now. No further query or command gets its answer from it (R33). */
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

  #pump(): void {
    // After a code upgrade, the state stands for nothing until the entry that has ordered it is applied.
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

  /** If the next entry orders to replace the state machine, does so after all earlier entries, and before any later one. */
  #mustUpgradeCode(): boolean {
    const { firstIndex: index, codeUpgrade } = this.#queue[0] as Batch;
    if (codeUpgrade === undefined || this.#upgradedAt === index || this.#poison.skippedIn(index, index) !== undefined)
      return false;
    if (this.#runs > 0) return true;
    this.#runs++;
    this.#handed = index;
    this.#host.upgradeCode(codeUpgrade, index).then(
      () => {
        this.#runs--;
        this.#upgradedAt = index;
        this.#pump();
      },
      (error: unknown) => {
        if (this.#stopped !== null) return;
        // Other workers may have obeyed the order and answered after it, so missing code is no reason to skip it. But it
        // may have been skipped for another reason by a later entry, so this worker goes on to read the log.
        if (isScriptoriumError(error) && error.code === 'CODE_MISSING') {
          this.#poison.stopBefore(index, error.message, false);
          this.#handlers.failed(new ScriptoriumError('STATE_MACHINE_FAILED', error.message, { cause: error }));
        } else this.#handlers.failed(error);
      },
    );
    return true;
  }

  #run(batches: readonly Batch[], runnable: readonly MachineBatch[]): void {
    this.#runs++;
    this.#handed = lastIndex(batches[batches.length - 1] as Batch);
    this.#host.apply(runnable).then(
      (results) => {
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
        this.#queryRuns--;
        for (const [position, answer] of answers.entries()) {
          const { reader } = ready[position] as Query;
          if (answer instanceof Uint8Array) reader.resolve(answer);
          else reader.reject(answer);
        }
        // A copy, since the caller may now use its buffer for something else.
        if (answers[0] instanceof Uint8Array && (ready[0] as Query).reader.isHint !== true)
          this.#recentQueries[this.#answered++ % RECENT_QUERIES] = new Uint8Array((ready[0] as Query).query);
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
  new ScriptoriumError('DEADLINE_EXCEEDED', `a read at ${index} waits for this worker, which has applied ${applied}`, {
    outcome: 'not-executed',
  });
