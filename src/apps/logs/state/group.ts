/**
 * The replicated state of one consumer group. The group stores the index of the first record that no consumer has taken
 * yet. It also tracks the "pending" records, which were taken but not acknowledged. It never stores a record's bytes.
 *
 * A record goes through these steps:
 * 1. A consumer reserves the record, and gets a token: a number that it must present in later operations on the record.
 * 2. The consumer reports a delivery, which means that it passes the record to a handler. Only deliveries count towards
 *    `maxDeliveries`; reservations do not.
 * 3. The consumer acknowledges the record, which finishes it, or releases the record for another attempt.
 *
 * A consumer learns that there is work from an "offer", which a worker sends to it (see `offer`).
 *
 * Reservations and deliveries have deadlines. Once its deadline has passed, a record is "due" and can be reserved
 * again. If a delivery misses its deadline, the record may have crashed its consumer. The record is then a "suspect",
 * and is reserved only on its own, never together with other records.
 *
 * A record that has used up `maxDeliveries` is "exhausted". It is copied to the dead-letter log, and the copy is called
 * a "letter". A user can later "send back" a letter, which makes the group deliver the letter's record again.
 */
import type { ByteReader } from '../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../wire/byte-writer.ts';
import {
  DEAD_LETTER_RANGE,
  type DeadLetterRange,
  GROUP_OPERATION,
  GROUP_SETTINGS,
  type GroupSettings,
  type GroupStatus,
  type Located,
  MAX_PENDING,
  type Offer,
  type Reserved,
  SEND_BACK,
  type SendBack,
  type Settle,
} from '../format/groups.ts';
import { NAME } from '../format/names.ts';

/** The range of indexes that a log currently holds. */
export interface Span {
  readonly firstIndex: number;
  readonly nextIndex: number;
}

interface Logs {
  at(name: string): { readonly id: number; readonly records: Span };
}

interface Pending {
  deliveries: number;
  /**
   * The token of the current delivery, with which its consumer can acknowledge or release the record; 0 if there is
   * none.
   */
  token: number;
  /** The token of the current reservation, with which its consumer can begin the next delivery; 0 if there is none. */
  reservation: number;
  /**
   * The time from which the record is due, so that any consumer may reserve it. This is the deadline of the current
   * reservation or delivery, or the end of the delay that a consumer asked for when it released the record.
   */
  dueMillis: number;
  /** The last attempt to move the record to the dead-letter log did not succeed. */
  isRefused: boolean;
  isSuspect: boolean;
  /**
   * True if the record gets one more delivery, even at `maxDeliveries`. The record is excused because its latest
   * delivery may not have reached the handler (see `settle`).
   */
  isExcused: boolean;
}

/**
 * Maximum number of exhausted records in an offer. The consumer that gets the offer moves these records to the
 * dead-letter log, and holds all their bytes in memory while it does so.
 */
const MAX_EXHAUSTED_OFFERED = 32;
/** A `dueMillis` that has passed on every clock, even on a worker whose clock is behind the leader's. */
const AT_ONCE = 0;

/**
 * Whether a due record is a suspect, which must be reserved on its own. A due record that still has a delivery's token
 * is a suspect too, because that delivery reached its deadline with no response.
 */
const comesAlone = ({ isSuspect, token }: Pending): boolean => isSuspect || token !== 0;

export class Group {
  readonly id: number;
  readonly name: string;
  settings: GroupSettings;
  /** Index of the first record that no consumer has taken yet. */
  #nextIndex: number;
  readonly #logs: Logs;
  /** The pending records by index. They are in ascending order, except for records that were sent back. */
  readonly #pending = new Map<number, Pending>();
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

  constructor(logs: Logs, id: number, name: string, from: number, settings: GroupSettings) {
    this.#logs = logs;
    this.id = id;
    this.name = name;
    this.#nextIndex = from;
    this.settings = settings;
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
   * Reserves up to `max` records, oldest first, or a single suspect. Returns whether it reserved any.
   * @param reservation The token that the consumer gets for these records.
   */
  reserve(span: Span, max: number, reservation: number, nowMillis: number): boolean {
    if (this.#trimmed(span) > 0) return false;
    const dueMillis = nowMillis + this.settings.ackMillis;
    let count = 0;
    let limit = max;
    for (const record of this.#pending.values()) {
      if (count >= limit) break;
      if (record.dueMillis > nowMillis || this.#isExhausted(record)) continue;
      const isSuspect = comesAlone(record);
      if (isSuspect) limit = 1;
      if (count >= limit) break;
      Object.assign(record, { reservation, dueMillis, isRefused: false, isSuspect });
      count++;
    }
    for (let left = Math.min(limit - count, this.#fresh(span)); left > 0; left--, count++) {
      const [index = this.#nextIndex++] = this.#queued;
      this.#queued.delete(index);
      this.#pending.set(index, {
        deliveries: 0,
        token: 0,
        reservation,
        dueMillis,
        isRefused: false,
        isSuspect: false,
        isExcused: false,
      });
    }
    this.#taken += count;
    return count > 0;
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
        // With `deliverShared`, the consumer handles several records concurrently. One of the other records may crash
        // the consumer before this record's handler begins. With `maxDeliveries: 1`, this record would then become a
        // dead letter without ever having been tried. So a first delivery of this kind never exhausts the record.
        const isExcused = kind === GROUP_OPERATION.deliverShared && record.deliveries === 0;
        if (!isDelivered)
          Object.assign(record, { deliveries: record.deliveries + 1, token, reservation: 0, isExcused });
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
        Object.assign(record, { token: 0, reservation: 0, isSuspect: false, isExcused: false });
        record.dueMillis = millis === 0 || this.#isExhausted(record) ? AT_ONCE : nowMillis + millis;
        break;
      case GROUP_OPERATION.cancel:
        if (isDelivered) Object.assign(record, { deliveries: record.deliveries - 1, token: 0, isExcused: true });
        Object.assign(record, { reservation: 0, dueMillis: AT_ONCE });
        break;
    }
    return true;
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
    if (!append(record.deliveries)) {
      record.dueMillis = nowMillis + this.settings.ackMillis;
      record.isRefused = true;
      return false;
    }
    this.#deadLetters++;
    this.#forget(index);
    this.#noteLetter();
    return true;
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
    this.#letters = { ...this.#letters, from: letter + 1 };
    if (index >= this.#nextIndex || this.#pending.has(index) || this.#queued.has(index)) return SEND_BACK.needless;
    this.#sentBack.set(index, letter);
    this.#queued.add(index);
    return SEND_BACK.done;
  }

  /** Skips the unfinished records that were trimmed from the log, and returns their number. */
  skipTrimmed(span: Span): number {
    const count = this.#trimmed(span);
    for (const index of this.#dropped(span)) this.#forget(index);
    this.#nextIndex = Math.max(this.#nextIndex, span.firstIndex);
    return count;
  }

  /** Describes the work that is available to consumers at `nowMillis`. Changes nothing. */
  offer(span: Span, nowMillis: number): Omit<Offer, 'logId' | 'isOver'> {
    const exhausted: Located[] = [];
    let ready = 0;
    let dueMillis = 0;
    // `limit` keeps the offer from promising more records than one call of `reserve` can take. `reserve` takes either
    // the records before a suspect, or the suspect alone. If the offer promised more, the worker would wait for the
    // same consumer to take the rest.
    let limit = Number.POSITIVE_INFINITY;
    for (const [index, record] of this.#pending) {
      if (record.dueMillis > nowMillis) dueMillis = Math.min(dueMillis || record.dueMillis, record.dueMillis);
      else if (!this.#isExhausted(record)) {
        if (comesAlone(record)) limit = Math.min(limit, ready || 1);
        ready++;
      } else if (exhausted.length < MAX_EXHAUSTED_OFFERED) exhausted.push(this.#locate(span, index));
    }
    const counts = {
      ready: Math.min(limit, ready + this.#fresh(span)),
      trimmed: this.#trimmed(span),
      taken: this.#taken,
    };
    return { letters: this.#letters, ackMillis: this.settings.ackMillis, dueMillis, exhausted, ...counts };
  }

  reserved(span: Span, token: number): Reserved[] {
    const found: Reserved[] = [];
    for (const [index, { reservation, deliveries, isSuspect }] of this.#pending)
      if (reservation === token) found.push({ deliveries, isSuspect, ...this.#locate(span, index) });
    return found;
  }

  lag({ nextIndex }: Span): number {
    return this.#pending.size + this.#queued.size + Math.max(0, nextIndex - this.#nextIndex);
  }

  /**
   * The index up to which the group no longer needs its log's records. It never decreases. A record that was sent back
   * does not lower it, because the record's bytes can be read from its dead letter.
   */
  get floor(): number {
    for (const index of this.#pending.keys()) if (!this.#sentBack.has(index)) return index - 1;
    return this.#nextIndex - 1;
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
    const counts = { lag: this.lag(span), pending: this.#pending.size, trimmed: this.#trimmed(span), refused };
    return { floor: this.floor, ...counts, deadLetters: this.#deadLetters };
  }

  write(writer: ByteWriter): void {
    writer.u64(this.id);
    writer.ascii(this.name);
    writer.u64(this.#nextIndex);
    GROUP_SETTINGS.write(writer, this.settings);
    writer.u64(this.#taken);
    writer.u64(this.#deadLetters);
    DEAD_LETTER_RANGE.write(writer, this.#letters);
    writer.u32(this.#sentBack.size);
    for (const pair of this.#sentBack) for (const value of pair) writer.u64(value);
    for (const [index, record] of this.#pending) {
      for (const value of [index, record.deliveries, record.token, record.reservation, record.dueMillis])
        writer.u64(value);
      for (const flag of [record.isRefused, record.isSuspect, record.isExcused]) writer.u8(Number(flag));
    }
  }

  /** Reads what `write` wrote, up to the end of `reader`. */
  static read(logs: Logs, reader: ByteReader): Group {
    const group = new Group(logs, reader.u64(), reader.ascii(NAME), reader.u64(), GROUP_SETTINGS.read(reader));
    group.#taken = reader.u64();
    group.#deadLetters = reader.u64();
    group.#letters = DEAD_LETTER_RANGE.read(reader);
    for (let left = reader.u32(); left > 0; left--) group.#sentBack.set(reader.u64(), reader.u64());
    while (!reader.isAtEnd)
      group.#pending.set(reader.u64(), {
        deliveries: reader.u64(),
        token: reader.u64(),
        reservation: reader.u64(),
        dueMillis: reader.u64(),
        isRefused: reader.flag(),
        isSuspect: reader.flag(),
        isExcused: reader.flag(),
      });
    for (const index of group.#sentBack.keys()) if (!group.#pending.has(index)) group.#queued.add(index);
    return group;
  }

  #forget(index: number): void {
    this.#pending.delete(index);
    if (this.#sentBack.delete(index)) this.#queued.delete(index);
  }

  /**
   * Extends `#letters` to include the letter that was just appended. If the dead-letter log is not the one used before,
   * the group forgets its letters in the old log.
   */
  #noteLetter(): void {
    const log = this.settings.deadLetter;
    const { id: logId, records } = this.#logs.at(log);
    const isSame = logId === this.#letters.logId;
    if (!isSame) for (const index of this.#sentBack.keys()) this.#sentBack.set(index, 0);
    const from = isSame && this.#hasLetters() ? this.#letters.from : records.nextIndex - 1;
    this.#letters = { log, logId, from, end: records.nextIndex };
  }

  #locate({ firstIndex }: Span, index: number): Located {
    return { index, letter: index < firstIndex ? (this.#sentBack.get(index) ?? 0) : 0 };
  }

  /** Returns how many more records could become pending now, within `maxPending`. */
  #fresh({ nextIndex }: Span): number {
    const waiting = this.#queued.size + Math.max(0, nextIndex - this.#nextIndex);
    return Math.max(0, Math.min(waiting, this.settings.maxPending - this.#pending.size));
  }

  /** Returns the number of records that were trimmed before the group finished them. */
  #trimmed(span: Span): number {
    return Math.max(0, span.firstIndex - this.#nextIndex) + this.#dropped(span).length;
  }

  /** Returns the pending or sent-back records whose bytes are in neither the group's log nor the dead-letter log. */
  #dropped({ firstIndex }: Span): number[] {
    const dropped: number[] = [];
    for (const index of this.#pending.keys()) {
      if (this.#sentBack.has(index)) continue;
      if (index >= firstIndex) break;
      dropped.push(index);
    }
    const { id, records } = this.#logs.at(this.#letters.log);
    for (const [index, letter] of this.#sentBack) {
      if (id === this.#letters.logId && letter >= records.firstIndex) break;
      if (index < firstIndex) dropped.push(index);
    }
    return dropped;
  }

  #isExhausted({ deliveries, isExcused }: Pending): boolean {
    return this.settings.maxDeliveries !== 0 && deliveries >= this.settings.maxDeliveries && !isExcused;
  }
}
