/**
 * The timers of a typed state machine. They are replicated state, so only log entries change them, and the only clock
 * is the timestamp of the entry that is being applied.
 *
 * A command sets and cancels timers with `after` and `cancel`. These changes take effect only if the command succeeds.
 * Before the calls of an entry run, `fireDue` runs the timers that are due. A timer whose handler throws is retried
 * with growing pauses. After `MAX_ATTEMPTS` failures the timer is given up: it no longer fires, but stays in the table
 * until an operator retries or drops it (`resolve`).
 *
 * queue.ts orders the timers, format.ts encodes them, and status.ts reports on them. When the log is idle,
 * ../server/services.ts proposes a `FIRE_TIMERS` command, only so that there is an entry at which due timers fire.
 */

import type { BoundUse } from '../../../base/alarms/bounds.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { isBoundary, Partitions, type RowFormat } from '../../../node/machine/freezing/partitions.ts';
import { frozenValue, isSameData, joinFrozen, snapshotOf } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { countWhile } from '../../logs/state/count-while.ts';
import { SmallMap } from '../values/small-map.ts';
import { FAILED_PAGE, FIRED, HEAD, SKIPPED, TIMER } from './format.ts';
import { QueuedTimer, type Timer, TimerQueue } from './queue.ts';
import type { TimerStats } from './status.ts';

/**
 * The maximum number of timers that one entry fires. All of them together must finish within one command's time limit.
 */
export const MAX_FIRED_PER_ENTRY = 100;
/**
 * The most timers, pending or failed. It is below 2^23, because a `Map` with that many keys may refuse to grow, and
 * workers could disagree on when.
 */
const MAX_TIMERS = 8_000_000;
const MAX_DELAY_MILLIS = 100 * 366 * 24 * 3_600_000;
const MAX_ID_LENGTH = 1024;
const MAX_MESSAGE_LENGTH = 500;
/** A timer is given up after this many attempts. The pauses between them double from 1 s, and add up to 511 s. */
const MAX_ATTEMPTS = 10;
const FIRST_PAUSE_MILLIS = 1000;
/**
 * The limits of one page in the list of failed timers (`failedPage`).
 * - `timers`: the most timers on a page.
 * - `inputBytes`: a timer with a larger input is listed without its input.
 * - `bytes`: the page ends once its inputs exceed this size in total.
 */
const LISTED = { timers: 400, inputBytes: 64 * 1024, bytes: 1024 * 1024 };

const ROWS: RowFormat<QueuedTimer, QueuedTimer> = {
  name: 'the timers',
  isImmutable: true,
  rowsOf: (timer) => [timer],
  write: TIMER.write,
  read: (reader) => new QueuedTimer(TIMER.read(reader)),
  checksumOf: hashOf,
  isSame: (one, other) =>
    one.id === other.id &&
    one.dueMillis === other.dueMillis &&
    one.sequence === other.sequence &&
    one.command === other.command &&
    one.inputText === other.inputText &&
    isSameData(one.failure, other.failure),
};

/** Learns when a timer begins and ceases to exist. A failed timer that waits for a retry still exists. */
interface TimerWatcher {
  timerSet(sequence: number): void;
  timerEnded(sequence: number): void;
}

export class TimerTable {
  watcher: TimerWatcher | null = null;
  readonly #queue = new TimerQueue();
  readonly #partitions = new Partitions(ROWS);
  readonly #byId = new Map<string, QueuedTimer>();
  /** The timers whose last attempt has failed, by sequence number. */
  readonly #unresolved = new Map<number, QueuedTimer>();
  /**
   * The sequence numbers of `#unresolved` in ascending order, and perhaps of timers that have left it since. Null if it
   * must be rebuilt. Without this cache, listing many failed timers would sort all of them for each page.
   */
  #unresolvedOrder: Float64Array | null = null;
  readonly #mayFire: () => boolean;
  readonly #maxTimers: number;
  /** The number of timers, including those that were given up. */
  #count = 0;
  /** How many timers were ever set. This is also the sequence number of the next timer. */
  #set = 0;
  /** How many attempts have ever failed. */
  #failed = 0;
  /**
   * How many due timers are suspected of having hung or crashed the state machine (see `skipped`). Normally 0. While
   * there are suspects, each entry fires only one timer, so that the guilty timer can be identified.
   */
  #suspects = 0;
  /**
   * The handler's name and the error of the last failure. `digest` leaves this out of the timers' hash, because error
   * texts vary by Node.js version.
   */
  #lastFailure: string | null = null;
  /** The sum of the hashes of all timers, for `digest` and for the check of a snapshot. */
  #sum = 0;
  /**
   * The running command's changes: each timer that it has set, and null for each that it has cancelled. The key is the
   * timer's id, or its sequence number if it has no id.
   *
   * The changes wait here until `commit`, to protect the queue from a stack overflow. A deeply recursive command could
   * otherwise overflow the stack in the middle of an update, and leave the queue corrupt.
   */
  readonly #changes = new SmallMap<string | number, QueuedTimer | null>();
  #setByCommand = 0;

  /**
   * @param mayFire Timers fire only while it returns true. Its answer must depend on replicated state alone.
   */
  constructor(mayFire = () => true, maxTimers = MAX_TIMERS) {
    this.#mayFire = mayFire;
    this.#maxTimers = maxTimers;
  }

  get use(): BoundUse {
    return { used: this.#count, limit: this.#maxTimers };
  }

  get stats(): TimerStats {
    const nextMillis = this.#queue.first?.dueMillis ?? null;
    const stats = { pending: this.#queue.size, nextMillis, failed: this.#failed, lastFailure: this.#lastFailure };
    const unresolved = this.#unresolved.size;
    return unresolved === 0 ? stats : { unresolved, ...stats };
  }

  /** True if no timer was ever set. */
  get isUnused(): boolean {
    return this.#set === 0;
  }

  get mustWait(): boolean {
    return !this.#mayFire();
  }

  /**
   * Sets a timer, and replaces a pending timer with the same id. A negative delay counts as 0, so that a command can
   * pass `deadline - now` even if the deadline has passed.
   */
  after(nowMillis: number, millis: number, command: string, input: Uint8Array, id?: string): void {
    if (typeof millis !== 'number' || !(Math.abs(millis) <= MAX_DELAY_MILLIS))
      throw new RangeError(`the delay of a timer is ${String(millis)}; give milliseconds, for up to 100 years`);
    if (id !== undefined) checkId(id);
    if (this.#count + this.#changes.size >= this.#maxTimers) this.#checkRoomFor(id);
    const dueMillis = nowMillis + Math.max(0, Math.ceil(millis));
    const sequence = this.#set + this.#setByCommand++;
    this.#changes.set(
      id ?? sequence,
      new QueuedTimer({ id: id ?? null, dueMillis, sequence, command, input, failure: null }),
    );
  }

  /**
   * Throws if the running command would leave too many timers by setting the timer `id`. A command may always replace a
   * timer, or set one in place of a timer that it has cancelled.
   */
  #checkRoomFor(id: string | undefined): void {
    const isInTable = (key: unknown): boolean => typeof key === 'string' && this.#byId.has(key);
    const changed = id === undefined ? undefined : this.#changes.get(id);
    if (changed === undefined ? isInTable(id) : changed !== null) return;
    let count = this.#count;
    this.#changes.forEach((timer, key) => {
      count += Number(timer !== null) - Number(isInTable(key));
    });
    if (count >= this.#maxTimers)
      throw new RangeError(`after: there are ${count} timers, which is the maximum; cancel some, or drop failed ones`);
  }

  /** Cancels the timer with this id. Returns whether such a timer was pending. */
  cancel(id: string): boolean {
    checkId(id);
    const changed = this.#changes.get(id);
    const wasPending = changed === undefined ? this.#byId.has(id) : changed !== null;
    if (wasPending) this.#changes.set(id, null);
    return wasPending;
  }

  /** Applies the running command's changes. Every command ends with either `commit` or `rollBack`. */
  commit(): void {
    if (this.#changes.size === 0) return;
    this.#changes.forEach((timer, key) => {
      const replaced = typeof key === 'string' ? this.#byId.get(key) : undefined;
      if (replaced !== undefined) {
        this.#remove(replaced);
        this.watcher?.timerEnded(replaced.sequence);
      }
      if (timer === null) return;
      this.#add(timer);
      this.watcher?.timerSet(timer.sequence);
    });
    this.#set += this.#setByCommand;
    this.rollBack();
  }

  rollBack(): void {
    this.#changes.clear();
    this.#setByCommand = 0;
  }

  /**
   * Fires the due timers by passing each to `run`. If `run` throws, the timer is tried again later. Timers that are set
   * during this call wait for the next entry, so a timer that keeps setting itself with delay 0 cannot block commands.
   */
  fireDue(nowMillis: number, run: (timer: Timer) => void): void {
    const setBefore = this.#set;
    for (let left = this.#suspects > 0 ? 1 : MAX_FIRED_PER_ENTRY; left > 0; left--) {
      const timer = this.#takeDue(nowMillis, setBefore);
      if (timer === null) return;
      try {
        run(timer);
        this.commit();
        this.watcher?.timerEnded(timer.sequence);
      } catch (error) {
        rethrowFailedAllocation(error);
        this.rollBack();
        this.#fail(timer, error instanceof Error ? error.message : 'it threw something that is no Error', nowMillis);
      }
    }
  }

  #takeDue(nowMillis: number, setBefore: number): Timer | null {
    const timer = this.#queue.first;
    if (timer === undefined || timer.dueMillis > nowMillis || timer.sequence >= setBefore) return null;
    if (this.mustWait) return null;
    this.#remove(timer);
    if (this.#suspects > 0) this.#suspects--;
    return timer;
  }

  /**
   * Records a failed attempt, and either schedules a retry or gives the timer up. The timer keeps its id, so a command
   * that cancels or replaces the timer also stops its retries.
   */
  #fail(timer: Timer, why: string, nowMillis: number, maxAttempts = MAX_ATTEMPTS): void {
    const attempts = (timer.failure?.attempts ?? 0) + 1;
    const failure = { attempts, isGivenUp: attempts >= maxAttempts, error: why.slice(0, MAX_MESSAGE_LENGTH) };
    const pauseMillis = failure.isGivenUp ? 0 : FIRST_PAUSE_MILLIS << (attempts - 1);
    this.#add(new QueuedTimer(timer, nowMillis + pauseMillis, failure));
    if (timer.failure === null) this.#unresolvedOrder = null;
    this.#failed++;
    this.#lastFailure = `${timer.command}: ${failure.error}`;
  }

  /**
   * Makes the failed timers with these sequence numbers due at `dueMillis`, or drops them if `dueMillis` is null.
   * Returns how many were found.
   */
  resolve(sequences: readonly number[], dueMillis: number | null): number {
    const found = [...new Set(sequences)].flatMap((sequence) => this.#unresolved.get(sequence) ?? []);
    for (const timer of found) {
      this.#remove(timer);
      if (dueMillis === null) this.watcher?.timerEnded(timer.sequence);
      else this.#add(new QueuedTimer(timer, dueMillis, { ...timer.failure!, isGivenUp: false }));
    }
    return found.length;
  }

  /** Answers a `FAILED_QUERY` with one page of the failed timers whose sequence number is at least `from`. */
  failedPage(from: number): Uint8Array {
    const timers: Timer[] = [];
    let bytes = 0;
    for (const timer of this.#unresolvedFrom(from)) {
      const input = timer.input.length > LISTED.inputBytes ? new Uint8Array(0) : timer.input;
      bytes += input.length;
      if (timers.push({ ...timer, input }) === LISTED.timers || bytes > LISTED.bytes) break;
    }
    return FAILED_PAGE.encode({ lastFailure: this.#lastFailure, timers });
  }

  *#unresolvedFrom(from: number): Generator<Timer, void> {
    if (this.#unresolvedOrder === null || this.#unresolvedOrder.length > 2 * this.#unresolved.size)
      this.#unresolvedOrder = new Float64Array(this.#unresolved.keys()).sort();
    const order = this.#unresolvedOrder;
    for (let at = countWhile(order, (sequence) => sequence < from); at < order.length; at++) {
      const timer = this.#unresolved.get(order[at]!);
      if (timer !== undefined) yield timer;
    }
  }

  /** Returns all timers: the queued ones in firing order, and then the ones that were given up. */
  pending(): readonly Timer[] {
    return this.#queue.sorted().concat([...this.#unresolvedFrom(0)].filter(isGivenUp));
  }

  /**
   * Called for an entry that an operator has skipped, because it hung or crashed the state machine. If a due timer was
   * the cause, that timer would do the same in every later entry. So this finds the timer in two steps:
   * 1. After the first skip, the due timers become suspects, and fire one per entry.
   * 2. If the operator has to skip one of those entries too, the one timer that fired in it is given up.
   */
  skipped(nowMillis: number): void {
    if (this.#suspects === 0) {
      if (!this.mustWait) this.#suspects = Math.min(MAX_FIRED_PER_ENTRY, this.#queue.countDue(nowMillis));
      return;
    }
    const timer = this.#takeDue(nowMillis, this.#set);
    if (timer !== null) this.#fail(timer, SKIPPED, nowMillis, 1);
  }

  /** The result of a `FIRE_TIMERS` command. */
  fired(nowMillis: number): Uint8Array {
    const { nextMillis, failed } = this.stats;
    return FIRED.encode({ nowMillis, nextMillis, failed, mustWait: this.mustWait });
  }

  /** Returns a hash of the timers as 8 hexadecimal digits. */
  digest(): string {
    return ([this.#set, this.#failed, this.#suspects].reduce(mix, this.#sum) >>> 0).toString(16).padStart(8, '0');
  }

  freeze(): FrozenState {
    const counters = { set: this.#set, failed: this.#failed, count: this.#count, suspects: this.#suspects };
    const head = frozenValue(ROWS.name, HEAD, { ...counters, lastFailure: this.#lastFailure });
    return joinFrozen([head, this.#partitions.freeze(this.#sum)]);
  }

  snapshot(): Iterable<Uint8Array> {
    return snapshotOf(() => this.freeze());
  }

  /** Restores the timers. Consumes only the pieces that `snapshot` wrote, and leaves later pieces in the iterator. */
  restore(pieces: Iterator<Uint8Array>): void {
    const next = (): Uint8Array => {
      const { done, value } = pieces.next();
      if (done === true) throw new Error('the snapshot ends within its timers');
      return value;
    };
    const { set, failed, count, suspects, lastFailure } = HEAD.decode(next());
    this.#set = set;
    this.#failed = failed;
    this.#suspects = suspects;
    this.#lastFailure = lastFailure;
    this.#unresolvedOrder = null;
    for (let left = count; left > 0; )
      for (const reader = new ByteReader(next()); !reader.isAtEnd; left--) this.#add(ROWS.read(reader));
  }

  #add(timer: QueuedTimer): void {
    if (!isGivenUp(timer)) this.#queue.add(timer);
    if (timer.failure !== null) this.#unresolved.set(timer.sequence, timer);
    if (timer.id !== null) this.#byId.set(timer.id, timer);
    this.#partitions.add(timer, isBoundary(timer.sequence));
    this.#count++;
    this.#sum = (this.#sum + hashOf(timer)) | 0;
  }

  #remove(timer: QueuedTimer): void {
    if (!isGivenUp(timer)) this.#queue.remove(timer);
    if (timer.failure !== null) this.#unresolved.delete(timer.sequence);
    if (timer.id !== null) this.#byId.delete(timer.id);
    this.#partitions.remove(timer);
    this.#count--;
    this.#sum = (this.#sum - hashOf(timer)) | 0;
  }
}

function checkId(id: unknown): void {
  if (typeof id !== 'string' || id.length > MAX_ID_LENGTH)
    throw new TypeError(`the id of a timer must be a string of up to ${MAX_ID_LENGTH} characters`);
}

const isGivenUp = ({ failure }: Timer): boolean => failure?.isGivenUp === true;

/** One step of the hash FNV-1a. The high bits are also mixed into the low ones, so that sums of hashes spread well. */
function mix(hash: number, value: number): number {
  const product = Math.imul(hash ^ value, 0x0100_0193);
  return product ^ (product >>> 15);
}

function mixText(before: number, text: string): number {
  let hash = mix(before, text.length);
  for (let at = 0; at < text.length; at++) hash = mix(hash, text.charCodeAt(at));
  return hash;
}

function hashOf({ id, dueMillis, sequence, command, inputText, failure }: QueuedTimer): number {
  const ofNumbers = mix(mix(mix(0x811c_9dc5, dueMillis), dueMillis / 2 ** 32), sequence);
  const hash = mixText(mixText(mixText(ofNumbers, command), id ?? ''), inputText);
  return failure === null ? hash : mix(mix(hash, failure.attempts), Number(failure.isGivenUp));
}
