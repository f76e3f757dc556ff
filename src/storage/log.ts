/**
 * `Log`, the interface of a log on one disk (`DurableLog`) and of a replicated log (`ReplicatedLog`, `NamedLog`). This
 * file also has the checks and errors that both share. test/contract/ holds both to one model.
 */
import type { Readable } from 'node:stream';
import { types } from 'node:util';
import { isBytes } from '../base/bytes.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { BOOLEAN, checkArgument, integer, optionsCheck, required, rule } from '../base/options.ts';
import { MAX_ENTRY_BYTES } from '../core/limits.ts';

/** What `read` and `follow` yield. */
export interface LogEntry {
  /** The entry's place in its log, from 1. */
  readonly index: number;
  /**
   * The entry's bytes. You may keep them: they hold at most 8 KiB of memory, or four times their size. Below 4 KiB
   * they may share a buffer that cannot be transferred, like any small Buffer. Transfer `new Uint8Array(bytes)` then.
   */
  readonly bytes: Buffer;
}

/** What `status` says about a log. */
export interface LogSummary {
  /** Index of the oldest entry. In an empty log, the index that the next entry will get. */
  readonly firstIndex: number;
  /** Index of the newest durable entry, or `firstIndex - 1` if there is none. */
  readonly lastIndex: number;
  /** The newest fence that `acquire` has returned, or 0 if `acquire` was never called. */
  readonly fence: number;
}

/** Options of every call that changes a log. */
export interface LogChangeOptions {
  /**
   * The number that `acquire` gave this writer.
   * @defaultValue none; a change without a fence is refused once any writer has acquired the log
   */
  readonly fence?: number | undefined;
}

/** Options of `append` and `appendBatch`. */
export interface LogAppendOptions extends LogChangeOptions {
  /**
   * Appends only if the first new entry would get this index. Otherwise the call rejects with INDEX_TAKEN, and the
   * error has `nextIndex`. Use it for optimistic concurrency: if several callers read the log and then append at the
   * same index, only the first succeeds.
   * @defaultValue any index
   */
  readonly at?: number;
  /** An abort ends the wait with the error ABORTED. The append keeps its place, and may still become durable. */
  readonly signal?: AbortSignal;
}

/** Options of `read` and `readBatches`. */
export interface LogReadOptions {
  /**
   * Index of the first entry that is wanted.
   * @defaultValue `firstIndex`; with `reverse`, `lastIndex`
   */
  readonly from?: number;
  /**
   * Maximum number of entries.
   * @defaultValue all
   */
  readonly limit?: number;
  /**
   * Whether to read from newer entries to older ones. A `from` above `lastIndex` then means `lastIndex`.
   * @defaultValue false
   */
  readonly reverse?: boolean;
}

/** Options of `follow` and `followBatches`. */
export interface LogFollowOptions {
  /**
   * Index of the first entry that is wanted.
   * @defaultValue `firstIndex`
   */
  readonly from?: number;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
}

/** Your state at one moment, as the function that you pass to `saveSnapshot` returns it. */
export interface CapturedState {
  /** The index of the last entry that you have applied to the state. The state must include every entry up to it. */
  readonly index: number;
  /**
   * The state, in pieces of any size. The log reads and copies them all at once, before any writer can change the state.
   * So they may come from a generator over your live state. An async iterable, such as a stream, needs `immutable`.
   */
  readonly pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
  /**
   * Set this if the pieces come from something that no writer changes, such as a deep copy of the state or a finished
   * file. The log then takes them only as fast as it stores them, so the snapshot need not fit in memory.
   * @defaultValue false
   */
  readonly immutable?: boolean;
}

/**
 * A snapshot that `saveSnapshot` has stored. Iterate over it to get its pieces, of which those above 1 MiB are split.
 *
 * The log holds this snapshot and the entries after it for you, even if newer snapshots are saved meanwhile. That hold
 * passes to your next `read` or `follow` from `index + 1`, and ends with that iteration. It also ends if you stall, or
 * fall very far behind. The iteration then throws RANGE_GONE. It can also throw any other error of `read`.
 */
export interface SavedSnapshot extends AsyncIterable<Buffer> {
  /**
   * Index of the last entry that the snapshot covers. Continue with `read({ from: index + 1 })`. Without `from`, a read
   * begins behind the newest snapshot, which may be a later one.
   */
  readonly index: number;
  /** Total size of all pieces in bytes. */
  readonly byteLength: number;
}

/** The calls of a {@link Log} that change nothing. */
export interface ReadableLog {
  /**
   * Resolves with the indexes and the fence. They include every change that was acknowledged before this call.
   * @example const { lastIndex } = await log.status();
   */
  status(): Promise<LogSummary>;

  /**
   * Resolves with one entry, or with null if the log has no entry at `index`.
   * @example const first = await log.get(1);
   */
  get(index: number): Promise<Buffer | null>;

  /**
   * Yields the entries that the log has at the first step of the iteration, in order or in reverse.
   * @example for await (const { index, bytes } of log.read({ from: 2, limit: 10 })) console.log(index, bytes);
   * @throws RANGE_GONE if an entry that the read has yet to yield was dropped; BEYOND_TAIL if `from` is above
   * `lastIndex + 1`.
   */
  read(options?: LogReadOptions): AsyncGenerator<LogEntry, void, undefined>;

  /**
   * Like `read`, but yields arrays of consecutive entries. That is much faster for small entries, because the loop waits
   * once for each array. An array is never empty, and its bounds have nothing to do with those of `appendBatch`. You may
   * keep the array or any of its entries.
   * @example for await (const batch of log.readBatches({ from: 2 })) for (const { index } of batch) console.log(index);
   * @throws RANGE_GONE and BEYOND_TAIL as for `read`.
   */
  readBatches(options?: LogReadOptions): AsyncGenerator<LogEntry[], void, undefined>;

  /**
   * Yields entries in order and waits for new ones, until `signal` is aborted or the log is closed. Ending the
   * iteration, or destroying a stream that was made from it, also ends the wait.
   * @example for await (const { index, bytes } of log.follow({ from: 2, signal })) console.log(index, bytes);
   * @throws RANGE_GONE if the next entry was dropped; BEYOND_TAIL if `from` is above `lastIndex + 1`.
   */
  follow(options?: LogFollowOptions): AsyncGenerator<LogEntry, void, undefined>;

  /**
   * Like `follow`, but yields arrays, as `readBatches` does. It never waits for an array to fill.
   * @example for await (const batch of log.followBatches({ from: 2, signal })) console.log(batch.length);
   * @throws RANGE_GONE and BEYOND_TAIL as for `follow`.
   */
  followBatches(options?: LogFollowOptions): AsyncGenerator<LogEntry[], void, undefined>;

  /**
   * Resolves with the newest complete snapshot, or with null.
   * @example const coveredIndex = (await log.loadSnapshot())?.index ?? 0;
   */
  loadSnapshot(): Promise<SavedSnapshot | null>;
}

/**
 * A durable log, on one disk or replicated. A store that uses only this interface runs on both. Indexes start at 1 and
 * have no gaps. An entry is visible once it is durable.
 *
 * The changes of one object take effect in the order of the calls, whether or not they are awaited. If a change is
 * refused, so are the same writer's changes behind it, until its promise has rejected. So a burst of appends never leaves
 * a hole.
 *
 * From the call of `close` on, a log that has this method refuses further calls with CLOSED, and ends the iterations of
 * `follow`. The earlier appends and truncations still take effect.
 *
 * Besides the errors that are listed here, each call can fail with BAD_OPTION, with CLOSED, and with the errors of the
 * disk or the cluster, such as NO_SPACE or NO_QUORUM. The `outcome` of an error says whether a change was made.
 */
export interface Log extends ReadableLog {
  /**
   * Appends one entry, and resolves with its index once it is durable. Every log accepts 1 MiB. The bytes are copied
   * before the call returns.
   * @example const index = await log.append(Buffer.from('order 1'));
   * @throws INDEX_TAKEN, FENCED, TOO_LARGE, EARLIER_FAILED, ABORTED.
   */
  append(bytes: Uint8Array, options?: LogAppendOptions): Promise<number>;

  /**
   * Appends at least one entry atomically, and resolves with the index of the first. Every log accepts 250,000 entries,
   * or just under 4 MiB.
   * @example const first = await log.appendBatch([Buffer.from('created'), Buffer.from('paid')]);
   * @throws INDEX_TAKEN, FENCED, TOO_LARGE, EARLIER_FAILED, ABORTED.
   */
  appendBatch(entries: readonly Uint8Array[], options?: LogAppendOptions): Promise<number>;

  /** True if a producer that does not await its appends should await `drained` before it appends more. */
  readonly needsDrain: boolean;

  /**
   * Resolves when there is room for more appends.
   * @example if (log.needsDrain) await log.drained();
   * @throws EARLIER_FAILED if an earlier change is refused meanwhile, unless that change is fenced.
   */
  drained(): Promise<void>;

  /**
   * Makes the caller the only writer. Resolves with the number that its changes must carry as `fence`, which is higher
   * each time. From now on, and also after a restart, every change with another number or with none fails with FENCED.
   * @example await log.append(Buffer.from('mine'), { fence: await log.acquire() });
   */
  acquire(): Promise<number>;

  /**
   * Drops the entries up to and including `index`. Resolves with how many of them stay for now, because a consumer
   * group or a cursor of a replicated log has yet to read them. Without such readers that is 0.
   * @example await log.truncatePrefix(100);
   * @throws BEYOND_TAIL if no earlier append has reached `index`; BAD_OPTION if that would leave a gap after a snapshot
   * that is not empty; FENCED, EARLIER_FAILED.
   */
  truncatePrefix(index: number, options?: LogChangeOptions): Promise<number>;

  /**
   * Saves a snapshot of your state, and resolves when it is durable. One atomic step then replaces the previous snapshot
   * and drops the entries that the new one covers. Appends go on meanwhile. Readers that are under way are
   * not overtaken: see {@link SavedSnapshot}.
   *
   * The log calls `capture` once the earlier changes have settled and the code that awaited them has run. Calls may
   * overlap. A call saves nothing if the log has a newer snapshot by then.
   * @example await log.saveSnapshot(() => ({ index: state.index, pieces: [Buffer.from(JSON.stringify([...state.map]))] }));
   * @throws Any error of `capture` or its pieces; BEYOND_TAIL if the index is above `lastIndex`; RANGE_GONE if the entry
   * after it was dropped; FENCED.
   */
  saveSnapshot(capture: () => CapturedState, options?: LogChangeOptions): Promise<void>;
}

/**
 * A reader's entries are decoded in arrays of at most this length. Each minor garbage collection has to move the objects
 * of the array that is in use, so longer arrays of small entries are slower.
 */
export const BATCH_ENTRIES = 512;

export const FENCE = integer(0);
export const checkChangeOptions = optionsCheck<LogChangeOptions>({ fence: FENCE });
export const LAST_DROPPED = integer(0);
export const CAPTURE = rule(
  'a function that returns your state and its index together, as in saveSnapshot(() => ({ index, pieces }))',
  (value) => typeof value === 'function',
);
const CAPTURED = rule(
  '{ index, pieces }, and not a promise, because the state could change before a promise resolves',
  (value) => typeof value === 'object' && value !== null && !('then' in value),
);
const PIECES = rule(
  'an iterable or a stream of Uint8Arrays, such as [bytes]',
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    !types.isUint8Array(value) &&
    (Symbol.iterator in value || Symbol.asyncIterator in value),
);
const checkCaptured = optionsCheck<CapturedState>({
  index: required(LAST_DROPPED),
  pieces: required(PIECES),
  immutable: BOOLEAN,
});

/**
 * Calls the user's function, checks its result, and passes that to `save` in the same tick. A stream of pieces belongs to
 * the log from then on. It may fail before it is read, and must be closed even if it is never read.
 */
export async function withCapturedState(
  capture: () => CapturedState,
  save: (captured: CapturedState) => Promise<void>,
): Promise<void> {
  const captured = capture();
  checkArgument('the result of capture', captured, CAPTURED);
  checkCaptured(captured);
  const stream = captured.pieces as Partial<Readable>;
  stream.on?.('error', () => {}); // Reading the stream throws that error.
  try {
    await save(captured);
  } finally {
    stream.destroy?.();
  }
}

/** For each piece of a snapshot, the parts in which it is stored. Each part must be copied as soon as it is yielded. */
export type StoredPieces = AsyncIterable<Iterable<Uint8Array>>;

/**
 * Returns the pieces of a snapshot in parts of at most 1 MiB. Call this in the tick of the capture, because it copies
 * the pieces of a live state at once. Read later, they would include entries behind the snapshot's index, and recovery
 * would apply those entries a second time.
 */
export function storedPiecesOf({ pieces, immutable }: Omit<CapturedState, 'index'>): StoredPieces {
  const own = immutable === true ? pieces : copyPieces(pieces);
  return (async function* () {
    for await (const piece of own) yield partsOf(piece);
  })();
}

function* partsOf(piece: Uint8Array): Generator<Uint8Array, void, undefined> {
  checkPiece(piece);
  const { length } = piece;
  for (let at = 0; at === 0 || at < length; at += MAX_ENTRY_BYTES) {
    if (piece.length !== length)
      throw new ScriptoriumError('BAD_OPTION', 'a piece of the snapshot was detached or resized while it was saved');
    yield length > MAX_ENTRY_BYTES ? piece.subarray(at, at + MAX_ENTRY_BYTES) : piece;
  }
}

function copyPieces(pieces: CapturedState['pieces']): Uint8Array[] {
  if (!(Symbol.iterator in pieces))
    throw new ScriptoriumError(
      'BAD_OPTION',
      'no snapshot was saved, because writers could change your state while async pieces are read; return an array or ' +
        'a synchronous generator, or read the pieces from a copy of the state and return `immutable: true` with them',
    );
  return Array.from(pieces, (piece) => {
    checkPiece(piece);
    return Buffer.from(piece);
  });
}

function checkPiece(piece: unknown): void {
  if (!isBytes(piece))
    throw new ScriptoriumError('BAD_OPTION', 'each piece of a snapshot must be a Uint8Array that is not detached');
}

/** Throws if an append must not begin, because its signal is aborted. */
export function checkNotAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted === true)
    throw new ScriptoriumError('DEADLINE_BEFORE_SEND', 'the call was aborted before anything was appended');
}

export const closed = (): ScriptoriumError => new ScriptoriumError('CLOSED', 'the log was closed');

export const abortedAppend = ({ reason }: AbortSignal): ScriptoriumError =>
  new ScriptoriumError('ABORTED', 'the caller stopped waiting; the append may still become durable', { cause: reason });

export const beyondTail = (index: number, lastIndex: number): ScriptoriumError =>
  new ScriptoriumError('BEYOND_TAIL', `index ${index} is beyond the last entry, ${lastIndex}`);

export const beforeFirst = (index: number, firstIndex: number): ScriptoriumError =>
  new ScriptoriumError('RANGE_GONE', `entry ${index} was dropped; the log begins with ${firstIndex}`);

export const neededBySnapshot = (firstIndex: number): ScriptoriumError =>
  new ScriptoriumError(
    'BAD_OPTION',
    `the snapshot needs the entries from ${firstIndex} on; use \`saveSnapshot\` to drop them`,
  );

export const gapAfterSnapshot = (index: number, firstIndex: number): ScriptoriumError =>
  new ScriptoriumError('RANGE_GONE', `a snapshot at ${index} would leave a gap: the log begins with ${firstIndex}`);

/** Returns the error for a change of `log` that has carried the fence `given`. 0 stands for no fence. */
export const fenced = (log: string, given: number, current: number): ScriptoriumError =>
  new ScriptoriumError(
    'FENCED',
    given === 0
      ? `a writer has acquired ${log}, so a change must carry the fence that acquire() returned`
      : `the fence of ${log} is ${current || 'none'}, not ${given}`,
  );
