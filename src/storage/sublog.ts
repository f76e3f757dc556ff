/**
 * Implements the methods that change one numbered log of a `DurableLog`, and `follow`, which waits for new entries.
 * This file validates each call and passes it to `TickCommit`, the group commit that all logs of the directory share.
 * Readers see a new entry only when it is durable, but they see a truncation immediately.
 */
import { types } from 'node:util';
import { isBytes } from '../base/bytes.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { BOOLEAN, checkArgument, INDEX, integer, optionsCheck, rule, SIGNAL } from '../base/options.ts';
import { assert } from '../core/assert.ts';
import { MAX_BATCH_BYTES, MAX_ENTRY_BYTES } from '../core/limits.ts';
import { BATCH_HEADER_BYTES } from '../wire/batch/batch.ts';
import { checkEncodedSize, countEncoded } from '../wire/batch/encoded-records.ts';
import { ENTRY_HEADER_BYTES } from '../wire/batch/entries.ts';
import type { Journal } from './journal.ts';
import { type LogEntry, LogReader, readForwards } from './log-reader.ts';
import {
  dropThrough,
  dropUnfinished,
  type StoredSnapshot,
  snapshotSublog,
  switchTo,
  writePieces,
} from './log-snapshots.ts';
import { CutWatch, LogState } from './log-state.ts';
import type { Reclaimer } from './reclaimer.ts';
import type { Appender, AttachedValue, TickCommit } from './tick-commit.ts';

/** Options of `truncateSuffix`, and of appends. */
export interface ValueOptions {
  /**
   * Also replaces the small value stored beside the log, atomically with this call. See `setValue` for the limits.
   * @defaultValue the value is not changed
   */
  readonly value?: Uint8Array;
}

/** Options of `append`, `appendBatch` and `appendEncoded`. */
export interface AppendOptions extends ValueOptions {
  /**
   * Appends only if the first new entry would get this index. Otherwise the call rejects with INDEX_TAKEN, and the
   * error has `nextIndex`. Use it for optimistic concurrency: if several callers read the log and then append at the
   * same index, only the first succeeds.
   * @defaultValue any index
   */
  readonly at?: number;
  /** An abort ends the wait with the error ABORTED. The entry may still become durable. */
  readonly signal?: AbortSignal;
}

/** Options of `saveSnapshot`. */
export interface SnapshotOptions {
  /**
   * Allows a snapshot whose index is above `lastIndex`, such as one that a Raft leader sends to a follower that lags.
   * All entries are dropped, and the next entry gets the index after the snapshot's. No append may be pending, and none
   * may be started until the snapshot is saved.
   * @defaultValue false
   */
  readonly skipAhead?: boolean;
}

/** Options of `follow`. */
export interface FollowOptions {
  /**
   * Index of the first entry that is wanted.
   * @defaultValue `firstIndex`
   */
  readonly from?: number;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
}

const BYTES = rule('a Uint8Array that is not detached', isBytes);
const PIECES = rule(
  'an iterable or a stream of Uint8Arrays, such as [bytes]',
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    !types.isUint8Array(value) &&
    (Symbol.iterator in value || Symbol.asyncIterator in value),
);
const checkAppendOptions = optionsCheck<AppendOptions>({ at: INDEX, signal: SIGNAL, value: BYTES });
const checkValueOptions = optionsCheck<ValueOptions>({ value: BYTES });
const checkSnapshotOptions = optionsCheck<SnapshotOptions>({ skipAhead: BOOLEAN });
const checkFollowOptions = optionsCheck<FollowOptions>({ from: INDEX, signal: SIGNAL });
const LAST_DROPPED = integer(0);

/**
 * A copy of an append's options. An append must make this copy before it validates its entries. Otherwise a getter in
 * the caller's options could change an entry that was already validated.
 * `appendBatch` copies its array of entries for the same reason.
 */
interface Conditions {
  readonly at: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly attached: AttachedValue | undefined;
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

/** Readers that wait for a log to change. */
class WaitingReaders {
  readonly #wakers = new Set<() => void>();

  /** Resolves when the log changes or `signal` is aborted. The caller must check which of the two happened. */
  wait(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#wakers.delete(wake);
        signal?.removeEventListener('abort', wake);
        resolve();
      };
      this.#wakers.add(wake);
      signal?.addEventListener('abort', wake);
    });
  }

  wake(): void {
    if (this.#wakers.size === 0) return;
    for (const wake of [...this.#wakers]) wake();
  }
}

/** Settles like `promise`, but rejects with ABORTED if `signal` is aborted first. This does not undo the append. */
function orAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      const message = 'the caller stopped waiting; the append may still become durable';
      reject(new ScriptoriumError('ABORTED', message, { cause: signal.reason }));
    };
    signal.addEventListener('abort', abort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

/**
 * One numbered log of a `DurableLog`. Changes take effect in the order of the calls, whether or not they are awaited.
 */
export class Sublog extends LogReader {
  readonly #log: LogState;
  readonly #journal: Journal;
  readonly #commit: TickCommit;
  readonly #logLimit: LogCountLimit;
  readonly #reclaimer: Reclaimer;
  readonly #readers = new WaitingReaders();
  readonly #appender: Appender;
  /**
   * For each `truncateSuffix` that is not durable yet, oldest first: the highest index that survives this truncation
   * and all later ones. For example, `truncateSuffix(10)` gives [9]. A following `truncateSuffix(5)` makes that [4, 4].
   */
  readonly #keptByCuts: number[] = [];
  /** The `firstIndex` that the log would have after a crash. It advances only when a drop of entries is durable. */
  #durableFirstIndex: number;
  /** True once this log counts towards the directory's limit on the number of logs. */
  #isCounted = false;
  #isSavingSnapshot = false;

  /** @internal */
  constructor(sublog: number, journal: Journal, commit: TickCommit, logLimit: LogCountLimit, reclaimer: Reclaimer) {
    const log = new LogState(journal, sublog);
    super(log);
    this.#log = log;
    this.#journal = journal;
    this.#commit = commit;
    this.#logLimit = logLimit;
    this.#reclaimer = reclaimer;
    this.#durableFirstIndex = log.firstIndex;
    this.#appender = {
      sublog,
      nextIndex: log.lastIndex + 1,
      durableThrough: (index) => {
        // An entry that `truncateSuffix` removed while it was still being written must not become visible.
        const kept = this.#keptByCuts.length === 0 ? index : Math.min(index, this.#keptByCuts[0]!);
        assert(kept < this.#appender.nextIndex, 'an entry that becomes visible was appended and was not cut off');
        if (kept > log.lastIndex) log.lastIndex = kept;
        this.#readers.wake();
      },
    };
  }

  /**
   * Appends one entry of at most 1 MiB, and resolves with its index once it is durable. The bytes are copied before the
   * call returns.
   * @example const index = await log.append(Buffer.from('order 1'));
   * @throws INDEX_TAKEN, TOO_LARGE, OVERLOADED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, DEADLINE_BEFORE_SEND, ABORTED,
   * BAD_OPTION, CLOSED. The error's `outcome` says whether the entry may still become durable.
   */
  append(bytes: Uint8Array, options?: AppendOptions): Promise<number> {
    let conditions: Conditions | undefined;
    try {
      conditions = this.#readOptions(options);
      if (Array.isArray(bytes)) throw new ScriptoriumError('BAD_OPTION', 'append takes one entry; use appendBatch');
      checkEntry(bytes);
      this.#checkConditions(conditions);
      this.#countTowardsLimit();
    } catch (refusal) {
      return Promise.reject(refusal); // This method is not `async`, because that would cost a second promise.
    }
    return orAborted(this.#commit.append(this.#appender, bytes, conditions?.attached), conditions?.signal);
  }

  /**
   * Appends several entries atomically, and resolves with the index of the first. The entries must fit in 4 MiB,
   * including 56 bytes for the batch's header and 4 bytes for each entry.
   * @example const first = await log.appendBatch([Buffer.from('created'), Buffer.from('paid')], { at: 1 });
   * @throws BAD_OPTION for an empty array; INDEX_TAKEN, TOO_LARGE, OVERLOADED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED,
   * DEADLINE_BEFORE_SEND, ABORTED, CLOSED.
   */
  async appendBatch(entries: readonly Uint8Array[], options?: AppendOptions): Promise<number> {
    const conditions = this.#readOptions(options);
    const batch: readonly Uint8Array[] = Array.isArray(entries) ? [...entries] : [];
    const count = batch.length;
    if (count === 0) throw new ScriptoriumError('BAD_OPTION', 'a batch must be an array of at least one entry');
    let bytes = 0;
    for (const entry of batch) {
      checkEntry(entry);
      bytes += ENTRY_HEADER_BYTES + entry.length;
    }
    this.#checkConditions(conditions);
    if (bytes > MAX_BATCH_BYTES - BATCH_HEADER_BYTES) throw tooLarge('a batch', bytes, MAX_BATCH_BYTES);
    this.#countTowardsLimit();
    const last = await orAborted(
      this.#commit.appendBatch(this.#appender, batch, bytes, conditions?.attached),
      conditions?.signal,
    );
    return last - count + 1;
  }

  /**
   * Appends several entries from one buffer atomically, and resolves with the index of the first. The buffer holds each
   * entry as a little-endian u32 length followed by its bytes. This is the fastest way to append small entries.
   * @example const first = await log.appendEncoded(Buffer.from('\x02\0\0\0hi\x03\0\0\0you'));
   * @throws BAD_OPTION if an entry is empty or the lengths do not add up to the buffer's; INDEX_TAKEN, TOO_LARGE,
   * OVERLOADED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, DEADLINE_BEFORE_SEND, ABORTED, CLOSED.
   */
  async appendEncoded(records: Uint8Array, options?: AppendOptions): Promise<number> {
    const conditions = this.#readOptions(options);
    checkEncodedSize(records, MAX_BATCH_BYTES - BATCH_HEADER_BYTES);
    const count = countEncoded(records);
    this.#checkConditions(conditions);
    this.#countTowardsLimit();
    const last = await orAborted(
      this.#commit.appendSection(this.#appender, records, count, conditions?.attached),
      conditions?.signal,
    );
    return last - count + 1;
  }

  /**
   * Replaces the log's value, and resolves when that is durable. The value is a small piece of metadata stored beside
   * the entries, such as a Raft term. It may have at most 1 KiB, and all values of a directory at most 2 MiB together.
   * An empty array removes the value.
   * @example await log.setValue(Buffer.from('term 3'));
   * @throws TOO_LARGE, OVERLOADED, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, BAD_OPTION, CLOSED.
   */
  async setValue(value: Uint8Array): Promise<void> {
    checkArgument('value', value, BYTES);
    this.#countTowardsLimit();
    await this.#commit.apply([{ sublog: this.#log.sublog, value }], this.#attach({ value })?.onDurable);
  }

  /**
   * Yields entries in order and waits for new ones, until `signal` is aborted or the log is closed.
   * @example for await (const { index, bytes } of log.follow({ from: 2, signal })) console.log(index, bytes);
   * @throws RANGE_GONE if the entry to yield next was dropped. RANGE_GONE with `nextIndex` if `truncateSuffix` removed
   * an entry that the iteration has already passed. CORRUPT, IO_ERROR, JOURNAL_FAILED, BAD_OPTION.
   */
  follow(options: FollowOptions = {}): AsyncGenerator<LogEntry, void, undefined> {
    checkFollowOptions(options);
    const { from = this.firstIndex, signal } = options;
    const commit = this.#commit;
    return readForwards(this.#log, new CutWatch(this.#log), from, Number.POSITIVE_INFINITY, {
      isStopped: () => signal?.aborted === true || commit.refusal?.code === 'CLOSED',
      changed: () => (commit.refusal === null ? this.#readers.wait(signal) : Promise.reject(commit.refusal)),
    });
  }

  /**
   * Drops the entries up to and including `index`, and resolves when that is durable. This works on a full disk too.
   * The disk space comes back in the background, in whole segment files.
   * @example await log.truncatePrefix(100); // firstIndex is now 101
   * @throws BEYOND_TAIL if `index` is above `lastIndex`; BAD_OPTION if it would leave a gap after the log's snapshot;
   * NO_SPACE, JOURNAL_FAILED, CLOSED.
   */
  async truncatePrefix(index: number): Promise<void> {
    checkArgument('index', index, LAST_DROPPED);
    const log = this.#log;
    if (index > log.lastIndex) throw beyondTail(index, log.lastIndex);
    if (this.#commit.refusal !== null) throw this.#commit.refusal;
    if (index < this.#durableFirstIndex) return;
    if (index >= log.firstIndex && log.snapshot !== null) {
      const message = `the snapshot needs the entries from ${log.firstIndex} on; use \`saveSnapshot\` to drop them`;
      throw new ScriptoriumError('BAD_OPTION', message);
    }
    await this.#dropThrough(Math.max(index, log.firstIndex - 1));
  }

  /**
   * Removes the entry `index` and all later entries, even inside a batch, and resolves when that is durable. The next
   * append gets `index`, and need not wait for this call. Entries from `index` on that are still being written are
   * removed too, but the promises of their appends still resolve.
   * @example await log.truncateSuffix(101); // lastIndex is now 100
   * @throws RANGE_GONE if `index` is below `firstIndex`; BEYOND_TAIL if it is above the index of the next append;
   * TOO_LARGE, NO_SPACE, TOO_MANY_LOGS, JOURNAL_FAILED, BAD_OPTION, CLOSED.
   */
  async truncateSuffix(index: number, options: ValueOptions = {}): Promise<void> {
    checkArgument('index', index, INDEX);
    checkValueOptions(options);
    const attached = this.#attach(options);
    this.#commit.submit();
    const { sublog, nextIndex } = this.#appender;
    if (index > nextIndex) throw beyondTail(index, nextIndex - 1);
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
    this.#readers.wake();
    await durable;
  }

  /**
   * Saves a snapshot. `pieces` must hold your state after the entry `index`. The pieces are streamed to the disk while
   * appends continue. One atomic step then replaces the previous snapshot and drops the entries through `index`.
   * Resolves when that step is durable. Reading the snapshot yields the same pieces, but splits those above 1 MiB.
   * @example await log.saveSnapshot(log.lastIndex, [Buffer.from('3 orders')]);
   * @throws Any error of `pieces`; BEYOND_TAIL if `index` is above `lastIndex`; RANGE_GONE if `truncateSuffix` removes
   * the entry `index`, or if the entry `index + 1` was already dropped; OVERLOADED while this log saves another
   * snapshot; NO_SPACE, TOO_LARGE, TOO_MANY_LOGS, JOURNAL_FAILED, BAD_OPTION, CLOSED.
   */
  async saveSnapshot(
    index: number,
    pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
    options: SnapshotOptions = {},
  ): Promise<void> {
    checkArgument('index', index, LAST_DROPPED);
    checkArgument('pieces', pieces, PIECES);
    checkSnapshotOptions(options);
    if (this.#isSavingSnapshot)
      throw new ScriptoriumError('OVERLOADED', 'this log is saving another snapshot; wait until it is saved');
    // The pieces are stored as the entries of a second, hidden log (see log-snapshots.ts).
    const hidden = snapshotSublog(this.#log.sublog);
    const check = this.#snapshotCheck(index, options);
    check();
    this.#countTowardsLimit();
    this.#logLimit.take(hidden);
    this.#isSavingSnapshot = true;
    try {
      const stored = await writePieces(hidden, this.#journal.sublog(hidden).tail.index + 1, pieces, (batch) => {
        check();
        return this.#commit.apply([{ sublog: hidden, batch }]);
      });
      check();
      await this.#dropThrough(index, stored);
    } catch (error) {
      void discardUnfinished(this.#journal, this.#commit, hidden);
      this.#reclaimer.dropped();
      throw error;
    } finally {
      this.#isSavingSnapshot = false;
    }
  }

  /**
   * Returns a function that throws if a snapshot cannot be saved at `index`. `saveSnapshot` calls that function
   * repeatedly, because the log may be truncated while the snapshot is being written.
   */
  #snapshotCheck(index: number, { skipAhead = false }: SnapshotOptions): () => void {
    const log = this.#log;
    const { lastIndex } = log;
    const cuts = new CutWatch(log);
    return () => {
      cuts.catchUp(index);
      const maySkip = skipAhead && this.#appender.nextIndex === lastIndex + 1;
      if (index > lastIndex && !maySkip) throw beyondTail(index, lastIndex);
      if (index >= log.firstIndex - 1) return;
      const message = `a snapshot at ${index} would leave a gap: the log begins with ${log.firstIndex}`;
      throw new ScriptoriumError('RANGE_GONE', message);
    };
  }

  /** Drops the entries through `index`. The same atomic step makes `snapshot`, if given, the log's snapshot. */
  #dropThrough(index: number, snapshot?: StoredSnapshot): Promise<void> {
    const log = this.#log;
    assert(index >= log.firstIndex - 1, 'the start of a log never moves backwards');
    const changes = [dropThrough(log.sublog, index)];
    if (snapshot !== undefined) changes.push(switchTo(snapshotSublog(log.sublog), snapshot));
    const durable = this.#commit.apply(changes, () => {
      this.#durableFirstIndex = index + 1;
      this.#reclaimer.dropped();
    });
    if (snapshot !== undefined) log.snapshot = snapshot;
    log.firstIndex = index + 1;
    if (index > log.lastIndex) {
      log.lastIndex = index;
      this.#appender.nextIndex = index + 1;
      this.#readers.wake();
    }
    assert(log.lastIndex < this.#appender.nextIndex, 'the next append follows the last visible entry');
    return durable;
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
    return { at: options.at, signal: options.signal, attached: this.#attach(options) };
  }

  /** Throws if the next entry would not get the index `at`, or if the signal is aborted. */
  #checkConditions(conditions: Conditions | undefined): void {
    if (conditions === undefined) return;
    // An append with a value needs a batch of its own, so submit the appends that are already collected.
    if (conditions.attached !== undefined) this.#commit.submit();
    const { nextIndex } = this.#appender;
    const { at = nextIndex, signal } = conditions;
    if (at !== nextIndex)
      throw new ScriptoriumError('INDEX_TAKEN', `the next entry gets index ${nextIndex}, not ${at}`, { nextIndex });
    if (signal?.aborted === true)
      throw new ScriptoriumError('DEADLINE_BEFORE_SEND', 'the call was aborted before anything was appended');
  }

  /** Counts this log towards the directory's limit at its first write. Throws TOO_MANY_LOGS. */
  #countTowardsLimit(): void {
    if (this.#isCounted) return;
    this.#logLimit.take(this.#log.sublog);
    this.#isCounted = true;
  }

  /**
   * Call this when the journal has failed or was closed, to wake the waiting readers.
   * @internal
   */
  wakeReaders(): void {
    this.#readers.wake();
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

const beyondTail = (index: number, lastIndex: number): ScriptoriumError =>
  new ScriptoriumError('BEYOND_TAIL', `index ${index} is beyond the last entry, ${lastIndex}`);

const tooLarge = (what: string, bytes: number, limit: number): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `${what} has ${bytes} bytes; the limit is ${limit}`);

function checkEntry(entry: unknown): void {
  if (!isBytes(entry)) throw new ScriptoriumError('BAD_OPTION', 'an entry must be a Uint8Array that is not detached');
  if (entry.length > MAX_ENTRY_BYTES) throw tooLarge('an entry', entry.length, MAX_ENTRY_BYTES);
}
