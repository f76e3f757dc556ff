/**
 * Reads one log of a `DurableLog` or a `ReadOnlyLog`: single entries, ranges in either direction, and its snapshot.
 *
 * Reads are asynchronous, so `truncateSuffix` may remove the newest entries during a read. That is called a cut. A
 * reader never mixes entries that a cut removed with the entries that replaced them. It detects cuts with a `CutWatch`:
 * - `isBehind` is true after a new cut.
 * - `catchUp(index)` resets `isBehind`, and throws RANGE_GONE if a new cut removed the entry `index`.
 */
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { flattened } from '../base/flattened.ts';
import { interruptible, untilAborted } from '../base/interruptible.ts';
import { BOOLEAN, checkArgument, FUNCTION, INDEX, integer, optionsCheck, SIGNAL } from '../base/options.ts';
import { assert } from '../core/assert.ts';
import { BatchCursor } from '../wire/batch/batch-cursor.ts';
import { codeOf } from './file-errors.ts';
import {
  BATCH_ENTRIES,
  beforeFirst,
  beyondTail,
  closed,
  type LogEntry,
  type LogFollowOptions,
  type LogReadOptions,
  type LogSummary,
  type ReadableLog,
  type SavedSnapshot,
} from './log.ts';
import { type StoredSnapshot, snapshotSublog } from './log-snapshots.ts';
import { CutWatch, type LogState } from './log-state.ts';
import type { Logs } from './logs.ts';
import type { PieceGroups } from './snapshot-holds.ts';

/** Consecutive entries of one log. */
export interface EntryRange {
  /** The number of the log. */
  readonly sublog: number;
  /** Present if the range is in a snapshot of this log. `from` and `to` then count stored pieces, not entries. */
  readonly inSnapshot?: true;
  /** Index of the first entry. */
  readonly from: number;
  /** Index of the last entry. */
  readonly to: number;
}

/** What a reader does about entries that a repair has marked as lost. */
export interface LostOptions {
  /**
   * Called for lost entries at their turn, after which the iteration goes on. Without this function, the iteration throws
   * ENTRIES_LOST there. Damage that no repair has marked always throws CORRUPT.
   */
  readonly onLost?: (range: EntryRange) => void;
}

/** Options of `read`. Entries that are passed to `onLost` count towards `limit`. */
export interface ReadOptions extends LogReadOptions, LostOptions {}

/** Options of `follow`. */
export interface FollowOptions extends LogFollowOptions, LostOptions {}

/** What `readAll` yields. */
export interface SublogEntry extends LogEntry {
  /** The number of the entry's log. */
  readonly sublog: number;
}

/** The snapshot of a log on one disk. Each piece is verified against its checksum. */
export interface LogSnapshot extends SavedSnapshot {
  /**
   * Iterates over the pieces, like the snapshot itself, but can go on after pieces that a repair has marked as lost.
   * @example const pieces = log.snapshot?.read({ onLost: (lost) => console.log('lost', lost) });
   */
  read(options?: LostOptions): AsyncGenerator<Buffer, void, undefined>;
}

type Entries<Entry = LogEntry> = AsyncGenerator<Entry, void, undefined>;
/** Entries of one chunk of batches. A group reports lost entries only before its first entry. */
type Group<Entry = LogEntry> = Generator<Entry, void, undefined>;
/** Where an entry lies in its chunk. */
type Place = Pick<BatchCursor, 'index' | 'start' | 'end'>;

const checkLostOptions = optionsCheck<LostOptions>({ onLost: FUNCTION });
const checkReadOptions = optionsCheck<ReadOptions>({
  from: INDEX,
  limit: integer(1),
  reverse: BOOLEAN,
  onLost: FUNCTION,
});
const checkFollowOptions = optionsCheck<FollowOptions>({ from: INDEX, signal: SIGNAL, onLost: FUNCTION });
const ANY_INDEX = integer(0);

/** Names a range of entries in a message. */
export function describeRange({ sublog, inSnapshot, from, to }: EntryRange): string {
  const [one, many] = inSnapshot ? ['piece', 'pieces'] : ['entry', 'entries'];
  const numbers = from === to ? `${one} ${from}` : `${many} ${from} to ${to}`;
  return `${numbers} of ${inSnapshot ? 'the snapshot of ' : ''}log ${sublog}`;
}

/** Returns what a user can do about damage in the directory of a `DurableLog`. */
export const wayOutOfDamage = (directory: string): string =>
  `restore a backup, or see what a repair would lose with \`planRepair\` or \`scriptorium repair --dir ${directory}\``;

/** Adds the remedy to an error about damage. */
function explained({ source }: Logs, cause: unknown): unknown {
  if (!isScriptoriumError(cause) || cause.code !== 'CORRUPT') return cause;
  return new ScriptoriumError('CORRUPT', `${cause.message}; ${wayOutOfDamage(source.directory)}`, { cause });
}

function checkOpen({ source }: Logs): void {
  if (source.isClosed()) throw closed();
}

function reportLost(range: EntryRange, { onLost }: LostOptions): void {
  if (onLost === undefined) {
    const remedy = 'an iteration with the option `onLost` goes on behind that';
    throw new ScriptoriumError('ENTRIES_LOST', `a repair has marked ${describeRange(range)} as lost; ${remedy}`);
  }
  onLost(range);
}

/** Yields entries in order. If `isFollowing` is set, waits at the end of the log for further entries. */
function readForwards(
  logs: Logs,
  log: LogState,
  options: ReadOptions & FollowOptions,
  isFollowing: boolean,
): Entries<Group> {
  const progress = { position: 0 };
  const groups = groupsForwards(logs, log, options, isFollowing, progress);
  return logs.holds.alongEntries(log.sublog, options, groups, () => progress.position);
}

/** Sets `progress.position` to the index of the last entry that it has yielded. */
async function* groupsForwards(
  logs: Logs,
  log: LogState,
  options: ReadOptions & FollowOptions,
  isFollowing: boolean,
  progress: { position: number },
): Entries<Group> {
  if (!isFollowing) checkOpen(logs);
  const { source, reads } = logs;
  const { sublog } = log;
  const { from = log.firstIndex, limit = Number.POSITIVE_INFINITY, signal } = options;
  const cuts = new CutWatch(log);
  const isStopped = (): boolean => isFollowing && (signal?.aborted === true || source.isClosed());
  let next = from;
  let last = isFollowing ? Number.POSITIVE_INFINITY : Math.min(log.lastIndex, from + limit - 1);
  const isBeyondTail = (): boolean => next > log.lastIndex + 1 && !cuts.isBehind && !isStopped();
  if (isFollowing && isBeyondTail()) await source.refresh?.();
  if (isBeyondTail()) throw beyondTail(next, log.lastIndex);
  let refreshedAt = 0;
  /** True if the last group has ended in front of lost entries, so that its chunk needs another group. */
  let isAtLost = false;
  function* entriesOf(cursor: BatchCursor, end: number): Group {
    const first = next;
    isAtLost = false;
    while (cursor.next() && cursor.index <= end && !cuts.isBehind && !isStopped()) {
      if (cursor.index < next) continue;
      isAtLost = cursor.isLost && next > first;
      if (isAtLost) return;
      assert(cursor.index === next, 'a read leaves no entry out');
      next = (cursor.isLost ? Math.min(cursor.lastInBatch, end) : cursor.index) + 1;
      progress.position = next - 1;
      if (cursor.isLost) reportLost({ sublog, from: cursor.index, to: next - 1 }, options);
      else yield { index: cursor.index, bytes: cursor.keep() };
    }
  }
  while (next <= last && !isStopped()) {
    if (cuts.isBehind) {
      // Throws if a cut has removed `next - 1`, the entry yielded last. `kept` is the highest index that survived.
      const kept = cuts.catchUp(next - 1);
      if (!isFollowing) last = Math.min(last, kept);
    } else if (next > log.lastIndex) await source.changed(log, signal);
    else {
      // The journal can return a new entry shortly before `log.lastIndex` is raised to it. Do not yield it yet.
      const end = Math.min(last, log.lastIndex);
      try {
        for await (const chunk of reads.chunksOf(sublog, next, end)) {
          do yield entriesOf(new BatchCursor(chunk), end);
          while (isAtLost);
          if (cuts.isBehind || isStopped()) break;
        }
      } catch (error) {
        // A cut or a close may be the cause. The next round handles both.
        if (isScriptoriumError(error) && (cuts.isBehind || isStopped())) continue;
        const mayHaveMoved = isFollowing && source.refresh !== undefined && codeOf(error) === 'RANGE_GONE';
        if (!mayHaveMoved || refreshedAt === next) throw explained(logs, error);
        refreshedAt = next;
        await source.refresh?.();
      }
    }
  }
}

/** Yields entries in reverse. Throws RANGE_GONE if a cut removes the newest of them during the read. */
async function* readBackwards(logs: Logs, log: LogState, options: ReadOptions): Entries<Group> {
  checkOpen(logs);
  const { sublog, firstIndex, lastIndex } = log;
  const { from: wanted = Number.POSITIVE_INFINITY, limit = Number.POSITIVE_INFINITY } = options;
  const from = Math.min(wanted, lastIndex);
  if (wanted < firstIndex) throw beforeFirst(wanted, firstIndex);
  const to = Math.max(firstIndex, from - limit + 1);
  if (from < to) return;
  const cuts = new CutWatch(log);
  let next = from;
  function* entriesOf(cursor: BatchCursor, found: (Place | EntryRange)[]): Group {
    for (let entry = found.pop(); entry !== undefined; entry = found.pop()) {
      cuts.catchUp(from);
      if ('index' in entry) yield { index: entry.index, bytes: cursor.keep(entry.start, entry.end) };
      else reportLost(entry, options);
      if (found.length > 0 && !('index' in found.at(-1)!)) return;
    }
  }
  try {
    for await (const chunk of logs.reads.chunksOf(sublog, from, to)) {
      const found: (Place | EntryRange)[] = [];
      const cursor = new BatchCursor(chunk);
      const last = next;
      let first = to;
      while (cursor.next() && cursor.index <= last) {
        const { index, isLost, lastInBatch, start, end } = cursor;
        if (index < first) continue;
        first = (isLost ? lastInBatch : index) + 1;
        next = Math.min(next, index - 1);
        found.push(isLost ? { sublog, from: index, to: Math.min(lastInBatch, last) } : { index, start, end });
      }
      cuts.catchUp(from);
      assert(first > last, 'a read in reverse leaves no entry out');
      while (found.length > 0) yield entriesOf(cursor, found);
    }
  } catch (error) {
    cuts.catchUp(from); // A cut may be the cause.
    throw explained(logs, error);
  }
}

/** Yields the entries of the groups in arrays. An array is filled only when it is asked for. */
async function* inBatches(groups: Entries<Group>): Entries<LogEntry[]> {
  for await (const group of groups) {
    let batch: LogEntry[] = [];
    for (const entry of group) {
      if (batch.push(entry) < BATCH_ENTRIES) continue;
      yield batch;
      batch = [];
    }
    if (batch.length > 0) yield batch;
  }
}

/** Yields the pieces of a snapshot, which are entries of a hidden log. */
async function* readPieces(logs: Logs, log: LogState, stored: StoredSnapshot, options: LostOptions): PieceGroups {
  const { sublog } = log;
  const { firstPiece, lastPiece } = stored;
  if (lastPiece < firstPiece) return;
  let next = firstPiece;
  function* piecesOf(cursor: BatchCursor): Group<Buffer> {
    while (cursor.next()) {
      if (cursor.index < next) continue;
      assert(cursor.index === next, 'the read of a snapshot leaves no piece out');
      next = (cursor.isLost ? cursor.lastInBatch : cursor.index) + 1;
      if (cursor.isLost) reportLost({ sublog, inSnapshot: true, from: cursor.index, to: next - 1 }, options);
      else yield cursor.keep();
    }
  }
  try {
    for await (const chunk of logs.reads.chunksOf(snapshotSublog(sublog), firstPiece, lastPiece))
      yield piecesOf(new BatchCursor(chunk));
  } catch (error) {
    const cause = explained(logs, error);
    if (!isScriptoriumError(cause)) throw cause;
    const why =
      log.hidden.snapshot?.firstPiece === firstPiece
        ? cause.message
        : 'a newer snapshot has replaced it; load the snapshot again';
    throw new ScriptoriumError(cause.code, `the snapshot of log ${sublog} cannot be read: ${why}`, { cause });
  }
}

/** Implements `readAll` for a `DurableLog` and a `ReadOnlyLog`. */
export function readAll(logs: Logs, options: LostOptions): Entries<SublogEntry> {
  checkLostOptions(options);
  const places = new Map(
    logs.source.numbers().map((sublog) => {
      const log = logs.stateOf(sublog);
      return [sublog, { cuts: new CutWatch(log), next: log.firstIndex, last: log.lastIndex }];
    }),
  );
  const dropped = (sublog: number, index: number): ScriptoriumError =>
    new ScriptoriumError('RANGE_GONE', `entry ${index} of log ${sublog} was dropped during the read`);
  function* entriesOf(cursor: BatchCursor): Group<SublogEntry> {
    while (cursor.next()) {
      const { sublog, index } = cursor;
      const place = places.get(sublog);
      if (place?.cuts.isBehind) place.last = Math.min(place.last, place.cuts.catchUp(place.next - 1));
      if (place === undefined || index < place.next || place.next > place.last) continue;
      if (index > place.next) throw dropped(sublog, place.next);
      place.next = (cursor.isLost ? Math.min(cursor.lastInBatch, place.last) : index) + 1;
      if (cursor.isLost) reportLost({ sublog, from: index, to: place.next - 1 }, options);
      else yield { sublog, index, bytes: cursor.keep() };
    }
  }
  async function* groups(): Entries<Group<SublogEntry>> {
    try {
      for await (const chunk of logs.reads.chunksOfAll()) yield entriesOf(new BatchCursor(chunk));
    } catch (error) {
      throw explained(logs, error);
    }
    for (const [sublog, { cuts, next, last }] of places)
      if (next <= Math.min(last, cuts.catchUp(next - 1))) throw dropped(sublog, next);
  }
  return flattened(groups());
}

/** The methods that read one log. Indexes start at 1 and have no gaps. An entry is visible once it is durable. */
export class LogReader implements ReadableLog {
  readonly #logs: Logs;
  readonly #log: LogState;

  /** @internal */
  constructor(logs: Logs, sublog: number) {
    this.#logs = logs;
    this.#log = logs.stateOf(sublog);
  }

  /** Index of the oldest entry. In an empty log, the index that the next entry will get. */
  get firstIndex(): number {
    return this.#log.firstIndex;
  }

  /**
   * Index of the last durable entry, or `firstIndex - 1` if the log has no entry. It can be ahead of what your code has
   * applied, because it rises before the callers of the appends continue.
   */
  get lastIndex(): number {
    return this.#log.lastIndex;
  }

  /**
   * A copy of the small value that `setValue` has stored with the log, or null if there is none. A new value is visible
   * once it is durable. Truncations and snapshots do not remove the value.
   */
  get value(): Buffer | null {
    return this.#log.value?.length ? Buffer.from(this.#log.value) : null;
  }

  /** The newest complete snapshot, or null. The log holds it from the first step of an iteration over its pieces. */
  get snapshot(): LogSnapshot | null {
    return this.#snapshot(false);
  }

  #snapshot(holdsNow: boolean): LogSnapshot | null {
    const log = this.#log;
    const stored = log.hidden.snapshot;
    if (stored === null) return null;
    const index = log.firstIndex - 1;
    const holding = this.#logs.holds.forSnapshot(log.sublog, stored.firstPiece, index, () => log.tellOfHold, holdsNow);
    const read = (options: LostOptions = {}): Entries<Buffer> => {
      checkLostOptions(options);
      return flattened(holding(readPieces(this.#logs, log, stored, options)));
    };
    return { index, byteLength: stored.bytes, read, [Symbol.asyncIterator]: () => read() };
  }

  /**
   * Resolves with `snapshot`. Unlike that property, this method holds the snapshot at once, and also exists on a
   * replicated log.
   * @example const coveredIndex = (await log.loadSnapshot())?.index ?? 0;
   * @throws CLOSED.
   */
  async loadSnapshot(): Promise<LogSnapshot | null> {
    checkOpen(this.#logs);
    return this.#snapshot(true);
  }

  /**
   * Resolves with `firstIndex`, `lastIndex` and the fence. Unlike those properties, this method also exists on a
   * replicated log.
   * @example const { lastIndex } = await log.status();
   * @throws CLOSED.
   */
  async status(): Promise<LogSummary> {
    checkOpen(this.#logs);
    const { firstIndex, lastIndex, hidden } = this.#log;
    return { firstIndex, lastIndex, fence: hidden.fence };
  }

  /**
   * Resolves with a copy of one entry, or with null if `index` is not between `firstIndex` and `lastIndex`. The call
   * reads at most 16 KiB of other entries from the disk, and keeps them for the next call. Concurrent calls read
   * concurrently.
   * @example const newest = await log.get(log.lastIndex);
   * @throws CORRUPT, ENTRIES_LOST, IO_ERROR, BAD_OPTION, CLOSED; RANGE_GONE in a read-only log, if the writer has dropped
   * or moved the entry.
   */
  async get(index: number): Promise<Buffer | null> {
    checkArgument('index', index, ANY_INDEX);
    checkOpen(this.#logs);
    const log = this.#log;
    if (index < log.firstIndex || index > log.lastIndex) return null;
    const cuts = new CutWatch(log);
    let bytes: Buffer | null = null;
    try {
      bytes = await this.#logs.reads.entryOf(log, index);
    } catch (error) {
      if (index < log.firstIndex) return null;
      if (!cuts.isBehind) throw explained(this.#logs, error);
    }
    if (cuts.isBehind) return bytes !== null && cuts.catchUp(-1) >= index ? bytes : this.get(index);
    if (bytes === null) reportLost({ sublog: log.sublog, from: index, to: index }, {});
    return bytes;
  }

  /**
   * Yields the entries that the log has at the first step of the iteration, in order or in reverse. A long read stays up
   * to 4 MiB ahead of its caller.
   * @example for await (const { index, bytes } of log.read({ reverse: true, limit: 10 })) console.log(index, bytes);
   * @throws RANGE_GONE if the next entry was dropped, or if `truncateSuffix` removed an entry that was already yielded
   * (the error then has `nextIndex`); BEYOND_TAIL if `from` is above `lastIndex + 1`; CORRUPT, ENTRIES_LOST, IO_ERROR,
   * BAD_OPTION, CLOSED.
   */
  read(options: ReadOptions = {}): AsyncGenerator<LogEntry, void, undefined> {
    checkReadOptions(options);
    return flattened(this.#groups({ ...options }));
  }

  /**
   * Like `read`, but yields arrays of consecutive entries, which is much faster for small entries.
   * @example for await (const batch of log.readBatches({ from: 2 })) for (const { index } of batch) console.log(index);
   * @throws RANGE_GONE and BEYOND_TAIL as for `read`; CORRUPT, ENTRIES_LOST, IO_ERROR, BAD_OPTION, CLOSED.
   */
  readBatches(options: ReadOptions = {}): AsyncGenerator<LogEntry[], void, undefined> {
    checkReadOptions(options);
    return inBatches(this.#groups({ ...options }));
  }

  #groups(options: ReadOptions): Entries<Group> {
    if (options.reverse === true) return readBackwards(this.#logs, this.#log, options);
    return readForwards(this.#logs, this.#log, options, false);
  }

  /**
   * Yields entries in order and waits for new ones, until `signal` is aborted or the log is closed. A read-only log
   * looks for new entries at most 100 ms apart, and keeps the process alive meanwhile.
   * @example for await (const { index, bytes } of log.follow({ from: 2, signal })) console.log(index, bytes);
   * @throws RANGE_GONE if the entry to yield next was dropped. RANGE_GONE with `nextIndex` if `truncateSuffix` removed
   * an entry that the iteration has already passed. BEYOND_TAIL if `from` is above `lastIndex + 1`. CORRUPT,
   * ENTRIES_LOST, IO_ERROR, JOURNAL_FAILED, BAD_OPTION.
   */
  follow(options: FollowOptions = {}): AsyncGenerator<LogEntry, void, undefined> {
    checkFollowOptions(options);
    return interruptible((ended) => flattened(this.#followedGroups({ ...options }, ended)));
  }

  /**
   * Like `follow`, but yields arrays of consecutive entries. It never waits for an array to fill.
   * @example for await (const batch of log.followBatches({ from: 2, signal })) console.log(batch.length);
   * @throws RANGE_GONE and BEYOND_TAIL as for `follow`; CORRUPT, ENTRIES_LOST, IO_ERROR, JOURNAL_FAILED, BAD_OPTION.
   */
  followBatches(options: FollowOptions = {}): AsyncGenerator<LogEntry[], void, undefined> {
    checkFollowOptions(options);
    return interruptible((ended) => inBatches(this.#followedGroups({ ...options }, ended)));
  }

  #followedGroups(options: FollowOptions, ended: AbortSignal): Entries<Group> {
    const groupsUntil = (signal: AbortSignal) => readForwards(this.#logs, this.#log, { ...options, signal }, true);
    return untilAborted([ended, options.signal], groupsUntil);
  }
}
