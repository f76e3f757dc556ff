/**
 * Implements the methods that change one numbered log of a `DurableLog`.
 * This file validates each call and passes it to `TickCommit`, the group commit that all logs of the directory share.
 * `ChangeOrder` decides when a call has its turn, and whether it fails because an earlier call was refused.
 * Readers see a new entry only when it is durable, but they see a truncation immediately.
 */
import { onAbort } from '../base/abort.ts';
import { isBytes } from '../base/bytes.ts';
import { systemClock } from '../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { BOOLEAN, BYTES, checkArgument, INDEX, optionsCheck, SIGNAL } from '../base/options.ts';
import { assert } from '../core/assert.ts';
import { MAX_BATCH_BYTES, MAX_ENTRY_BYTES } from '../core/limits.ts';
import { checkEncodedSize, countEncoded } from '../wire/batch/encoded-records.ts';
import { ENTRY_HEADER_BYTES } from '../wire/batch/entries.ts';
import { BATCH_HEADER_BYTES } from '../wire/batch/envelope.ts';
import { type Chain, ChangeOrder, type ChangeQueue } from './change-order.ts';
import { codeOf } from './file-errors.ts';
import type { Journal } from './journal.ts';
import { KeptHistory } from './kept-history.ts';
import {
  abortedAppend,
  beforeFirst,
  beyondTail,
  CAPTURE,
  type CapturedState,
  checkChangeOptions,
  checkNotAborted,
  closed,
  FENCE,
  fenced,
  gapAfterSnapshot,
  LAST_DROPPED,
  type Log,
  type LogAppendOptions,
  type LogChangeOptions,
  neededBySnapshot,
  storedPiecesOf,
  withCapturedState,
} from './log.ts';
import { LogReader } from './log-reader.ts';
import { dropUnfinished, hiddenValueOf, snapshotSublog, writePieces } from './log-snapshots.ts';
import { CutWatch, type LogState } from './log-state.ts';
import type { Logs } from './logs.ts';
import type { Reclaimer } from './reclaimer.ts';
import {
  type Appender,
  type AttachedValue,
  type Entries,
  type Resolve,
  rejected,
  type TickCommit,
} from './tick-commit.ts';

/** Options of `truncateSuffix`, and of appends. */
export interface ValueOptions extends LogChangeOptions {
  /**
   * Also replaces the small value stored beside the log, atomically with this call. See `setValue` for the limits.
   * @defaultValue the value is not changed
   */
  readonly value?: Uint8Array;
}

/** Options of `append`, `appendBatch` and `appendEncoded`. */
export interface AppendOptions extends LogAppendOptions, ValueOptions {}

/** Options of `saveSnapshot` and `truncatePrefix`. */
export interface SkipOptions extends LogChangeOptions {
  /**
   * Allows an index above `lastIndex`, such as that of a snapshot which a Raft leader sends to a follower that lags.
   * All entries are dropped, and the next entry gets the following index. While `saveSnapshot` skips ahead, no append
   * may be started.
   * @defaultValue false
   */
  readonly skipAhead?: boolean;
}

const checkAppendOptions = optionsCheck<AppendOptions>({ at: INDEX, fence: FENCE, signal: SIGNAL, value: BYTES });
const checkValueOptions = optionsCheck<ValueOptions>({ fence: FENCE, value: BYTES });
const checkSkipOptions = optionsCheck<SkipOptions>({ fence: FENCE, skipAhead: BOOLEAN });

/**
 * A copy of an append's options. An append must make this copy before it validates its entries. Otherwise a getter in
 * the caller's options could change an entry that was already validated.
 * `appendBatch` copies its array of entries for the same reason.
 */
interface Conditions {
  readonly at: number | undefined;
  readonly fence: number;
  readonly signal: AbortSignal | undefined;
  readonly attached: AttachedValue | undefined;
}

/** The state of a log after the changes that were called before a call of `saveSnapshot`. */
interface SnapshotTurn {
  readonly cuts: CutWatch;
  /** Includes the entries that were not durable yet. */
  readonly lastIndex: number;
}

/** Maximum number of logs in one directory; must equal `kMaxSublogs` in native/index/log_index.h. */
const MAX_LOGS = 65_536;

/**
 * Limits the number of logs in one directory, because each segment file starts with the state of all logs. An emptied
 * log still counts, because the directory must remember that log's next index.
 *
 * The limit is checked before an append joins a group commit. A later check would fail all appends of the group.
 */
export class LogCountLimit {
  readonly #taken: Set<number>;

  constructor(taken: readonly number[]) {
    this.#taken = new Set(taken);
  }

  /** Counts `sublog` towards the limit, unless it is counted already. Throws TOO_MANY_LOGS. */
  take(sublog: number): void {
    if (this.#taken.size >= MAX_LOGS && !this.#taken.has(sublog)) {
      throw new ScriptoriumError(
        'TOO_MANY_LOGS',
        `the directory has reached its limit of ${MAX_LOGS} logs and snapshots; ` +
          'reuse an emptied log, or use another directory',
      );
    }
    this.#taken.add(sublog);
  }
}

let capturedResolve: Resolve;
/**
 * A promise executor that leaves `resolve` in `capturedResolve`. All appends share it, because creating a closure for
 * each promise would cost as much as the promise itself.
 */
const captureResolve = (resolve: Resolve): void => {
  capturedResolve = resolve;
};

/** Returns a replacement for `resolve`, and rejects with ABORTED if `signal` is aborted before that is called. */
function orAborted(resolve: Resolve, signal: AbortSignal): Resolve {
  const ignoreSignal = onAbort(signal, () => resolve(rejected(abortedAppend(signal))));
  return (index) => {
    ignoreSignal();
    resolve(index);
  };
}

/** Copies the entries of an append that must wait, because the caller may reuse its buffers when the call returns. */
function copied(entries: Entries): Entries {
  if (ArrayBuffer.isView(entries)) return Buffer.from(entries);
  return 'section' in entries ? { section: Buffer.from(entries.section) } : entries.map((entry) => Buffer.from(entry));
}

/** The parts that all logs of one directory share. */
export interface SharedParts {
  readonly journal: Journal;
  readonly logs: Logs;
  readonly commit: TickCommit;
  readonly queue: ChangeQueue;
  readonly logLimit: LogCountLimit;
  readonly reclaimer: Reclaimer;
}

/**
 * One numbered log of a `DurableLog`.
 *
 * Changes take effect in the order of the calls, whether or not they are awaited, and the promises of appends resolve
 * in that order. A change waits while the disk is behind; see `drained`.
 *
 * A log never has a hole. If an append, `setValue` or a truncation is refused, then so is every later one of this log
 * that is called before the refused call has rejected. Those calls reject with EARLIER_FAILED, or with NO_SPACE if the
 * disk is full. Two kinds of call are judged on their own:
 * - an append with `at` behind an INDEX_TAKEN, unless it continues a refused append of the same tick;
 * - a truncation behind a NO_SPACE, unless another change of this log precedes it in its tick.
 */
export class Sublog extends LogReader implements Log {
  readonly #log: LogState;
  readonly #journal: Journal;
  readonly #commit: TickCommit;
  readonly #queue: ChangeQueue;
  readonly #order: ChangeOrder;
  readonly #logLimit: LogCountLimit;
  readonly #reclaimer: Reclaimer;
  readonly #appender: Appender;
  /**
   * For each `truncateSuffix` that is not durable yet, oldest first: the highest index that survives this truncation
   * and all later ones. For example, `truncateSuffix(10)` gives [9]. A following `truncateSuffix(5)` makes that [4, 4].
   */
  readonly #keptByCuts: number[] = [];
  readonly #history: KeptHistory;
  /** True once this log counts towards the directory's limit on the number of logs. */
  #isCounted = false;
  /** Resolves when the newest call of `saveSnapshot` has ended, with or without an error. */
  #snapshotsEnded: Promise<unknown> = Promise.resolve();
  /** The number of snapshots that were saved since the log was opened. */
  #snapshotsSaved = 0;

  /** @internal */
  constructor(sublog: number, { journal, logs, commit, queue, logLimit, reclaimer }: SharedParts) {
    super(logs, sublog);
    const log = logs.stateOf(sublog);
    this.#log = log;
    this.#journal = journal;
    this.#commit = commit;
    this.#queue = queue;
    this.#order = new ChangeOrder(queue, commit);
    this.#logLimit = logLimit;
    this.#reclaimer = reclaimer;
    this.#history = new KeptHistory(log, { journal, commit, reclaimer });
    log.tellOfHold = (hold) => this.#history.tell(hold);
    this.#appender = {
      sublog,
      nextIndex: log.lastIndex + 1,
      durableThrough: (index) => {
        // An entry that `truncateSuffix` removed while it was still being written must not become visible.
        const kept = this.#keptByCuts.length === 0 ? index : Math.min(index, this.#keptByCuts[0]!);
        assert(kept < this.#appender.nextIndex, 'an entry that becomes visible was appended and was not cut off');
        if (kept > log.lastIndex) log.lastIndex = kept;
        log.readers.wake();
      },
      refused: (resolve, error) => {
        this.#order.refuse(resolve, error);
        this.#noteRefusal(error);
      },
    };
  }

  /**
   * Appends one entry of at most 1 MiB, and resolves with its index once it is durable. The bytes are copied before the
   * call returns.
   * @example const index = await log.append(Buffer.from('order 1'));
   * @throws INDEX_TAKEN, FENCED, TOO_LARGE, EARLIER_FAILED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, DEADLINE_BEFORE_SEND,
   * ABORTED, BAD_OPTION, CLOSED. The error's `outcome` says whether the entry may still become durable.
   */
  append(bytes: Uint8Array, options?: AppendOptions): Promise<number> {
    // No append is `async`. A second promise would cost time, and would let a later append resolve before this one.
    const promise = new Promise<number>(captureResolve);
    const resolve = capturedResolve;
    try {
      const conditions = this.#readOptions(options);
      if (Array.isArray(bytes)) throw new ScriptoriumError('BAD_OPTION', 'append takes one entry; use appendBatch');
      checkEntry(bytes);
      this.#append(bytes, 1, ENTRY_HEADER_BYTES + bytes.length, conditions, resolve);
    } catch (refusal) {
      this.#order.refuseInTurn(resolve, refusal);
    }
    return promise;
  }

  /**
   * Appends several entries atomically, and resolves with the index of the first. The entries must fit in 4 MiB,
   * including 56 bytes for the batch's header and 4 bytes for each entry.
   * @example const first = await log.appendBatch([Buffer.from('created'), Buffer.from('paid')], { at: 1 });
   * @throws BAD_OPTION for an empty array; INDEX_TAKEN, FENCED, TOO_LARGE, EARLIER_FAILED, NO_SPACE, TOO_MANY_LOGS,
   * JOURNAL_FAILED, DEADLINE_BEFORE_SEND, ABORTED, CLOSED.
   */
  appendBatch(entries: readonly Uint8Array[], options?: AppendOptions): Promise<number> {
    const promise = new Promise<number>(captureResolve);
    const resolve = capturedResolve;
    try {
      const conditions = this.#readOptions(options);
      const batch: readonly Uint8Array[] = Array.isArray(entries) ? [...entries] : [];
      if (batch.length === 0)
        throw new ScriptoriumError('BAD_OPTION', 'a batch must be an array of at least one entry');
      let bytes = 0;
      for (const entry of batch) {
        checkEntry(entry);
        bytes += ENTRY_HEADER_BYTES + entry.length;
      }
      if (bytes > MAX_BATCH_BYTES - BATCH_HEADER_BYTES) throw tooLarge('a batch', bytes, MAX_BATCH_BYTES);
      this.#append(batch, batch.length, bytes, conditions, resolve);
    } catch (refusal) {
      this.#order.refuseInTurn(resolve, refusal);
    }
    return promise;
  }

  /**
   * Appends several entries from one buffer atomically, and resolves with the index of the first. The buffer holds each
   * entry as a little-endian u32 length followed by its bytes. This is the fastest way to append small entries.
   * @example const first = await log.appendEncoded(Buffer.from('\x02\0\0\0hi\x03\0\0\0you'));
   * @throws BAD_OPTION if an entry is empty or the lengths do not add up to the buffer's; INDEX_TAKEN, FENCED,
   * TOO_LARGE, EARLIER_FAILED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, DEADLINE_BEFORE_SEND, ABORTED, CLOSED.
   */
  appendEncoded(records: Uint8Array, options?: AppendOptions): Promise<number> {
    const promise = new Promise<number>(captureResolve);
    const resolve = capturedResolve;
    try {
      const conditions = this.#readOptions(options);
      checkEncodedSize(records, MAX_BATCH_BYTES - BATCH_HEADER_BYTES);
      this.#append({ section: records }, countEncoded(records), records.length, conditions, resolve);
    } catch (refusal) {
      this.#order.refuseInTurn(resolve, refusal);
    }
    return promise;
  }

  /**
   * True if a producer should await `drained` before it appends more: either `maxPendingBytes` are not durable yet, or
   * a change was refused and has not rejected yet.
   */
  get needsDrain(): boolean {
    return this.#queue.mustWait(1) || this.#order.isStopped;
  }

  /**
   * Resolves when every earlier change has been passed to the disk, and there is room for more. An append that finds no
   * room waits in memory, and only the caller can limit how many do. So a producer that does not await each append
   * should await this method whenever `needsDrain` is true.
   * @example
   *   let last = Promise.resolve(0);
   *   let hasFailed = false;
   *   for await (const record of records) {
   *     if (hasFailed) break;
   *     last = log.append(record);
   *     last.catch(() => (hasFailed = true));
   *     if (log.needsDrain) await log.drained();
   *   }
   *   await last; // If the last append is durable, then all are.
   * @throws EARLIER_FAILED or NO_SPACE if an earlier change of this log is refused; JOURNAL_FAILED, CLOSED.
   */
  drained(): Promise<void> {
    return this.#order.change(null, () => () => undefined, 1);
  }

  /**
   * Makes the caller the only writer of this log. Resolves with the number that its changes must carry as `fence`, once
   * that is durable. From this call's turn on, every change with another number or with none fails with FENCED. The
   * directory's lock keeps other processes out anyway, so a fence is for stores that also run on a replicated log.
   * Release 0.3.0 ignores the fence, and cannot read the snapshot of a log that was acquired.
   * @example await log.append(Buffer.from('mine'), { fence: await log.acquire() });
   * @throws NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, CLOSED.
   */
  acquire(): Promise<number> {
    return this.#order.changeWriter(() => {
      const log = this.#log;
      const hidden = { ...log.hidden, fence: log.hidden.fence + 1 };
      const sublog = snapshotSublog(log.sublog);
      this.#countTowardsLimit();
      this.#logLimit.take(sublog);
      const durable = this.#commit.apply([{ sublog, value: hiddenValueOf(hidden) }]);
      log.hidden = hidden;
      return durable.then(() => hidden.fence);
    });
  }

  /** Makes room if the disk is full. That waits until the group commit, which may be the caller, has returned. */
  #noteRefusal(error: unknown): void {
    if (this.#reclaimer.keepers.size > 0 && codeOf(error) === 'NO_SPACE')
      systemClock.afterThis(() => this.#reclaimer.endHolds());
  }

  #checkFence(fence: number): void {
    const { sublog, hidden } = this.#log;
    if (fence !== hidden.fence) throw fenced(`log ${sublog}`, fence, hidden.fence);
  }

  /**
   * Replaces the log's value, and resolves when that is durable. The value is a small piece of metadata stored beside
   * the entries, such as a Raft term. It may have at most 1 KiB, and all values of a directory at most 2 MiB together.
   * An empty array removes the value.
   * @example await log.setValue(Buffer.from('term 3'));
   * @throws FENCED, TOO_LARGE, EARLIER_FAILED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, BAD_OPTION, CLOSED.
   */
  setValue(value: Uint8Array, options: LogChangeOptions = {}): Promise<void> {
    return this.#order.change(null, () => {
      checkArgument('value', value, BYTES);
      checkChangeOptions(options);
      const { fence = 0 } = options;
      const attached = this.#attach({ value }) as AttachedValue;
      return () => {
        this.#checkFence(fence);
        this.#countTowardsLimit();
        return this.#commit.apply([{ sublog: this.#log.sublog, value: attached.value }], attached.onDurable);
      };
    });
  }

  /**
   * Drops the entries up to and including `index`, and resolves with 0 when that is durable. This works on a full disk
   * too. The disk space comes back in the background, in whole segment files. The appends of the entries need not have
   * resolved yet. The call also drops entries that a snapshot has left to readers.
   * @example await log.truncatePrefix(100); // firstIndex is now 101
   * @throws BEYOND_TAIL if no earlier append has reached `index`, unless `skipAhead` is set; BAD_OPTION if it would
   * leave a gap after a snapshot that is not empty; FENCED, EARLIER_FAILED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED,
   * CLOSED.
   */
  truncatePrefix(index: number, options: SkipOptions = {}): Promise<number> {
    return this.#order.change('shortage', () => {
      checkArgument('index', index, LAST_DROPPED);
      checkSkipOptions(options);
      const { skipAhead = false, fence = 0 } = options;
      return () => {
        this.#checkFence(fence);
        return this.#truncatePrefix(index, skipAhead)?.then(() => 0) ?? 0;
      };
    });
  }

  #truncatePrefix(index: number, skipAhead: boolean): Promise<void> | undefined {
    const log = this.#log;
    // The last entries may not be durable yet. The journal keeps the order, so no crash keeps this change without them.
    const lastIndex = this.#appender.nextIndex - 1;
    if (index > lastIndex && !skipAhead) throw beyondTail(index, lastIndex);
    if (index <= this.#history.durablyDropped) return undefined;
    // An empty snapshot holds no state that the dropped entries could be missing from.
    if (index >= log.firstIndex && (log.hidden.snapshot?.bytes ?? 0) > 0) throw neededBySnapshot(log.firstIndex);
    this.#countTowardsLimit();
    const durable = this.#history.trim(index);
    this.#beginBehind(Math.max(index, log.firstIndex - 1));
    return durable;
  }

  /**
   * Removes the entry `index` and all later entries, even inside a batch, and resolves when that is durable. The next
   * append gets `index`, and need not wait for this call. Entries from `index` on that are still being written are
   * removed too, but the promises of their appends still resolve.
   * @example await log.truncateSuffix(101); // lastIndex is now 100
   * @throws RANGE_GONE if `index` is below `firstIndex`; BEYOND_TAIL if it is above the index of the next append;
   * FENCED, TOO_LARGE, EARLIER_FAILED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, BAD_OPTION, CLOSED.
   */
  truncateSuffix(index: number, options: ValueOptions = {}): Promise<void> {
    return this.#order.change('shortage', () => {
      checkArgument('index', index, INDEX);
      checkValueOptions(options);
      const attached = this.#attach(options);
      const { fence = 0 } = options;
      return () => {
        this.#checkFence(fence);
        return this.#truncateSuffix(index, attached);
      };
    });
  }

  #truncateSuffix(index: number, attached: AttachedValue | undefined): Promise<void> {
    const { sublog, nextIndex } = this.#appender;
    if (index > nextIndex) throw beyondTail(index, nextIndex - 1);
    if (index < this.firstIndex) throw beforeFirst(index, this.firstIndex);
    this.#countTowardsLimit();
    const kept = this.#keptByCuts;
    const durable = this.#commit.apply([{ sublog, truncateFrom: index, value: attached?.value }], () => {
      assert(kept.length > 0, 'a truncation that becomes durable was recorded as pending');
      kept.shift();
      this.#reclaimer.dropped();
      attached?.onDurable();
    });
    kept.push(index - 1);
    for (let at = kept.length - 2; at >= 0 && kept[at]! >= index; at -= 1) kept[at] = index - 1;
    this.#appender.nextIndex = index;
    if (index < nextIndex) this.#log.cut(index);
    this.#log.readers.wake();
    return durable;
  }

  /**
   * Saves a snapshot of your state, drops the entries that it covers, and resolves when that is durable.
   *
   * The log calls `capture` once the earlier changes have settled and the code that awaited them has run. At any other
   * moment, `lastIndex` may be ahead of your state, because many appends become durable at once and their callers
   * continue one by one. `capture` returns the state together with the index of the last entry applied to it. The log
   * copies the pieces at once, unless they are `immutable`, and writes them while appends continue. One atomic step then
   * replaces the previous snapshot and drops the entries. Reading the snapshot yields the same pieces, but splits those
   * above 1 MiB.
   *
   * Calls may overlap. A call waits for the earlier ones, and saves nothing if their snapshot is as new as its own
   * would be. Nor does a call save anything if the log has a newer snapshot.
   * @example
   *   const index = await log.append(Buffer.from(JSON.stringify([key, value])));
   *   state.map.set(key, value);
   *   state.index = index;
   *   if (index - log.firstIndex >= 50)
   *     await log.saveSnapshot(() => ({ index: state.index, pieces: [Buffer.from(JSON.stringify([...state.map]))] }));
   * @throws Any error of `capture` or its pieces; BEYOND_TAIL if the index is above `lastIndex`; RANGE_GONE if
   * `truncateSuffix` removes the entry at the index, or if the entry after it was already dropped; FENCED, NO_SPACE,
   * TOO_LARGE, TOO_MANY_LOGS, JOURNAL_FAILED, BAD_OPTION, CLOSED.
   */
  async saveSnapshot(capture: () => CapturedState, options: SkipOptions = {}): Promise<void> {
    checkArgument('capture', capture, CAPTURE);
    checkSkipOptions(options);
    if (this.#queue.isClosed) throw this.#commit.refusal ?? closed();
    const { skipAhead = false, fence = 0 } = options;
    const savedBefore = this.#snapshotsSaved;
    const earlierSnapshots = this.#snapshotsEnded;
    const turn = new Promise<SnapshotTurn>((resolve) =>
      this.#queue.inTurn(0, () => resolve({ cuts: new CutWatch(this.#log), lastIndex: this.#appender.nextIndex - 1 })),
    );
    const earlierChanges = new Promise<void>((resolve) => this.#queue.afterEarlier(resolve));
    const isCovered = (index: number): boolean => this.#snapshotsSaved > savedBefore && index < this.firstIndex;
    const save = async (): Promise<void> => {
      const [called] = await Promise.all([turn, earlierChanges, earlierSnapshots]);
      this.#checkFence(fence);
      if (!skipAhead && isCovered(called.lastIndex)) return;
      // Appends may have resolved in this very tick. Their callers have all run before the next tick begins.
      await new Promise<void>((resolve) => systemClock.soon(resolve));
      if (this.#commit.refusal !== null) throw this.#commit.refusal;
      await withCapturedState(capture, async (captured) => {
        if (isCovered(captured.index) || captured.index < (this.snapshot?.index ?? 0)) return;
        await this.#writeSnapshot(captured, this.#snapshotCheck(captured.index, called, skipAhead, fence));
      });
    };
    const saved = save();
    this.#snapshotsEnded = saved.catch(() => {});
    await saved;
  }

  async #writeSnapshot(captured: CapturedState, check: () => void): Promise<void> {
    const { index } = captured;
    const pieces = storedPiecesOf(captured);
    // The pieces are stored as the entries of a second, hidden log (see log-snapshots.ts).
    const hidden = snapshotSublog(this.#log.sublog);
    check();
    this.#countTowardsLimit();
    this.#logLimit.take(hidden);
    try {
      const stored = await writePieces(hidden, this.#journal.sublog(hidden).tail.index + 1, pieces, (batch) => {
        check();
        return this.#commit.apply([{ sublog: hidden, batch }]);
      });
      check();
      const durable = this.#history.switchTo(stored, index);
      this.#beginBehind(index);
      await durable;
      this.#snapshotsSaved += 1;
    } catch (error) {
      void discardUnfinished(this.#journal, this.#commit, hidden);
      this.#reclaimer.dropped();
      this.#noteRefusal(error);
      throw error;
    }
  }

  /**
   * Returns a function that throws if a snapshot cannot be saved at `index`. `saveSnapshot` calls that function
   * repeatedly, because the log may be truncated or acquired while the snapshot is being written.
   */
  #snapshotCheck(index: number, called: SnapshotTurn, skipAhead: boolean, fence: number): () => void {
    const log = this.#log;
    const { lastIndex } = log;
    return () => {
      this.#checkFence(fence);
      called.cuts.catchUp(index);
      // A skip must not drop an entry that was appended after `saveSnapshot` was called.
      const hasNewEntries = this.#appender.nextIndex > Math.max(called.lastIndex + 1, log.firstIndex);
      if (index > lastIndex && (!skipAhead || hasNewEntries)) throw beyondTail(index, lastIndex);
      if (index < log.firstIndex - 1) throw gapAfterSnapshot(index, log.firstIndex);
    };
  }

  /** Shows readers that the entries through `index` were dropped. */
  #beginBehind(index: number): void {
    const log = this.#log;
    assert(index >= log.firstIndex - 1, 'the start of a log never moves backwards');
    log.firstIndex = index + 1;
    if (index > log.lastIndex) {
      log.lastIndex = index;
      this.#appender.nextIndex = Math.max(this.#appender.nextIndex, index + 1);
      this.#log.readers.wake();
    }
    assert(log.lastIndex < this.#appender.nextIndex, 'the next append follows the last visible entry');
  }

  /**
   * Copies the option `value`, if it is given. Returns the copy, and a callback `onDurable` that makes the copy visible
   * to readers. That callback must be called once the value is durable.
   */
  #attach(options: ValueOptions | undefined): AttachedValue | undefined {
    if (options?.value === undefined) return undefined;
    const value = new Uint8Array(options.value);
    const onDurable = (): void => {
      this.#log.value = value;
    };
    return { value, onDurable };
  }

  /** Validates and copies the options of an append. */
  #readOptions(options: AppendOptions | undefined): Conditions | undefined {
    if (options === undefined) return undefined;
    checkAppendOptions(options);
    return { at: options.at, fence: options.fence ?? 0, signal: options.signal, attached: this.#attach(options) };
  }

  /** Stages a validated append, or makes it wait for room. Throws if it is refused. */
  #append(entries: Entries, count: number, bytes: number, conditions: Conditions | undefined, resolve: Resolve): void {
    let chain: Chain | null = null;
    if (conditions?.at === undefined) this.#order.enter(null);
    else chain = this.#order.enterChain(conditions.at, count, conditions.fence);
    checkNotAborted(conditions?.signal);
    if (this.#order.mustWait(bytes, chain)) this.#stageLater(copied(entries), count, bytes, conditions, chain, resolve);
    else {
      this.#admit(count, conditions, chain);
      const settle = conditions?.signal === undefined ? resolve : orAborted(resolve, conditions.signal);
      this.#commit.append(this.#appender, entries, count, settle, conditions?.attached);
    }
  }

  #stageLater(
    entries: Entries,
    count: number,
    bytes: number,
    conditions: Conditions | undefined,
    chain: Chain | null,
    resolve: Resolve,
  ): void {
    const settle = conditions?.signal === undefined ? resolve : orAborted(resolve, conditions.signal);
    this.#order.wait(bytes, settle, () => {
      this.#admit(count, conditions, chain);
      this.#commit.append(this.#appender, entries, count, settle, conditions?.attached);
    });
  }

  /** Throws unless an append whose turn has come may be staged. */
  #admit(count: number, conditions: Conditions | undefined, chain: Chain | null): void {
    this.#checkFence(conditions?.fence ?? 0);
    if (conditions?.attached !== undefined) this.#commit.submit();
    const { nextIndex } = this.#appender;
    if (chain === null) this.#order.check(null);
    else this.#order.checkIndex(chain, conditions!.at!, nextIndex);
    // A log can run out of indexes, because the option `skipAhead` can move it to any index.
    if (nextIndex + count > Number.MAX_SAFE_INTEGER)
      throw new ScriptoriumError('TOO_LARGE', 'an entry would get an index above 2^53 - 2; use another log');
    this.#countTowardsLimit();
  }

  /** Counts this log towards the directory's limit at its first write. Throws TOO_MANY_LOGS. */
  #countTowardsLimit(): void {
    if (this.#isCounted) return;
    this.#logLimit.take(this.#log.sublog);
    this.#isCounted = true;
  }
}

/**
 * Drops the pieces of an unfinished snapshot. A snapshot's pieces are stored as entries of a hidden sublog, whose
 * number is `hidden`. If the journal refuses the change, the pieces stay until the next snapshot is saved or the
 * directory is reopened.
 */
export async function discardUnfinished(journal: Journal, commit: TickCommit, hidden: number): Promise<void> {
  try {
    const change = dropUnfinished(hidden, journal.sublog(hidden));
    if (change !== null) await commit.apply([change]);
  } catch (error) {
    if (!isScriptoriumError(error)) throw error;
  }
}

const tooLarge = (what: string, bytes: number, limit: number): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `${what} has ${bytes} bytes; the limit is ${limit}`);

function checkEntry(entry: unknown): void {
  if (!isBytes(entry)) throw new ScriptoriumError('BAD_OPTION', 'an entry must be a Uint8Array that is not detached');
  if (entry.length > MAX_ENTRY_BYTES) throw tooLarge('an entry', entry.length, MAX_ENTRY_BYTES);
}
