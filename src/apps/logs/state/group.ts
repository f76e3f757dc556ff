/**
 * One consumer group: the index of the first record that was never taken, and the records before it that are not
 * acknowledged. It knows indexes only, never the bytes of a record.
 *
 * A consumer first reserves a record, which costs the record nothing. Only the delivery to a handler counts. If a delivery
 * ends in silence, the record may have killed its consumer: it is a suspect, and is given out alone.
 */
import type { ByteReader } from '../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../wire/byte-writer.ts';
import {
  GROUP_OPERATION,
  GROUP_SETTINGS,
  type GroupSettings,
  type GroupStatus,
  DEAD_LETTER_RANGE,
  type DeadLetterRange,
  type Located,
  MAX_PENDING,
  type Offer,
  type Reserved,
  SEND_BACK,
  type SendBack,
  type Settle,
} from '../format/groups.ts';
import { NAME } from '../format/names.ts';

/** The indexes that the group's log has. */
export interface Span {
  readonly firstIndex: number;
  readonly nextIndex: number;
}

interface Logs {
  at(name: string): { readonly id: number; readonly records: Span };
}

interface Pending {
  deliveries: number;
  /** The token of the delivery that may still settle the record; 0 if there is none. */
  token: number;
  /** The token that may begin the next delivery; 0 if there is none. */
  reservation: number;
  /** From this time on, anybody may have the record. */
  dueMillis: number;
  isRefused: boolean;
  isSuspect: boolean;
  /** It gets another delivery whatever its count, since the last delivery does not count against it. */
  isExcused: boolean;
}

/** A consumer holds the bytes of so many records while it moves them. */
const MAX_EXHAUSTED_OFFERED = 32;
/** Due by every clock, also by that of a worker which is behind the leader's. */
const AT_ONCE = 0;

/** Of a record that is due: a delivery that still has its token has ended in silence. */
const comesAlone = ({ isSuspect, token }: Pending): boolean => isSuspect || token !== 0;

export class Group {
  readonly id: number;
  readonly name: string;
  settings: GroupSettings;
  #nextIndex: number;
  readonly #logs: Logs;
  /** In order of index, but for those that were sent back. */
  readonly #pending = new Map<number, Pending>();
  #letters: DeadLetterRange = { log: '', logId: 0, from: 0, end: 0 };
  /** The index of the dead letter of each record that was sent back and has not ended again, in the order of the letters. */
  readonly #sentBack = new Map<number, number>();
  /** Those of them that are not pending yet. They come before new records. */
  readonly #queued = new Set<number>();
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

  /** Whether what is appended to that log may come to lie among the letters that the group would send back. */
  keepsLettersIn(name: string): boolean {
    return name === this.settings.deadLetter || (name === this.#letters.log && this.#hasLetters());
  }

  /** Whether a letter is left that was neither sent back, nor trimmed or deleted with its log. */
  #hasLetters(): boolean {
    const { log, logId, from, end } = this.#letters;
    const { id, records } = this.#logs.at(log);
    return id === logId && Math.max(from, records.firstIndex) < end;
  }

  /** Reserves up to `max` records, the oldest first, or one suspect. Returns whether there was any. */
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

  /** Returns false if the token is stale. That of a delivery is good beyond its deadline, until the next delivery begins. */
  settle({ kind, index, token, millis }: Settle, nowMillis: number): boolean {
    const record = this.#pending.get(index);
    if (token === 0 || record === undefined || (token !== record.token && token !== record.reservation)) return false;
    const isDelivered = token === record.token;
    // Its consumer lives after all.
    if (isDelivered) record.reservation = 0;
    switch (kind) {
      case GROUP_OPERATION.ack:
        this.#forget(index);
        break;
      case GROUP_OPERATION.deliver:
      case GROUP_OPERATION.deliverShared: {
        // A neighbour may kill the consumer before this handler begins, and no dead letter must be one that never ran.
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

  /** If the record is exhausted and due, lets `append` take it. One that is refused stays, and is due again later. */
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

  /** Letters are sent back in their order, so one number tells which have been. */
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

  /** Gives up the records that the log has dropped, and returns their number. */
  skipTrimmed(span: Span): number {
    const count = this.#trimmed(span);
    for (const index of this.#dropped(span)) this.#forget(index);
    this.#nextIndex = Math.max(this.#nextIndex, span.firstIndex);
    return count;
  }

  offer(span: Span, nowMillis: number): Omit<Offer, 'logId' | 'isOver'> {
    const exhausted: Located[] = [];
    let ready = 0;
    let dueMillis = 0;
    // A suspect ends a batch. A worker that was offered more would wait for its consumer to take the rest.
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

  /** It never falls: a record that was sent back has its bytes in its dead letter. */
  get floor(): number {
    for (const index of this.#pending.keys()) if (!this.#sentBack.has(index)) return index - 1;
    return this.#nextIndex - 1;
  }

  /** Whether the group needs help. A refused dead letter stays pending, so it comes to be the oldest record. */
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

  /** The last record of the dead-letter log is this group's. If that is another log than before, the old letters are left behind. */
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

  /** Number of records that can become pending. */
  #fresh({ nextIndex }: Span): number {
    const waiting = this.#queued.size + Math.max(0, nextIndex - this.#nextIndex);
    return Math.max(0, Math.min(waiting, this.settings.maxPending - this.#pending.size));
  }

  #trimmed(span: Span): number {
    return Math.max(0, span.firstIndex - this.#nextIndex) + this.#dropped(span).length;
  }

  /** The records that are pending or were sent back, and whose bytes no log has any more. */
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
