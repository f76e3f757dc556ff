/**
 * The replicated state of one consumer group. The group stores the index of the first record that no consumer has taken
 * yet. It also tracks the records that were taken but not acknowledged. It never stores a record's bytes.
 *
 * A record goes through these steps:
 * 1. A consumer reserves the record, and gets a token: a number that it must present in later operations on the record.
 *    The record is now "pending".
 * 2. The consumer reports a delivery, which means that it passes the record to a handler. Only deliveries count towards
 *    `maxDeliveries`; reservations do not.
 * 3. The consumer acknowledges the record, which finishes it, or releases the record for another attempt.
 *
 * A consumer learns that there is work from an "offer", which a worker sends to it (see `offer`).
 *
 * Reservations and deliveries have deadlines. Once its deadline has passed, a record is "due" and can be reserved
 * again. If a delivery misses its deadline, the record may have crashed its consumer. blame.ts says what follows.
 *
 * At most `maxPending` records are pending. A released record is not among them: it is "waiting" (waiting-records.ts)
 * until a consumer reserves it again, so that failing records cannot keep new records out. Due retries and new records
 * take turns, so that neither starves the other.
 *
 * A record that has used up `maxDeliveries` is "exhausted". It is copied to the dead-letter log, and the copy is called
 * a "letter". A user can later "send back" a letter, which makes the group deliver the letter's record again.
 */
import { type Checksum, ownedBy } from '../../../node/machine/freezing/checksum.ts';
import type { Member, Partition } from '../../../node/machine/freezing/partitions.ts';
import {
  crowdLimitOf,
  type DeadLetterRange,
  GROUP_OPERATION,
  type GroupSettings,
  type GroupStatus,
  isSuspect,
  type Located,
  MAX_PENDING,
  type Offer,
  type Reserved,
  SEND_BACK,
  type SendBack,
  type Settle,
} from '../format/groups.ts';
import { type Attempts, failuresOf, noteDelivery, noteShared, silencesOf } from './blame.ts';
import {
  hashOfLetters,
  hashOfPending,
  hashOfProgress,
  hashOfSentBack,
  hashOfSettings,
  type Row,
  type RowOf,
} from './snapshot/rows.ts';
import { type WaitingRecord, WaitingRecords } from './waiting-records.ts';

/** The range of indexes that a log currently holds. */
export interface Span {
  readonly firstIndex: number;
  readonly nextIndex: number;
}

interface Logs {
  at(name: string): { readonly id: number; readonly records: Span };
}

/** What all groups keep up to date together. */
export interface Totals {
  /** The number of waiting records. */
  readonly waiting: { count: number };
  /** The running checksum of the groups, against which a snapshot is checked (snapshot/rows.ts). */
  readonly checksum: Checksum;
}

interface Pending extends Attempts {
  readonly index: number;
  /** The token of the current reservation, with which its consumer can begin the next delivery; 0 if there is none. */
  reservation: number;
  /**
   * The time from which the record is due, so that any consumer may reserve it. This is the deadline of the current
   * reservation or delivery.
   */
  dueMillis: number;
  /** The last attempt to move the record to the dead-letter log did not succeed. */
  isRefused: boolean;
  /** The hash with which the record counts in the group's checksum. */
  hash: number;
}

/** A group takes no new records while this many of its records are waiting. */
export const MAX_WAITING = 1_000_000;
/**
 * While this many records are waiting in all groups together, the limit of each group is its `maxPending`. So groups
 * whose records fail cannot stop a group whose records succeed.
 */
export const MAX_WAITING_IN_ALL = 4_000_000;
/**
 * Maximum number of exhausted records in an offer. The consumer that gets the offer moves these records to the
 * dead-letter log, and holds all their bytes in memory while it does so.
 */
const MAX_EXHAUSTED_OFFERED = 32;
/** A `dueMillis` that has passed on every clock, even on a worker whose clock is behind the leader's. */
const AT_ONCE = 0;

const pendingAfter = (index: number, deliveries: number, excused: number): Pending => ({
  index,
  deliveries,
  token: 0,
  isShared: false,
  silences: 0,
  excused,
  reservation: 0,
  dueMillis: AT_ONCE,
  isRefused: false,
  hash: 0,
});

export class Group implements Member {
  readonly id: number;
  /** The name of the group's log. */
  readonly log: string;
  readonly name: string;
  partition: Partition | null = null;
  slot = 0;
  freezes = 0;
  #settings: GroupSettings;
  /** Index of the first record that no consumer has taken yet. */
  #nextIndex: number;
  readonly #logs: Logs;
  /** The pending records by index, in the order in which they became pending. */
  readonly #pending = new Map<number, Pending>();
  readonly #waiting: WaitingRecords;
  readonly #totals: Totals;
  /** Whether a due retry goes before a new record, when the next record is reserved. */
  #isRetryTurn = true;
  /**
   * The time of the latest release. A worker whose clock is behind the leader's knows from this time that a record which
   * was released without a delay is due.
   */
  #releasedMillis = 0;
  /** The range of the dead-letter log that holds this group's letters, except those that were sent back. */
  #letters: DeadLetterRange = { log: '', logId: 0, from: 0, end: 0 };
  /**
   * For each record that was sent back and is not finished yet, maps the record's index to its letter's index. The map
   * is ordered by the letters' indexes. A letter's index is 0 if the group has since changed its dead-letter log.
   */
  readonly #sentBack = new Map<number, number>();
  /** The records that were sent back and are not pending yet. They are handed out before new records. */
  readonly #queued = new Set<number>();
  /**
   * Counts the reserved records and the attempts to move a record to the dead-letter log. A worker watches this counter
   * to see whether consumers act on its offers.
   */
  #taken = 0;
  #deadLetters = 0;
  /** The sum of the hashes of the settings, the letters, and the pending and sent-back records. */
  #sum: number;
  /** What the group has last added to the checksum of all groups. */
  #counted = 0;
  #isDeleted = false;

  constructor(
    logs: Logs,
    totals: Totals,
    start: Pick<RowOf<'group'>, 'id' | 'log' | 'name' | 'nextIndex' | 'settings'>,
  ) {
    this.#logs = logs;
    this.#totals = totals;
    this.#waiting = new WaitingRecords(totals.waiting);
    this.id = start.id;
    this.log = start.log;
    this.name = start.name;
    this.#nextIndex = start.nextIndex;
    this.#settings = start.settings;
    this.#sum = (hashOfSettings(this.#settings) + hashOfLetters(this.#letters)) | 0;
    this.#recount();
  }

  get settings(): GroupSettings {
    return this.#settings;
  }

  configure(settings: GroupSettings): void {
    this.#count(hashOfSettings(settings) - hashOfSettings(this.#settings));
    this.#settings = settings;
    this.#recount();
  }

  /** The number of records that wait for their retry. */
  get waiting(): number {
    return this.#waiting.size;
  }

  /** Must be called when the group is deleted, so that its records no longer count towards MAX_WAITING_IN_ALL. */
  deleted(): void {
    this.#waiting.clear();
    this.#isDeleted = true;
    this.#recount();
  }

  get letters(): DeadLetterRange {
    return this.#letters;
  }

  /**
   * Whether the log `name` is this group's dead-letter log. A former dead-letter log counts too, as long as it has
   * letters that can be sent back.
   */
  keepsLettersIn(name: string): boolean {
    return name === this.settings.deadLetter || (name === this.#letters.log && this.#hasLetters());
  }

  /** Whether any letter remains that has not been sent back, trimmed, or deleted with its log. */
  #hasLetters(): boolean {
    const { log, logId, from, end } = this.#letters;
    const { id, records } = this.#logs.at(log);
    return id === logId && Math.max(from, records.firstIndex) < end;
  }

  /**
   * Reserves up to `max` records, and returns whether it reserved any. Pending records that are due come first, because
   * they have had their turn already. Suspects are reserved only with other suspects, and fewer at a time.
   * @param reservation The token that the consumer gets for these records.
   */
  reserve(span: Span, max: number, reservation: number, nowMillis: number): boolean {
    if (this.#trimmed(span) > 0) return false;
    const dueMillis = nowMillis + this.settings.ackMillis;
    let count = 0;
    const claim = (record: Pending): void => {
      record.reservation = reservation;
      record.dueMillis = dueMillis;
      record.isRefused = false;
      this.#rehash(record);
      count++;
    };
    let limit = max;
    let hasMetSuspect = false;
    for (const record of this.#pending.values()) {
      if (count >= limit) break;
      if (record.dueMillis > nowMillis || this.#isExhausted(record)) continue;
      const silences = silencesOf(record);
      const isOtherKind = count > 0 && isSuspect(silences) !== hasMetSuspect;
      hasMetSuspect ||= isSuspect(silences);
      limit = Math.min(limit, crowdLimitOf(silences, max));
      if (isOtherKind || count >= limit) break;
      claim(record);
    }
    if (!hasMetSuspect) this.#admit(span, Math.min(max - count, this.#room), nowMillis, claim);
    this.#taken += count;
    this.#recount();
    return count > 0;
  }

  /** Makes up to `max` records pending, by turns a due retry and a new record, and passes each to `claim`. */
  #admit(span: Span, max: number, nowMillis: number, claim: (record: Pending) => void): void {
    let fresh = this.#fresh(span);
    let mayRetry = true;
    for (let left = max; left > 0 && (mayRetry || fresh > 0); ) {
      if (mayRetry && (this.#isRetryTurn || fresh === 0)) {
        const retry = this.#waiting.takeDue(nowMillis);
        mayRetry = retry !== null;
        if (retry === null) continue;
        const record = this.#addPending(pendingAfter(retry.index, retry.deliveries, retry.excused));
        // `maxDeliveries` may have been lowered while the record waited. The next offer then lists it as exhausted.
        if (this.#isExhausted(record)) this.#taken++;
        else claim(record);
        this.#isRetryTurn = false;
      } else {
        const [index = this.#nextIndex++] = this.#queued;
        this.#queued.delete(index);
        claim(this.#addPending(pendingAfter(index, 0, 0)));
        fresh--;
        this.#isRetryTurn = true;
      }
      left--;
    }
  }

  /**
   * Applies an operation on one pending record, such as an ack. Returns false if the token is stale. A delivery's token
   * stays valid after its deadline, until the next delivery begins.
   */
  settle({ kind, index, token, millis }: Settle, nowMillis: number): boolean {
    const record = this.#pending.get(index);
    if (token === 0 || record === undefined || (token !== record.token && token !== record.reservation)) return false;
    const isDelivered = token === record.token;
    // The consumer of the current delivery has responded, so it is alive, even if it has missed the deadline. Cancel
    // any reservation that another consumer has made since the deadline.
    if (isDelivered) record.reservation = 0;
    switch (kind) {
      case GROUP_OPERATION.ack:
        this.#forget(index);
        break;
      case GROUP_OPERATION.deliver:
      case GROUP_OPERATION.deliverShared: {
        const isShared = kind === GROUP_OPERATION.deliverShared;
        if (!isDelivered) {
          noteDelivery(record, isShared);
          Object.assign(record, { deliveries: record.deliveries + 1, token, reservation: 0 });
        } else if (isShared) noteShared(record);
        record.dueMillis = nowMillis + millis;
        break;
      }
      case GROUP_OPERATION.extend:
        record.dueMillis = nowMillis + millis;
        break;
      case GROUP_OPERATION.renew:
        record.dueMillis = Math.max(record.dueMillis, nowMillis + millis);
        break;
      case GROUP_OPERATION.release:
        this.#release(index, record, millis, nowMillis);
        break;
      case GROUP_OPERATION.cancel:
        if (isDelivered) Object.assign(record, { deliveries: record.deliveries - 1, token: 0 });
        Object.assign(record, { reservation: 0, dueMillis: AT_ONCE });
        break;
    }
    if (this.#pending.has(index)) this.#rehash(record);
    this.#recount();
    return true;
  }

  #release(index: number, record: Pending, delayMillis: number, nowMillis: number): void {
    Object.assign(record, { token: 0, reservation: 0, dueMillis: AT_ONCE, silences: 0 });
    if (this.#isExhausted(record)) return;
    const dueMillis = nowMillis + delayMillis;
    this.#removePending(index);
    this.#waiting.add({ index, dueMillis, deliveries: record.deliveries, excused: record.excused });
    this.#releasedMillis = nowMillis;
  }

  /**
   * Moves a record to the dead-letter log by calling `append`, if the record is exhausted and due. Returns whether the
   * record moved. If `append` returns false, the record stays pending, and is due again after `ackMillis`.
   *
   * If a record is too long for a command, the consumer must encode the letter itself. The move then takes two calls:
   * 1. `append` reports the number of deliveries to the consumer. It stores nothing, and so returns false.
   * 2. `append` stores the letter that the consumer has encoded.
   * @param isSecondStep True for the second call, which need not wait until the record is due again.
   */
  moveDeadLetter(
    index: number,
    nowMillis: number,
    isSecondStep: boolean,
    append: (deliveries: number) => boolean,
  ): boolean {
    const record = this.#pending.get(index);
    if (record === undefined || !this.#isExhausted(record)) return false;
    if (isSecondStep ? !record.isRefused : record.dueMillis > nowMillis) return false;
    this.#taken++;
    const isMoved = append(record.deliveries);
    if (isMoved) {
      this.#deadLetters++;
      this.#forget(index);
      this.#noteLetter();
    } else {
      record.dueMillis = nowMillis + this.settings.ackMillis;
      record.isRefused = true;
      this.#rehash(record);
    }
    this.#recount();
    return isMoved;
  }

  /**
   * Queues the record of a dead letter for another delivery, and returns a SEND_BACK code. Letters must be sent back in
   * order, so that `#letters.from` alone tells which have been sent back: all letters before that index.
   *
   * - `index` is the record's index in the group's log.
   * - `letter` is the letter's index in the dead-letter log with the id `logId`.
   * - `after` is the index of the group's previous letter, or 0. That letter must have been sent back already.
   */
  sendBack({ logId, after, letter, index }: SendBack): number {
    const { from, end } = this.#letters;
    if (logId !== this.#letters.logId || letter < from || letter >= end) return SEND_BACK.needless;
    if (after >= from || this.#sentBack.size >= MAX_PENDING) return SEND_BACK.later;
    this.#setLetters({ ...this.#letters, from: letter + 1 });
    const isUnfinished = this.#pending.has(index) || this.#waiting.has(index) || this.#queued.has(index);
    const isNeeded = index < this.#nextIndex && !isUnfinished;
    if (isNeeded) {
      this.#setSentBack(index, letter);
      this.#queued.add(index);
    }
    this.#recount();
    return isNeeded ? SEND_BACK.done : SEND_BACK.needless;
  }

  /** Skips the unfinished records that were trimmed from the log, and returns their number. */
  skipTrimmed(span: Span): number {
    const count = this.#trimmed(span);
    for (const index of this.#dropped(span)) {
      this.#forget(index);
      this.#waiting.delete(index);
    }
    this.#waiting.deleteBelow(span.firstIndex, (index) => this.#sentBack.has(index));
    this.#nextIndex = Math.max(this.#nextIndex, span.firstIndex);
    this.#recount();
    return count;
  }

  /** Describes the work that is available to consumers at `nowMillis`. Changes nothing. */
  offer(span: Span, nowMillis: number): Omit<Offer, 'logId' | 'isOver'> {
    const exhausted: Located[] = [];
    let ready = 0;
    let dueMillis = 0;
    // `limit` keeps the offer from promising more records than one call of `reserve` can take. `reserve` takes either
    // the records before a suspect, or perhaps only the suspect. If the offer promised more, the worker would wait for the
    // same consumer to take the rest.
    let limit = Number.POSITIVE_INFINITY;
    for (const [index, record] of this.#pending) {
      if (record.dueMillis > nowMillis) dueMillis = Math.min(dueMillis || record.dueMillis, record.dueMillis);
      else if (!this.#isExhausted(record)) {
        if (isSuspect(silencesOf(record))) limit = Math.min(limit, ready || 1);
        ready++;
      } else if (exhausted.length < MAX_EXHAUSTED_OFFERED) exhausted.push(this.#locate(span, index));
    }
    const knownMillis = Math.max(nowMillis, this.#releasedMillis);
    const retryMillis = this.#waiting.earliestMillis;
    if (retryMillis > knownMillis && this.#waiting.size > 0)
      dueMillis = Math.min(dueMillis || retryMillis, retryMillis);
    const fresh = Math.min(this.#room, this.#fresh(span));
    const counts = {
      ready: Math.min(limit, ready + fresh + this.#waiting.countDue(knownMillis, this.#room - fresh)),
      trimmed: this.#trimmed(span),
      taken: this.#taken,
    };
    return { letters: this.#letters, ackMillis: this.settings.ackMillis, dueMillis, exhausted, ...counts };
  }

  reserved(span: Span, token: number): Reserved[] {
    const found: Reserved[] = [];
    for (const [index, record] of this.#pending) {
      if (record.reservation !== token) continue;
      const silences = silencesOf(record);
      found.push({ deliveries: record.deliveries, silences, ...this.#locate(span, index) });
    }
    return found.sort((one, other) => one.index - other.index);
  }

  lag({ nextIndex }: Span): number {
    return this.#pending.size + this.#waiting.size + this.#queued.size + Math.max(0, nextIndex - this.#nextIndex);
  }

  /**
   * The index up to which the group no longer needs its log's records. It never decreases. A record that was sent back
   * does not lower it, because the record's bytes can be read from its dead letter.
   */
  get floor(): number {
    let lowest = this.#nextIndex;
    for (const index of this.#pending.keys()) if (index < lowest && !this.#sentBack.has(index)) lowest = index;
    for (const index of this.#waiting.indexes()) if (!this.#sentBack.has(index)) return Math.min(lowest, index) - 1;
    return lowest - 1;
  }

  /** The index of the oldest dead letter that was sent back and is not done yet; null if there is none. */
  get neededLetter(): number | null {
    for (const letter of this.#sentBack.values()) if (letter > 0) return letter;
    return null;
  }

  /**
   * Whether the group needs an operator: records were trimmed before it finished them, or a record could not be moved
   * to the dead-letter log. Checking the oldest pending record is enough for the second case: a record that cannot be
   * moved stays pending, and so eventually becomes the oldest.
   */
  isStuck(span: Span): boolean {
    const [oldest] = this.#pending.values();
    return this.#trimmed(span) > 0 || oldest?.isRefused === true;
  }

  status(span: Span): GroupStatus {
    let refused = 0;
    for (const { isRefused } of this.#pending.values()) refused += Number(isRefused);
    const pending = this.#pending.size + this.#waiting.size;
    const counts = { lag: this.lag(span), pending, trimmed: this.#trimmed(span), refused };
    return { floor: this.floor, ...counts, deadLetters: this.#deadLetters };
  }

  /** Returns the group's rows of a snapshot as they are now. Later changes do not affect the result. */
  rows(): Iterable<Row> {
    const { id: owner, log, name, settings, letters } = this;
    const group: Row = { kind: 'group', id: owner, log, name, settings, letters, ...this.#progress };
    const pending = Array.from(this.#pending.values(), (record): Row => {
      const { index, deliveries, token, reservation, dueMillis, isRefused, isShared, silences, excused } = record;
      return {
        kind: 'pending',
        owner,
        index,
        deliveries,
        token,
        reservation,
        dueMillis,
        isRefused,
        isShared,
        silences,
        excused,
      };
    });
    const sentBack = Array.from(this.#sentBack, ([index, letter]): Row => ({ kind: 'sentBack', owner, index, letter }));
    return rowsOfGroup(owner, [group, ...pending], this.#waiting.copy(), sentBack);
  }

  /** Fills a new group from its rows, one after the other. */
  restore(row: RowOf<'group' | 'pending' | 'waiting' | 'sentBack'>): void {
    switch (row.kind) {
      case 'group':
        this.#taken = row.taken;
        this.#deadLetters = row.deadLetters;
        this.#isRetryTurn = row.isRetryTurn;
        this.#releasedMillis = row.releasedMillis;
        this.#setLetters(row.letters);
        break;
      case 'pending': {
        const { index, deliveries, excused, token, reservation, dueMillis, isRefused, isShared, silences } = row;
        const attempt = { token, reservation, dueMillis, isRefused, isShared, silences };
        this.#addPending(Object.assign(pendingAfter(index, deliveries, excused), attempt));
        break;
      }
      case 'waiting':
        this.#waiting.add(row);
        break;
      case 'sentBack':
        this.#setSentBack(row.index, row.letter);
        if (!this.#pending.has(row.index) && !this.#waiting.has(row.index)) this.#queued.add(row.index);
        break;
    }
    this.#recount();
  }

  get #progress() {
    return {
      nextIndex: this.#nextIndex,
      taken: this.#taken,
      deadLetters: this.#deadLetters,
      isRetryTurn: this.#isRetryTurn,
      releasedMillis: this.#releasedMillis,
    };
  }

  /** Brings the checksum of all groups up to date. Each public method that changes the group must end with this. */
  #recount(): void {
    const sum = hashOfProgress(this.#progress) + this.#sum + this.#waiting.checksum;
    const term = this.#isDeleted ? 0 : ownedBy(this.id, sum);
    this.#totals.checksum.add(term - this.#counted);
    this.#counted = term;
  }

  #count(change: number): void {
    this.#sum = (this.#sum + change) | 0;
  }

  /** Must be called after each change of a pending record. */
  #rehash(record: Pending): void {
    const hash = hashOfPending(record);
    this.#count(hash - record.hash);
    record.hash = hash;
  }

  #addPending(record: Pending): Pending {
    this.#pending.set(record.index, record);
    this.#rehash(record);
    return record;
  }

  #removePending(index: number): void {
    const record = this.#pending.get(index);
    if (record === undefined) return;
    this.#pending.delete(index);
    this.#count(-record.hash);
  }

  #setLetters(letters: DeadLetterRange): void {
    this.#count(hashOfLetters(letters) - hashOfLetters(this.#letters));
    this.#letters = letters;
  }

  #setSentBack(index: number, letter: number): void {
    const old = this.#sentBack.get(index);
    this.#count(hashOfSentBack(index, letter) - (old === undefined ? 0 : hashOfSentBack(index, old)));
    this.#sentBack.set(index, letter);
  }

  #forget(index: number): void {
    this.#removePending(index);
    const letter = this.#sentBack.get(index);
    if (letter === undefined) return;
    this.#count(-hashOfSentBack(index, letter));
    this.#sentBack.delete(index);
    this.#queued.delete(index);
  }

  /**
   * Extends `#letters` to include the letter that was just appended. If the dead-letter log is not the one used before,
   * the group forgets its letters in the old log.
   */
  #noteLetter(): void {
    const log = this.settings.deadLetter;
    const { id: logId, records } = this.#logs.at(log);
    const isSame = logId === this.#letters.logId;
    if (!isSame) for (const index of this.#sentBack.keys()) this.#setSentBack(index, 0);
    const from = isSame && this.#hasLetters() ? this.#letters.from : records.nextIndex - 1;
    this.#setLetters({ log, logId, from, end: records.nextIndex });
  }

  #locate({ firstIndex }: Span, index: number): Located {
    return { index, letter: index < firstIndex ? (this.#sentBack.get(index) ?? 0) : 0 };
  }

  /** How many more records could become pending now, within `maxPending`. */
  get #room(): number {
    return Math.max(0, this.settings.maxPending - this.#pending.size);
  }

  /** Returns the number of new or sent-back records that may be handed out, if there is room. */
  #fresh({ nextIndex }: Span): number {
    const { maxPending } = this.settings;
    // `maxPending: 1` promises that records are handled in order, so no record may overtake a waiting record.
    const limit = maxPending === 1 || this.#totals.waiting.count >= MAX_WAITING_IN_ALL ? maxPending : MAX_WAITING;
    return this.#waiting.size >= limit ? 0 : this.#queued.size + Math.max(0, nextIndex - this.#nextIndex);
  }

  /** Returns the number of records that were trimmed before the group finished them. */
  #trimmed(span: Span): number {
    let waiting = this.#waiting.countBelow(span.firstIndex);
    // A record that was sent back can still be read from its letter. `#dropped` lists it if the letter is gone too.
    if (waiting > 0)
      for (const index of this.#sentBack.keys()) if (index < span.firstIndex && this.#waiting.has(index)) waiting--;
    return Math.max(0, span.firstIndex - this.#nextIndex) + waiting + this.#dropped(span).length;
  }

  /** Returns the pending or sent-back records whose bytes are in neither the group's log nor the dead-letter log. */
  #dropped({ firstIndex }: Span): number[] {
    const dropped: number[] = [];
    for (const index of this.#pending.keys()) if (index < firstIndex && !this.#sentBack.has(index)) dropped.push(index);
    const { id, records } = this.#logs.at(this.#letters.log);
    for (const [index, letter] of this.#sentBack) {
      if (id === this.#letters.logId && letter >= records.firstIndex) break;
      if (index < firstIndex) dropped.push(index);
    }
    return dropped;
  }

  #isExhausted(record: Pending): boolean {
    return this.settings.maxDeliveries !== 0 && failuresOf(record) >= this.settings.maxDeliveries;
  }
}

/** There may be a million waiting records, so their rows are made only when they are read. */
function* rowsOfGroup(
  owner: number,
  before: readonly Row[],
  waiting: Iterable<WaitingRecord>,
  after: readonly Row[],
): Generator<Row, void> {
  yield* before;
  for (const { index, dueMillis, deliveries, excused } of waiting)
    yield { kind: 'waiting', owner, index, dueMillis, deliveries, excused };
  yield* after;
}
