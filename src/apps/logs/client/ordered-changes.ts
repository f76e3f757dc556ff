/**
 * Keeps one client's changes to a named log in the order of their calls, and keeps holes out of that order.
 *
 * Changes are held until their tick ends. Appends that are held one behind the other are gathered into one change, which
 * is one atomic append for the cluster. Each caller still gets its own index. A change that can gather no more leaves at
 * once, so that the cluster stores it while the caller goes on. Each command costs every server the same work, whatever
 * its size. So under load, the size of a change follows the bytes that are in flight.
 *
 * The cluster treats every command on its own. If two commands are in flight, the first may be refused or sent again
 * after a failover, while the second is applied. So the changes of one log travel in flights. A flight is as many
 * changes as fit in one command. A flight may follow an unanswered flight only if both carry a `SequenceMark`. The state
 * machine then executes the later flight only if the earlier flight has succeeded entirely (../state/lanes.ts).
 * Changes that cannot be sent yet are held in the log's `Lane`. Other logs do not wait.
 *
 * A flight that the state machine finds out of sequence has had no effect, and its changes are held again. When all
 * flights have ended, the held changes fail if they depend on a change that has failed. The others are sent in order,
 * under a new lane id. Changes in the same flight cannot be taken back, so a change joins a flight only if the state
 * machine would refuse it for every reason that could refuse an earlier one.
 *
 * Many callers share a client, and some of them race on purpose. A change is therefore independent of an earlier one:
 * - if it has another fence, because it then comes from another writer;
 * - if the earlier one lost on a condition (`at`, `cursor`, `basedOn`), and it has a condition of that kind itself.
 * The exception is a chain: appends of one tick, each with the `at` that follows from the append before it. If a rival
 * has taken the first index, the second could happen to be right. So the links of a chain depend on each other.
 */

import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { Ticks } from '../../../base/ticks.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import { abortedAppend } from '../../../storage/log.ts';
import { isJson } from '../format/json.ts';
import {
  type Answer,
  type Append,
  OPERATION,
  type Operation,
  type SequenceMark,
  STATUS,
} from '../format/operations.ts';
import { MAX_RECORD_BYTES, outOfLineBytesOf } from '../format/out-of-line.ts';
import { RECORD_HEADER_BYTES } from '../format/records.ts';
import { TIER_OPERATION } from '../format/tiers.ts';
import { GATHERED_BYTES, GatheredRecords } from './gathered-records.ts';
import { type CommandInProgress, refusalOf, type Sender, type Waiting } from './sender.ts';

/** The conditions that an operation can have, as bits. */
const AT = 1;
const CURSOR = 2;
const BASED_ON = 4;
/** For each refusal that a condition causes, that condition. */
const CONDITION_OF: Partial<Record<ErrorCode, number>> = {
  INDEX_TAKEN: AT,
  CURSOR_MOVED: CURSOR,
  LOG_DELETED: BASED_ON,
};

/** Errors that a full memory or a full disk can cause. */
const FULL: readonly ErrorCode[] = [
  'MEMORY_FULL',
  'NO_SPACE',
  'OVERLOADED',
  'DEADLINE_BEFORE_SEND',
  'DEADLINE_EXCEEDED',
];
/** Errors that describe the log or the cluster. They are as true for a later change as for the change that got them. */
const SHARED: readonly ErrorCode[] = [...FULL, 'FENCED', 'LOG_CLOSED', 'NO_QUORUM', 'HALTED', 'CLOSED'];
const FREEING: readonly number[] = [OPERATION.truncatePrefix, OPERATION.delete, TIER_OPERATION.setRetention];

/**
 * A lane begins no further flight while it has this many flights, or this many bytes of records in them. The deadline
 * of a change runs from when it is sent, so a long burst must wait here and not in the network.
 */
const MAX_FLIGHTS = 32;
const MAX_BYTES_IN_FLIGHT = 8 * 1024 * 1024;
/**
 * Shares of the bytes in flight. A change gathers appends up to the larger share. Below the smaller one, it waits for
 * more appends or for an answer.
 */
const FLIGHT_SHARE = { min: 1 / 4, max: 1 / 2 };

/** A producer should wait once a lane has this many bytes that are not settled. Each call counts as CALL_BYTES more. */
const MAX_PENDING_BYTES = 2 * MAX_BYTES_IN_FLIGHT;
const CALL_BYTES = 256;
/** A change of this size is likely to be followed by more, and so gets a `SequenceMark` even on a quiet log. */
const MIN_MARKED_BYTES = 16 * 1024;

type InlineAppend = Append & { readonly records: readonly Uint8Array[] };
const NO_RECORDS: readonly Uint8Array[] = [];
const isAppend = (operation: Operation | null): operation is InlineAppend => operation?.kind === OPERATION.append;

function conditionsOf(operation: Operation): number {
  const basedOn = 'basedOn' in operation ? BASED_ON : 0;
  return isAppend(operation) ? basedOn | (operation.at ? AT : 0) | (operation.cursor ? CURSOR : 0) : basedOn;
}

/** The promise of one call. */
interface Caller {
  readonly fulfil: (value: number) => void;
  readonly fail: (error: unknown) => void;
  /** How many records of its change come before the call's own. */
  readonly offset: number;
}

/** The functions that settle the promise which `keep` was last passed to. A closure for each append would be slow. */
let newestFulfil: Caller['fulfil'];
let newestFail: Caller['fail'];
const keep = (fulfil: Caller['fulfil'], fail: Caller['fail']): void => {
  newestFulfil = fulfil;
  newestFail = fail;
};

/** One call that changes a log, or several appends that were gathered. */
class Change implements Waiting {
  /** Null if the arguments of the call were refused. `error` then says why. An append has its records in `records`. */
  readonly operation: Operation | null;
  readonly records: GatheredRecords | null;
  readonly callers: Caller[] = [];
  error: unknown;
  /** The state machine's answer. It stays null if the command fails, and `error` then says why. */
  answer: Answer | null = null;
  /** The flight that this change was last sent in. */
  flight: Flight | null = null;
  hasFailed = false;
  /** False if another change of this log was called before this one in the same tick. */
  isFirstInTick = true;
  /** The append before this one in a chain, until this one has succeeded. */
  linkedTo: Change | null = null;
  readonly #lane: Lane;

  /** Copies what the caller may change after the call has returned. The records of an append must be added. */
  constructor(lane: Lane, operation: Operation | null, expectedBytes: number) {
    this.#lane = lane;
    this.records = isAppend(operation) ? new GatheredRecords(expectedBytes) : null;
    if (isAppend(operation))
      this.operation = { ...operation, records: NO_RECORDS, cursor: operation.cursor && { ...operation.cursor } };
    else if (operation?.kind === TIER_OPERATION.setRetention)
      this.operation = { ...operation, retention: { ...operation.retention } };
    else this.operation = operation;
  }

  get bytes(): number {
    return this.records?.bytes ?? 0;
  }

  /** The memory that this change takes until it is settled. */
  get pendingBytes(): number {
    return this.bytes + CALL_BYTES * this.callers.length;
  }

  resolve(answer: Answer): void {
    this.answer = answer;
    this.#lane.answered(this.flight as Flight);
  }

  reject(error: unknown): void {
    this.error = error;
    this.#lane.answered(this.flight as Flight);
  }

  /** True if `later` asks for the index that follows the records of this change, for the same writer. */
  isFollowedBy(later: Operation | null): boolean {
    const { operation, records } = this;
    if (!isAppend(later) || !isAppend(operation) || operation.at === 0) return false;
    return later.at === operation.at + records!.count && later.fence === operation.fence;
  }

  /**
   * True if the append `later` may become a part of this change. That needs two things: the later append must fail
   * whenever this change fails, and it must have no reason of its own to be refused.
   */
  gathers(later: InlineAppend, isLinked: boolean, isPlainLog: boolean): boolean {
    const { operation, records } = this;
    if (!isAppend(operation) || this.flight !== null || this.hasFailed || later.fence !== operation.fence) return false;
    if ((conditionsOf(operation) | conditionsOf(later)) !== (isLinked ? AT : 0)) return false;
    return isPlainLog || !records!.areJson() || later.records.every(isJson);
  }

  /** Tells the callers of a success. */
  succeed(value: number): void {
    this.linkedTo = null;
    this.records?.release();
    for (const { fulfil, offset } of this.callers) fulfil(value + offset);
  }

  /** Tells the callers of this change's own failure. A refusal concerns the first caller, and the others are behind it. */
  fail(): void {
    if (this.answer === null) for (const { fail } of this.callers) fail(this.error);
    else {
      this.callers[0]!.fail(this.error);
      this.failBehind(this, 1);
    }
  }

  /** Tells the callers, from the position `from` on, that they fail because the change `cause` has failed. */
  failBehind(cause: Change, from = 0): void {
    const { operation } = this;
    const at = isAppend(operation) ? operation.at : 0;
    let error: ScriptoriumError | undefined;
    for (const { fail, offset } of this.callers.slice(from)) {
      if (at !== 0) error = behind(cause, { ...(operation as Append), at: at + offset });
      error ??= behind(cause, operation);
      fail(error);
    }
  }

  /** True if this change must fail because `earlier` has failed. */
  dependsOn(earlier: Change): boolean {
    const { operation } = this;
    if (operation === null || !('fence' in operation)) return false; // It fails anyway, or it acquires the log.
    if (earlier.operation === null) return true;
    if (!('fence' in earlier.operation) || earlier.operation.fence !== operation.fence) return false;
    if (this.linkedTo?.hasFailed === true || !isScriptoriumError(earlier.error)) return true;
    const { code } = earlier.error;
    // Writers that keep retrying must not block the calls that make room for them.
    if (FULL.includes(code)) return !(this.isFirstInTick && FREEING.includes(operation.kind));
    return ((CONDITION_OF[code] ?? 0) & conditionsOf(operation)) === 0;
  }
}

/** The changes of one log that travel together in one command. */
interface Flight {
  readonly command: CommandInProgress;
  /** Null if no other flight may follow before this flight has ended. */
  readonly mark: SequenceMark | null;
  readonly changes: Change[];
  unansweredCount: number;
  /** The conditions of all its changes. */
  conditions: number;
  /** The size of its records. */
  bytes: number;
}

/** The changes of one log that are not settled yet. */
class Lane {
  readonly #log: string;
  readonly #sender: Sender;
  readonly #newId: () => number;
  readonly #onIdle: () => void;
  /** The flights that are not settled yet, oldest first. */
  readonly #flights: Flight[] = [];
  /** True once a change has had to wait for a flight. More changes are then likely to come while a flight is unanswered. */
  #isBusy = false;
  /** The changes that were out of sequence. They are held again when the last flight has ended. */
  #takenBack: Change[] = [];
  /** The changes that were not sent yet, from the position `#nextHeld` on. */
  #held: (Change | undefined)[] = [];
  #nextHeld = 0;
  /** The changes that have failed, and whose callers do not know yet. Nothing is sent while there are any. */
  #failed: Change[] = [];
  /** Set while changes are held. A node that stops knows only the calls that were sent, so it must be told to wait. */
  #releaseDrain: (() => void) | undefined;
  /** The newest change when the node began to stop. The node does not wait for later ones, because they may never end. */
  #lastToDrain: Change | null = null;
  #newest: Change | null = null;
  #newestTick = -1;
  /** The newest change, if `gather` may add to it until the tick ends. */
  #open: Change | null = null;
  /** The size of the records in `#flights`. */
  #flyingBytes = 0;
  #pendingBytes = 0;
  /** The callers of `drained`. */
  #producers: Pick<Caller, 'fulfil' | 'fail'>[] = [];

  constructor(log: string, sender: Sender, newId: () => number, onIdle: () => void) {
    this.#log = log;
    this.#sender = sender;
    this.#newId = newId;
    this.#onIdle = onIdle;
  }

  /**
   * Holds the change of a call, and returns it. An append is gathered into the newest change if that is possible.
   * @param bytes - The size of an append's records with their headers.
   */
  hold(
    operation: Operation | null,
    bytes: number,
    tick: number,
    fulfil: Caller['fulfil'],
    fail: Caller['fail'],
  ): Change {
    const newest = this.#newest;
    const isSameTick = tick === this.#newestTick;
    const isLinked = isSameTick && newest!.isFollowedBy(operation);
    let change = newest;
    const isPlainLog = this.#sender.isPlain(this.#log);
    const isFull = newest?.flight === null && newest.bytes + bytes > this.#enoughBytes;
    if (isFull || !isAppend(operation) || !change?.gathers(operation, isLinked, isPlainLog)) {
      // A burst that has filled one change will probably fill the next.
      const isBurst = isSameTick && isFull && bytes > 0 && bytes < GATHERED_BYTES.max;
      if (isBurst) this.#sendEarly();
      change = new Change(this, operation, isBurst ? Math.max(bytes, this.#enoughBytes) : bytes);
      change.isFirstInTick = !isSameTick;
      if (isLinked) change.linkedTo = newest;
      this.#held.push(change);
    }
    change.callers.push({ fulfil, fail, offset: change.records?.count ?? 0 });
    if (isAppend(operation)) for (const record of operation.records) change.records!.add(record);
    this.#pendingBytes += bytes + CALL_BYTES;
    this.#newest = change;
    this.#newestTick = tick;
    const isBare = isAppend(operation) && operation.fence === 0 && conditionsOf(operation) === 0;
    this.#open = isBare && (isPlainLog || !change.records!.areJson()) ? change : null;
    return change;
  }

  /**
   * A short way for most appends under load. Adds a record without options behind another one of this tick, and returns
   * the call's promise. Returns null if the call needs `hold`.
   */
  gather(record: Uint8Array): Promise<number> | null {
    const change = this.#open;
    if (change === null || change.flight !== null || change.hasFailed) return null;
    const records = change.records!;
    const bytes = RECORD_HEADER_BYTES + record.length;
    if (records.bytes + bytes > this.#enoughBytes) return null;
    const promise = new Promise(keep);
    change.callers.push({ fulfil: newestFulfil, fail: newestFail, offset: records.count });
    records.add(record);
    this.#pendingBytes += bytes + CALL_BYTES;
    return promise;
  }

  /** The size up to which a change gathers appends. */
  get #enoughBytes(): number {
    return Math.min(GATHERED_BYTES.max, Math.max(GATHERED_BYTES.min, FLIGHT_SHARE.max * this.#flyingBytes));
  }

  /** Sends the held changes in the middle of a tick. The caller is about to hold another, so the lane is not idle. */
  #sendEarly(): void {
    if (this.#isStopped) return;
    this.#isBusy = true;
    this.#newest = null; // so that it does not wait for more
    this.#sendWhatMayLeave();
    this.#sender.flush();
  }

  /** Called at the end of a tick in which changes were called. */
  tickEnded(): void {
    this.#open = null;
    if (!this.#isStopped) this.#sendHeld();
    if (this.#nextHeld === this.#held.length) return;
    this.#isBusy = true;
    this.#releaseDrain ??= this.#sender.onStop(() => {
      this.#lastToDrain = this.#newest;
    });
  }

  get needsDrain(): boolean {
    return this.#pendingBytes >= MAX_PENDING_BYTES || this.#isStopped;
  }

  /** Resolves when `needsDrain` is false. Rejects if a change fails first, unless that change is fenced. */
  async drained(): Promise<void> {
    if (this.needsDrain) await new Promise((fulfil, fail) => this.#producers.push({ fulfil, fail }));
  }

  /** Resolves when the newest change has succeeded or failed. */
  async settled(): Promise<void> {
    const newest = this.#newest!;
    if (newest.callers.length === 0) return;
    this.#pendingBytes += CALL_BYTES;
    await new Promise((resolve) => newest.callers.push({ fulfil: resolve, fail: resolve, offset: 0 }));
  }

  /** Lets a stopping node go on, once the changes that it waits for are no longer held. */
  #checkDrain(): void {
    const last = this.#lastToDrain;
    if (last === null ? this.#nextHeld < this.#held.length : this.#held.includes(last, this.#nextHeld)) return;
    this.#releaseDrain?.();
    this.#releaseDrain = undefined;
    this.#lastToDrain = null;
  }

  #fail(change: Change, error: unknown): void {
    change.error = error;
    change.hasFailed = true;
    this.#failed.push(change);
  }

  get #isStopped(): boolean {
    return this.#failed.length > 0 || this.#takenBack.length > 0;
  }

  /** Called for each change that was sent, when its answer or error has come. Flights are settled in their order. */
  answered(flight: Flight): void {
    const flights = this.#flights;
    if (--flight.unansweredCount > 0 || flight !== flights[0]) return;
    const isAlone = flights.length === 1 && flight.changes.length === 1 && (flight.mark?.sequence ?? 1) === 1;
    while (flights[0]?.unansweredCount === 0) this.#settle(flights.shift() as Flight);
    if (flights.length === 0 && this.#takenBack.length > 0) {
      this.#held = [...this.#takenBack, ...this.#held.slice(this.#nextHeld)];
      this.#nextHeld = 0;
      this.#takenBack = [];
    }
    if (!this.#isStopped) this.#sendHeld();
    else if (flights.length > 0) return;
    else if (isAlone && this.#failed.length === 1 && this.#held.length === 0) this.#report();
    else this.#reportSoon();
  }

  #settle({ changes, bytes }: Flight): void {
    this.#flyingBytes -= bytes;
    const first = changes[0] as Change;
    // No flight behind one that was out of sequence can be executed, even if its command has an unknown outcome.
    const isTakenBack = this.#takenBack.length > 0 || first.answer?.status === STATUS.outOfSequence;
    for (const change of changes) {
      const { answer } = change;
      if (isTakenBack) {
        change.answer = null;
        this.#takenBack.push(change);
      } else if (answer?.status === STATUS.done) {
        change.succeed(answer.value);
        this.#forget(change);
      } else this.#fail(change, answer === null ? change.error : refusalOf(change.operation as Operation, answer));
    }
    changes.length = 0;
  }

  /** Called when the callers of a change have been told. */
  #forget(change: Change): void {
    this.#pendingBytes -= change.pendingBytes;
    change.callers.length = 0;
  }

  /** Sends the change or fails it. Returns false if it has to wait for a flight. */
  #send(change: Change): boolean {
    const last = this.#flights.at(-1);
    try {
      if (change.operation === null) throw change.error;
      if (last === undefined) this.#beginFlight(change, this.#firstMark(change));
      else if (!this.#joinFlight(change, last)) {
        if (last.mark === null || !this.#mayBeginFlight(change)) return false;
        this.#beginFlight(change, { lane: last.mark.lane, sequence: last.mark.sequence + 1 });
      }
    } catch (error) {
      // A flight may yet be taken back, and its changes must not fail behind this later change. So fail only after it.
      if (last !== undefined) return false;
      this.#fail(change, error);
      this.#reportSoon();
    }
    return true;
  }

  /** A small change to a quiet log gets no mark, because it would cost the state machine work, and rarely be of use. */
  #firstMark({ bytes }: Change): SequenceMark | null {
    if (!this.#isBusy && bytes < MIN_MARKED_BYTES) return null;
    return { lane: this.#newId(), sequence: 1 };
  }

  #mayBeginFlight(change: Change): boolean {
    const mayGrow = change === this.#newest && change.records !== null;
    if (mayGrow && change.bytes < Math.min(GATHERED_BYTES.min, FLIGHT_SHARE.min * this.#flyingBytes)) return false;
    return this.#flights.length < MAX_FLIGHTS && this.#flyingBytes < MAX_BYTES_IN_FLIGHT;
  }

  #beginFlight(change: Change, mark: SequenceMark | null): void {
    const operation = change.operation as Operation;
    const marked = mark === null ? operation : ({ ...operation, mark } as Operation);
    const command = this.#sender.add(marked, change, null, change.records) as CommandInProgress;
    const flight = { command, mark, changes: [], unansweredCount: 0, conditions: 0, bytes: 0 };
    this.#flights.push(flight);
    this.#noteSent(change, flight);
  }

  /** Returns false if the flight's command has left or is full, or if the change may not share a flight. */
  #joinFlight(change: Change, flight: Flight): boolean {
    if (change.linkedTo !== null || (flight.conditions & ~conditionsOf(change.operation!)) !== 0) return false;
    const { command } = flight;
    if (!this.#sender.isOpen(command) || this.#sender.add(change.operation!, change, command, change.records) === null)
      return false;
    this.#noteSent(change, flight);
    return true;
  }

  #noteSent(change: Change, flight: Flight): void {
    change.flight = flight;
    flight.changes.push(change);
    flight.unansweredCount++;
    flight.conditions |= conditionsOf(change.operation!);
    flight.bytes += change.bytes;
    this.#flyingBytes += change.bytes;
  }

  #sendWhatMayLeave(): void {
    while (this.#nextHeld < this.#held.length && this.#failed.length === 0) {
      const position = this.#nextHeld++;
      if (!this.#send(this.#held[position] as Change)) {
        this.#nextHeld = position;
        break;
      }
      this.#held[position] = undefined;
    }
  }

  #sendHeld(): void {
    this.#sendWhatMayLeave();
    this.#checkDrain();
    if (2 * this.#nextHeld >= this.#held.length) {
      this.#held = this.#held.slice(this.#nextHeld);
      this.#nextHeld = 0;
    }
    if (this.#producers.length > 0 && !this.needsDrain) for (const { fulfil } of this.#producers.splice(0)) fulfil(0);
    if (this.#flights.length === 0 && this.#failed.length === 0) this.#onIdle();
  }

  /**
   * Reports the failures in a later tick. A producer that awaits its appends in order first continues after those that
   * have succeeded, and starts new ones before it looks at the one that failed. Those new appends must fail too.
   */
  #reportSoon(): void {
    systemClock.soon(() => this.#report());
  }

  /** Rejects the changes that have failed, and the held changes that depend on them. Then sends the others. */
  #report(): void {
    const causes: Change[] = [];
    for (const change of this.#failed) {
      change.fail();
      this.#forget(change);
      if (!causes.some((cause) => isAlike(cause, change))) causes.push(change);
    }
    // `drained` does not know its caller's fence. The successor of a fenced writer must not be told that it is fenced.
    const stop = causes.find((cause) => codeOf(cause.error) !== 'FENCED');
    if (stop !== undefined) for (const { fail } of this.#producers.splice(0)) fail(behind(stop, null));
    const held = this.#held.slice(this.#nextHeld) as Change[];
    this.#failed = [];
    this.#held = [];
    this.#nextHeld = 0;
    for (const change of held) {
      const cause = causes.find((each) => change.dependsOn(each));
      if (cause === undefined && change.operation !== null) this.#held.push(change);
      else {
        change.hasFailed = true;
        if (cause === undefined) change.fail();
        else change.failBehind(cause);
        this.#forget(change);
        if (cause === undefined && !causes.some((each) => isAlike(each, change))) causes.push(change);
      }
    }
    this.#sendHeld();
  }
}

export class OrderedChanges {
  readonly #sender: Sender;
  #lastLaneId: number | null = null;
  readonly #ticks = new Ticks();
  readonly #lanes = new Map<string, Lane>();
  /** The lanes that have got a change in this tick. */
  readonly #called = new Set<Lane>();

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  /** Each client counts from a random number of 52 bits, so that the lanes of two clients do not meet. */
  readonly #newLaneId = (): number => {
    this.#lastLaneId = (this.#lastLaneId ?? Number.parseInt(randomHex(7).slice(1), 16)) + 1;
    return this.#lastLaneId;
  };

  /**
   * Makes a change to `log`, and resolves with the answer's value. The operation is copied at once. `signal` ends only
   * the wait. Throws TOO_LARGE.
   */
  ask(log: string, operation: Operation, signal?: AbortSignal): Promise<number> {
    const bytes = isAppend(operation) ? outOfLineBytesOf(operation.records, MAX_RECORD_BYTES) : 0;
    const lane = this.#laneToCall(log);
    const tick = this.#ticks.current();
    return new Promise((resolve, reject) => {
      if (signal === undefined) return void lane.hold(operation, bytes, tick, resolve, reject);
      const ignoreSignal = onAbort(signal, () => reject(abortedAppend(signal)));
      const andIgnoreSignal =
        <Value>(settle: (value: Value) => void) =>
        (value: Value): void => {
          ignoreSignal();
          settle(value);
        };
      lane.hold(operation, bytes, tick, andIgnoreSignal(resolve), andIgnoreSignal(reject));
    });
  }

  /** Appends a record without options, if it can simply join the append before it. Else returns null, and does nothing. */
  gather(log: string, record: Uint8Array): Promise<number> | null {
    return this.#lanes.get(log)?.gather(record) ?? null;
  }

  /** Rejects with `error`, for a call whose arguments were refused. The changes behind that call fail too. */
  refuse(log: string, error: unknown): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#laneToCall(log).hold(null, 0, this.#ticks.current(), resolve, reject).error = error;
    });
  }

  /** True if the log has many changes that are not settled, or a failure that is not reported yet. */
  needsDrain(log: string): boolean {
    return this.#lanes.get(log)?.needsDrain ?? false;
  }

  /** Resolves when `needsDrain` is false. Rejects if a change of the log fails first. */
  async drained(log: string): Promise<void> {
    await this.#lanes.get(log)?.drained();
  }

  /** Resolves when the changes that were called so far have succeeded or failed. */
  async settled(log: string): Promise<void> {
    await this.#lanes.get(log)?.settled();
  }

  #laneToCall(log: string): Lane {
    let lane = this.#lanes.get(log);
    if (lane === undefined) {
      const onIdle = (): void => {
        this.#lanes.delete(log);
        this.#called.delete(lane!);
      };
      lane = new Lane(log, this.#sender, this.#newLaneId, onIdle);
      this.#lanes.set(log, lane);
    }
    if (this.#called.size === 0) systemClock.afterThis(this.#tickEnded);
    this.#called.add(lane);
    return lane;
  }

  readonly #tickEnded = (): void => {
    for (const lane of this.#called) {
      this.#called.delete(lane);
      lane.tickEnded();
    }
    this.#sender.flush();
  };
}

const fenceOf = ({ operation }: Change): number | null | undefined =>
  operation && ('fence' in operation ? operation.fence : undefined);
/** True if the same later changes depend on both failed changes. */
const isAlike = (one: Change, other: Change): boolean =>
  codeOf(one.error) === codeOf(other.error) && fenceOf(one) === fenceOf(other);

/** Returns the error for a change that is not made because the change `earlier` has failed. */
function behind(earlier: Change, operation: Operation | null): ScriptoriumError {
  const cause = earlier.error;
  if (earlier.operation !== null && isScriptoriumError(cause) && cause.outcome === 'not-executed') {
    if (SHARED.includes(cause.code)) return cause;
    const { code, nextIndex } = cause;
    if (code === 'INDEX_TAKEN' && isAppend(operation) && operation.at !== 0 && operation.at < nextIndex!)
      return refusalOf(operation, { status: STATUS.indexTaken, value: nextIndex as number });
  }
  const why = cause instanceof Error ? cause.message : String(cause);
  const message = `nothing was changed, because an earlier change to this log has failed (${why})`;
  return new ScriptoriumError('EARLIER_FAILED', `${message}; repeat this call if it does not depend on that change`, {
    cause,
  });
}
