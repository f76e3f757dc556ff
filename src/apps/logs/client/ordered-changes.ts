/**
 * Keeps one client's changes to a named log in the order of their calls, and keeps holes out of that order.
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

import { BufferPool } from '../../../base/buffer-pool.ts';
import { systemClock } from '../../../base/clock.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { Ticks } from '../../../base/ticks.ts';
import {
  type Answer,
  type Append,
  OPERATION,
  type Operation,
  type SequenceMark,
  STATUS,
} from '../format/operations.ts';
import { MIN_OUT_OF_LINE_BYTES } from '../format/out-of-line.ts';
import { TIER_OPERATION } from '../format/tiers.ts';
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

/** The links of a chain are joined into one append of at most this many bytes, counting 16 for each record's header. */
const MAX_JOINED_BYTES = 512 * 1024;

/**
 * A lane begins no further flight while it has this many flights, or this many bytes of records in them. The deadline
 * of a change runs from when it is sent, so a long burst must wait here and not in the network.
 */
const MAX_FLIGHTS = 32;
const MAX_BYTES_IN_FLIGHT = 8 * 1024 * 1024;

/**
 * A change in flight may have to be sent again, so it keeps a copy of its records. A new buffer for each such copy made
 * V8 collect garbage so often that large appends lost a fifth of their rate.
 */
const copiesInFlight = new BufferPool(MAX_BYTES_IN_FLIGHT);

type InlineAppend = Append & { readonly records: readonly Uint8Array[] };
const isAppend = (operation: Operation | null): operation is InlineAppend => operation?.kind === OPERATION.append;

function conditionsOf(operation: Operation): number {
  const basedOn = 'basedOn' in operation ? BASED_ON : 0;
  return isAppend(operation) ? basedOn | (operation.at ? AT : 0) | (operation.cursor ? CURSOR : 0) : basedOn;
}

/** Records that lie one after another in `memory`. `ends` has the offset at which each record ends. */
interface CopiedRecords {
  readonly memory: Buffer;
  readonly ends: readonly number[];
}

function copiedInto(memory: Buffer, records: readonly Uint8Array[]): CopiedRecords {
  let end = 0;
  const ends = records.map((record) => {
    memory.set(record, end);
    end += record.length;
    return end;
  });
  return { memory, ends };
}

const viewsOf = ({ memory, ends }: CopiedRecords): Uint8Array[] =>
  ends.map((end, position) => memory.subarray(position === 0 ? 0 : ends[position - 1], end));

/** One call that changes a log. */
class Change implements Waiting {
  /** Null if the arguments of the call were refused. `error` then says why. */
  operation: Operation | null;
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
  /** The later links of the chain, if they were sent as a part of this append. */
  joined: Change[] | null = null;
  readonly fulfil: (value: number) => void;
  readonly fail: (error: unknown) => void;
  readonly #lane: Lane;
  #isCopied = false;
  /**
   * The copy of the records in a buffer from `copiesInFlight`, if there is one. It replaces the records of `operation`
   * only in `takeBack`, because a view of a small record costs more than its copy, and few changes are sent again.
   */
  #pooled: CopiedRecords | null = null;

  constructor(lane: Lane, operation: Operation | null, fulfil: Change['fulfil'], fail: Change['fail']) {
    this.#lane = lane;
    this.operation = operation;
    this.fulfil = fulfil;
    this.fail = fail;
  }

  resolve(answer: Answer): void {
    this.answer = answer;
    this.#lane.answered(this.flight as Flight);
  }

  reject(error: unknown): void {
    this.error = error;
    this.#lane.answered(this.flight as Flight);
  }

  /** Tells the callers of a success, or hands a failure to the lane, which reports it later. */
  settle(): void {
    const { answer, joined } = this;
    if (answer === null) for (const change of [this, ...(joined ?? [])]) this.#lane.failed(change, this.error);
    else if (answer.status === STATUS.done) {
      this.#succeed(answer.value);
      if (joined !== null) for (const link of joined) link.#succeed((link.operation as Append).at);
    } else {
      const refusal = refusalOf(this.operation as Operation, answer);
      this.#lane.failed(this, refusal);
      if (joined !== null) for (const link of joined) this.#lane.failed(link, behind(refusal, link));
    }
  }

  #succeed(value: number): void {
    this.linkedTo = null;
    if (this.#pooled !== null) copiesInFlight.give(this.#pooled.memory);
    this.#pooled = null;
    this.fulfil(value);
  }

  /** Forgets that this change was sent. Returns this change and the links that were joined to it. */
  takeBack(): Change[] {
    const changes = [this, ...(this.joined ?? [])];
    if (this.#pooled !== null) this.operation = { ...(this.operation as Append), records: viewsOf(this.#pooled) };
    this.answer = null;
    this.joined = null;
    return changes;
  }

  /**
   * Copies what the caller may change after the call has returned. A held change takes no buffer from the pool, because
   * those buffers are up to twice as large as needed, and a burst may hold any number of changes.
   */
  copyArguments(): void {
    if (this.#isCopied) return;
    this.#isCopied = true;
    const { operation } = this;
    if (isAppend(operation)) {
      let { records } = operation;
      const bytes = records.reduce((sum, { length }) => sum + length, 0);
      if (this.flight === null) records = viewsOf(copiedInto(Buffer.allocUnsafe(bytes), records));
      else this.#pooled = copiedInto(copiesInFlight.take(bytes), records);
      this.operation = { ...operation, records, cursor: operation.cursor && { ...operation.cursor } };
    } else if (operation?.kind === TIER_OPERATION.setRetention)
      this.operation = { ...operation, retention: { ...operation.retention } };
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
  /** The size of its records. It is counted only if the flight has a mark. */
  bytes: number;
}

/** True if the flight was sent behind an unanswered flight, so that the state machine may find it out of sequence. */
const isPipelined = ({ mark }: Flight): boolean => mark !== null && mark.sequence > 1;

/** The changes of one log that are not settled yet. */
class Lane {
  readonly #sender: Sender;
  readonly #newId: () => number;
  readonly #onIdle: () => void;
  /** The flights that are not settled yet, oldest first. */
  readonly #flights: Flight[] = [];
  /** True once a change has had to wait. More changes are then likely to come while a flight is unanswered. */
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

  constructor(sender: Sender, newId: () => number, onIdle: () => void) {
    this.#sender = sender;
    this.#newId = newId;
    this.#onIdle = onIdle;
  }

  add(change: Change, tick: number): void {
    if (tick === this.#newestTick) {
      change.isFirstInTick = false;
      if (follows(change.operation, (this.#newest as Change).operation)) change.linkedTo = this.#newest;
    }
    this.#newest = change;
    this.#newestTick = tick;
    if (this.#held.length === 0 && !this.#isStopped && this.#send(change)) return;
    this.#isBusy = true;
    change.copyArguments();
    this.#held.push(change);
    this.#releaseDrain ??= this.#sender.onStop(() => {
      this.#lastToDrain = this.#newest;
    });
  }

  /** Lets a stopping node go on, once the changes that it waits for are no longer held. */
  #checkDrain(): void {
    const last = this.#lastToDrain;
    if (last === null ? this.#nextHeld < this.#held.length : this.#held.includes(last, this.#nextHeld)) return;
    this.#releaseDrain?.();
    this.#releaseDrain = undefined;
    this.#lastToDrain = null;
  }

  failed(change: Change, error: unknown): void {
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
    const isAlone = flights.length === 1 && flight.changes.length === 1 && !isPipelined(flight);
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

  #settle({ changes }: Flight): void {
    const first = changes[0] as Change;
    // No flight behind one that was out of sequence can be executed, even if its command has an unknown outcome.
    if (this.#takenBack.length > 0 || first.answer?.status === STATUS.outOfSequence)
      for (const change of changes) for (const each of change.takeBack()) this.#takenBack.push(each);
    else for (const change of changes) change.settle();
    changes.length = 0;
  }

  /** Sends the change or fails it. Returns false if it has to wait for a flight. */
  #send(change: Change): boolean {
    const last = this.#flights.at(-1);
    try {
      if (change.operation === null) throw change.error;
      if (last === undefined) this.#beginFlight(change, this.#firstMark(change.operation));
      else if (!this.#joinFlight(change, last)) {
        if (last.mark === null || !this.#mayBeginFlight()) return false;
        this.#beginFlight(change, { lane: last.mark.lane, sequence: last.mark.sequence + 1 });
      }
    } catch (error) {
      change.joined = null;
      // A flight may yet be taken back, and its changes must not fail behind this later change. So fail only after it.
      if (last !== undefined) return false;
      this.failed(change, error);
      this.#reportSoon();
    }
    return true;
  }

  /** A small change to a quiet log gets no mark, because it would cost the state machine work, and rarely be of use. */
  #firstMark(operation: Operation): SequenceMark | null {
    if (!this.#isBusy && sizeOf(operation) < MIN_OUT_OF_LINE_BYTES) return null;
    return { lane: this.#newId(), sequence: 1 };
  }

  #mayBeginFlight(): boolean {
    const flights = this.#flights;
    const bytes = flights.reduce((sum, flight) => sum + flight.bytes, 0);
    return flights.length < MAX_FLIGHTS && bytes < MAX_BYTES_IN_FLIGHT;
  }

  #beginFlight(change: Change, mark: SequenceMark | null): void {
    const conditions = conditionsOf(change.operation as Operation);
    const operation = conditions === AT ? this.#joinChain(change) : (change.operation as Operation);
    const marked = mark === null ? operation : ({ ...operation, mark } as Operation);
    const command = this.#sender.add(marked, change) as CommandInProgress;
    for (let left = change.joined?.length ?? 0; left > 0; left--) this.#held[this.#nextHeld++] = undefined;
    const flight = { command, mark, changes: [], unansweredCount: 0, conditions, bytes: 0 };
    this.#flights.push(flight);
    this.#noteSent(change, operation, flight);
  }

  /** Returns false if the flight's command has left or is full, or if the change may not share a flight. */
  #joinFlight(change: Change, flight: Flight): boolean {
    const operation = change.operation as Operation;
    const conditions = conditionsOf(operation);
    if (change.linkedTo !== null || (flight.conditions & ~conditions) !== 0) return false;
    if (this.#sender.add(operation, change, flight.command) === null) return false;
    flight.conditions |= conditions;
    this.#noteSent(change, operation, flight);
    return true;
  }

  #noteSent(change: Change, sent: Operation, flight: Flight): void {
    change.flight = flight;
    flight.changes.push(change);
    flight.unansweredCount++;
    if (flight.mark !== null) flight.bytes += sizeOf(sent);
    if (isPipelined(flight)) change.copyArguments();
  }

  /** Returns one atomic append for `first` and the held links that follow it. */
  #joinChain(first: Change): Operation {
    const operation = first.operation as InlineAppend;
    const joined: Change[] = [];
    let bytes = sizeOf(operation);
    for (let link = this.#held[this.#nextHeld]; link?.linkedTo; link = this.#held[this.#nextHeld + joined.length]) {
      const next = link.operation as InlineAppend;
      bytes += sizeOf(next);
      if (link.linkedTo !== (joined.at(-1) ?? first) || conditionsOf(next) !== AT || bytes > MAX_JOINED_BYTES) break;
      joined.push(link);
    }
    if (joined.length === 0) return operation;
    first.joined = joined;
    return { ...operation, records: [first, ...joined].flatMap((link) => (link.operation as InlineAppend).records) };
  }

  #sendHeld(): void {
    while (this.#nextHeld < this.#held.length && this.#failed.length === 0) {
      const position = this.#nextHeld++;
      if (!this.#send(this.#held[position] as Change)) {
        this.#nextHeld = position;
        break;
      }
      this.#held[position] = undefined;
    }
    this.#checkDrain();
    if (2 * this.#nextHeld >= this.#held.length) {
      this.#held = this.#held.slice(this.#nextHeld);
      this.#nextHeld = 0;
    }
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
      change.fail(change.error);
      if (!causes.some((cause) => isAlike(cause, change))) causes.push(change);
    }
    const held = this.#held.slice(this.#nextHeld) as Change[];
    this.#failed = [];
    this.#held = [];
    this.#nextHeld = 0;
    for (const change of held) {
      const cause = causes.find((each) => change.dependsOn(each));
      if (cause === undefined && change.operation !== null) this.#held.push(change);
      else {
        change.hasFailed = true;
        change.fail(cause === undefined ? change.error : behind(cause.error, change));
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

  constructor(sender: Sender) {
    this.#sender = sender;
  }

  /** Each client counts from a random number of 52 bits, so that the lanes of two clients do not meet. */
  readonly #newLaneId = (): number => {
    this.#lastLaneId = (this.#lastLaneId ?? Number.parseInt(randomHex(7).slice(1), 16)) + 1;
    return this.#lastLaneId;
  };

  /** Makes a change to `log`, and resolves with the answer's value. The operation is encoded or copied at once. */
  ask(log: string, operation: Operation): Promise<number> {
    const lane = this.#laneOf(log);
    return new Promise((resolve, reject) =>
      lane.add(new Change(lane, operation, resolve, reject), this.#ticks.current()),
    );
  }

  /** Rejects with `error`, for a call whose arguments were refused. The changes behind that call fail too. */
  refuse(log: string, error: unknown): Promise<number> {
    const lane = this.#laneOf(log);
    return new Promise((resolve, reject) =>
      lane.add(Object.assign(new Change(lane, null, resolve, reject), { error }), this.#ticks.current()),
    );
  }

  #laneOf(log: string): Lane {
    let lane = this.#lanes.get(log);
    if (lane === undefined) {
      lane = new Lane(this.#sender, this.#newLaneId, () => this.#lanes.delete(log));
      this.#lanes.set(log, lane);
    }
    return lane;
  }
}

const sizeOf = (operation: Operation): number =>
  isAppend(operation) ? operation.records.reduce((sum, { length }) => sum + length + 16, 0) : 0;

/** True if `later` asks for the index that follows the records of `earlier`, for the same writer. */
const follows = (later: Operation | null, earlier: Operation | null): boolean =>
  isAppend(later) &&
  isAppend(earlier) &&
  earlier.at !== 0 &&
  later.at === earlier.at + earlier.records.length &&
  later.fence === earlier.fence;

const codeOf = ({ error }: Change): string | null => (isScriptoriumError(error) ? error.code : null);
const fenceOf = ({ operation }: Change): number | null | undefined =>
  operation && ('fence' in operation ? operation.fence : undefined);
/** True if the same later changes depend on both failed changes. */
const isAlike = (one: Change, other: Change): boolean =>
  codeOf(one) === codeOf(other) && fenceOf(one) === fenceOf(other);

/** Returns the error for a change that is not made because an earlier change has failed with `cause`. */
function behind(cause: unknown, { operation }: Change): ScriptoriumError {
  if (isScriptoriumError(cause) && cause.outcome === 'not-executed') {
    if (SHARED.includes(cause.code)) return cause;
    const { code, nextIndex } = cause;
    if (code === 'INDEX_TAKEN' && isAppend(operation) && operation.at !== 0 && operation.at !== nextIndex)
      return refusalOf(operation, { status: STATUS.indexTaken, value: nextIndex as number });
  }
  const why = cause instanceof Error ? cause.message : String(cause);
  const message = `nothing was changed, because an earlier change to this log has failed (${why})`;
  return new ScriptoriumError('EARLIER_FAILED', `${message}; repeat this call if it does not depend on that change`, {
    cause,
  });
}
