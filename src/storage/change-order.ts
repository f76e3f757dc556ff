/**
 * Keeps holes out of the logs of a `DurableLog`.
 *
 * Callers start many changes before they await any, because that is fast. If one of those changes were refused and a
 * later one stored, the log could hold a commit record without the records that it commits. Two rules prevent that:
 *
 * 1. A change is never refused because the disk is slow. It waits in the directory's `ChangeQueue`, and so does every
 *    later change.
 * 2. A change that is refused for any other reason stops its log (`ChangeOrder`). Every later change of that log fails
 *    too, until the refusal has been reported to its caller. A change after that is a decision of a caller who knows.
 *
 * The obvious moment to report a refusal is at once, but that is too early. A producer that awaits its appends in order
 * would still be busy with older appends, and would start new ones before it looked at the refused one. So a refusal is
 * reported only after all earlier changes have settled, and their callers have run.
 */
import { systemClock } from '../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { Ticks } from '../base/ticks.ts';
import { closed } from './log.ts';
import { rejected, type TickCommit } from './tick-commit.ts';

/** Rejects the promise of a call, by resolving it with a rejected promise. See `Resolve` in tick-commit.ts. */
type Fail = (rejection: Promise<never>) => void;

/** Something that waits for its turn. `bytes` is the room that it needs, which is 0 for anything but an append. */
interface Turn {
  readonly bytes: number;
  readonly run: () => void;
  next: Turn | null;
}

/** The changes to all logs of one directory that wait for room, oldest first. */
export class ChangeQueue {
  readonly ticks = new Ticks();
  readonly #commit: TickCommit;
  #first: Turn | null = null;
  #last: Turn | null = null;
  #waitingBytes = 0;
  #isClosed = false;

  constructor(commit: TickCommit) {
    this.#commit = commit;
  }

  /** Size of the entries that wait. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** True once `close` was called, even if changes still wait. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** True if a change that needs `bytes` of room cannot be made now. */
  mustWait(bytes: number): boolean {
    return this.#first !== null || (bytes > 0 && !this.#commit.hasRoom);
  }

  /** Calls `run` when all earlier changes have had their turn, which may be now. `run` must not throw. */
  inTurn(bytes: number, run: () => void): void {
    if (!this.mustWait(bytes)) {
      run();
      return;
    }
    const turn: Turn = { bytes, run, next: null };
    if (this.#last === null) this.#first = turn;
    else this.#last.next = turn;
    this.#last = turn;
    this.#waitingBytes += bytes;
  }

  /** Calls `callback` when all earlier changes have settled, and the promise callbacks of their callers have run. */
  afterEarlier(callback: () => void): void {
    this.inTurn(0, () => this.#commit.afterSettled(() => systemClock.soon(callback)));
  }

  /** Gives waiting changes their turn while there is room. Call this whenever `TickCommit.hasRoom` may have changed. */
  advance(): void {
    for (let turn = this.#first; turn !== null && (turn.bytes === 0 || this.#commit.hasRoom); turn = this.#first) {
      this.#first = turn.next;
      if (turn.next === null) this.#last = null;
      turn.next = null;
      this.#waitingBytes -= turn.bytes;
      turn.run();
    }
  }

  /** Accepts no more changes, and calls `close` when those that wait have had their turn. */
  close(close: () => void): void {
    this.#isClosed = true;
    this.inTurn(0, close);
  }
}

/**
 * Appends with `at` that are called one behind the other in one tick, each with the index that follows from the append
 * before it. If a rival has taken the first index, the second could happen to be right. So an append fails if an earlier
 * append of its chain was refused. An append with `at` that continues no other append begins a new chain.
 */
export interface Chain {
  readonly fence: number;
  /** The `at` that continues the chain. */
  nextIndex: number;
  /** The error for the rest of the chain, once one of its appends has asked for a wrong index. */
  laterError: ScriptoriumError | null;
}

/**
 * Names the one kind of refusal that does not stop a change.
 * - An append with `at` has its `Chain` here. The INDEX_TAKEN of another chain does not stop the append. Otherwise the
 *   loser of a race would make the winner fail.
 * - A truncation has `shortage`, if it is the first change of its log in its tick, and so no part of the burst that was
 *   refused. Otherwise writers that keep retrying could block the way out of a full disk.
 */
export type Exemption = Chain | 'shortage' | null;

/** True for INDEX_TAKEN, and for the error of a change behind it. */
const isLostRace = (error: unknown): boolean =>
  isScriptoriumError(error) &&
  (error.code === 'INDEX_TAKEN' || (error.code === 'EARLIER_FAILED' && isLostRace(error.cause)));
const isShortage = ({ code }: ScriptoriumError): boolean => code === 'NO_SPACE' || code === 'RESOURCE_EXHAUSTED';

/** A refusal that has not been reported yet, and the calls that fail with it, in order. */
interface Stop {
  readonly cause: unknown;
  readonly calls: { readonly fail: Fail; readonly error: unknown }[];
  /** The error for the later changes. They share it, because a burst may have millions. */
  laterError: ScriptoriumError | null;
}

/** The order of the changes to one log. */
export class ChangeOrder {
  readonly #queue: ChangeQueue;
  readonly #commit: TickCommit;
  #stop: Stop | null = null;
  /** The tick of the newest call. */
  #tick = -1;
  /** The chain of the newest call, if that call is an append with `at`. */
  #chain: Chain | null = null;

  constructor(queue: ChangeQueue, commit: TickCommit) {
    this.#queue = queue;
    this.#commit = commit;
  }

  /** True while a refusal waits to be reported. */
  get isStopped(): boolean {
    return this.#stop !== null;
  }

  /** Call this first for each change. Returns the exemption that the change really has. Throws CLOSED. */
  enter(exemption: 'shortage' | null): Exemption {
    if (this.#queue.isClosed) throw this.#commit.refusal ?? closed();
    const previous = this.#tick;
    this.#tick = this.#queue.ticks.current();
    this.#chain = null;
    return previous === this.#tick ? null : exemption;
  }

  /** Takes the place of `enter` for an append of `count` entries that has the option `at`. */
  enterChain(at: number, count: number, fence: number): Chain {
    const chain = this.#chain;
    const previous = this.#tick;
    this.enter(null);
    const isLinked = previous === this.#tick && chain?.nextIndex === at && chain.fence === fence;
    this.#chain = isLinked ? chain : { fence, nextIndex: at, laterError: null };
    this.#chain.nextIndex += count;
    return this.#chain;
  }

  /** True if the change must be passed to `wait`. A change that is bound to fail does not wait. */
  mustWait(bytes: number, exemption: Exemption): boolean {
    return this.#queue.mustWait(bytes) && !this.#stops(exemption);
  }

  /** Calls `run` at the change's turn. If `run` throws, the change is refused. */
  wait(bytes: number, fail: Fail, run: () => void): void {
    this.#queue.inTurn(bytes, () => {
      try {
        run();
      } catch (error) {
        this.refuse(fail, error);
      }
    });
  }

  /** Throws if the change must fail because of an earlier one. Call this right before the change is made. */
  check(exemption: Exemption): void {
    if (this.#commit.refusal !== null) throw this.#commit.refusal;
    const stop = this.#stop;
    if (stop === null || !this.#stops(exemption)) return;
    stop.laterError ??= behind(stop.cause);
    throw stop.laterError;
  }

  /** Throws unless an append of `chain` may be made at the index `at`. Takes the place of `check` for such an append. */
  checkIndex(chain: Chain, at: number, nextIndex: number): void {
    // An index that is too high may be the result of an earlier refusal, which is then the reason to report.
    if (at >= nextIndex) {
      this.check(chain);
      if (chain.laterError !== null) throw chain.laterError;
    }
    if (at === nextIndex) return;
    const taken = new ScriptoriumError('INDEX_TAKEN', `the next entry gets index ${nextIndex}, not ${at}`, {
      nextIndex,
    });
    chain.laterError ??= behind(taken);
    throw taken;
  }

  /**
   * Makes a change that is not an append. `prepare` runs now: it validates and copies the arguments, and returns the
   * function that makes the change at its turn. `bytes` is the room that the change waits for.
   */
  change<Result>(
    exemption: 'shortage' | null,
    prepare: () => () => Promise<Result> | Result,
    bytes = 0,
  ): Promise<Result> {
    return new Promise((resolve) => {
      try {
        const granted = this.enter(exemption);
        const apply = prepare();
        const run = (): void => {
          this.#commit.submit(); // The journal may refuse the appends that are staged, and they are earlier.
          this.check(granted);
          resolve(apply());
        };
        if (this.mustWait(bytes, granted)) this.wait(bytes, resolve, run);
        else run();
      } catch (error) {
        this.refuseInTurn(resolve, error);
      }
    });
  }

  /**
   * Makes the change that gives the log a new writer. No refusal of an earlier writer stops this change, or those of the
   * new writer. The fence keeps the earlier writers out instead.
   */
  changeWriter<Result>(apply: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.enter(null);
      this.#queue.inTurn(0, () => {
        try {
          resolve(apply());
          this.#stop = null;
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  /** Refuses a change that was just called. Earlier changes that still wait for room are not affected. */
  refuseInTurn(fail: Fail, error: unknown): void {
    if (this.#stopFor(error) === null) this.#queue.inTurn(0, () => this.refuse(fail, error));
    else this.refuse(fail, error);
  }

  /** Refuses a change whose turn has come, and stops the log until the refusal is reported. */
  refuse(fail: Fail, error: unknown): void {
    // A fenced writer can leave no hole, since its later changes are fenced too. And it must not stop its successor.
    if (isScriptoriumError(error) && error.code === 'FENCED') {
      fail(rejected(error));
      return;
    }
    const earlier = this.#stopFor(error);
    if (earlier !== null) {
      earlier.calls.push({ fail, error });
      return;
    }
    const stop: Stop = { cause: error, calls: [{ fail, error }], laterError: null };
    this.#stop = stop;
    this.#queue.afterEarlier(() => {
      if (this.#stop === stop) this.#stop = null;
      for (const call of stop.calls) call.fail(rejected(call.error));
    });
  }

  /** Returns the stop with which a further refusal is reported, or null if that refusal must stop more changes. */
  #stopFor(error: unknown): Stop | null {
    return isLostRace(this.#stop?.cause) && !isLostRace(error) ? null : this.#stop;
  }

  #stops(exemption: Exemption): boolean {
    if (this.#stop === null) return false;
    const { cause } = this.#stop;
    if (exemption === null || !isScriptoriumError(cause)) return true;
    return exemption === 'shortage' ? !isShortage(cause) : !isLostRace(cause);
  }
}

/** Returns the error for a change behind a refused one. A full disk is the reason for both, so it keeps its code. */
function behind(cause: unknown): ScriptoriumError {
  if (isScriptoriumError(cause) && isShortage(cause)) return cause;
  const why = cause instanceof Error ? cause.message : String(cause);
  const message = `nothing was changed, because an earlier change to this log was refused (${why})`;
  return new ScriptoriumError('EARLIER_FAILED', `${message}; repeat this call if it does not depend on that change`, {
    cause,
  });
}
