/**
 * One consumer group: the index of the first record that was never delivered, and the records before it that are not
 * acknowledged. It knows indexes only, never the bytes of a record.
 */
import type { ByteReader, ByteWriter } from '../../../service.ts';
import {
  type Delivered,
  GROUP_OPERATION,
  GROUP_SETTINGS,
  type GroupSettings,
  type GroupStatus,
  type Offer,
  type Settle,
} from '../format/groups.ts';
import { NAME } from '../format/names.ts';

/** The indexes that the group's log has. */
export interface Span {
  readonly firstIndex: number;
  readonly nextIndex: number;
}

interface Pending {
  deliveries: number;
  /** The token of the delivery that may still settle the record; 0 if it was given back. */
  token: number;
  /** From this time on, anybody may have the record. */
  dueMillis: number;
  isRefused: boolean;
}

/** A consumer holds the bytes of so many records while it moves them. */
const MAX_EXHAUSTED_OFFERED = 32;

export class Group {
  readonly id: number;
  readonly name: string;
  settings: GroupSettings;
  #nextIndex: number;
  /** In order of index. */
  readonly #pending = new Map<number, Pending>();
  #taken = 0;
  #deadLetters = 0;

  constructor(id: number, name: string, from: number, settings: GroupSettings) {
    this.id = id;
    this.name = name;
    this.#nextIndex = from;
    this.settings = settings;
  }

  /** Gives up to `max` records the token, the oldest first. Returns whether there was any. */
  receive(span: Span, max: number, token: number, nowMillis: number): boolean {
    if (this.#trimmed(span) > 0) return false;
    const dueMillis = nowMillis + this.settings.ackMillis;
    let count = 0;
    for (const record of this.#pending.values()) {
      if (count === max) break;
      if (record.dueMillis > nowMillis || this.#isExhausted(record)) continue;
      Object.assign(record, { deliveries: record.deliveries + 1, token, dueMillis, isRefused: false });
      count++;
    }
    for (let left = Math.min(max - count, this.#fresh(span)); left > 0; left--, count++)
      this.#pending.set(this.#nextIndex++, { deliveries: 1, token, dueMillis, isRefused: false });
    this.#taken += count;
    return count > 0;
  }

  /** Returns false if the token is stale. It is good beyond its deadline, until the record goes to somebody else. */
  settle({ kind, index, token, millis }: Settle, nowMillis: number): boolean {
    const record = this.#pending.get(index);
    if (token === 0 || record?.token !== token) return false;
    if (kind === GROUP_OPERATION.ack) return this.#pending.delete(index);
    if (kind === GROUP_OPERATION.release) record.token = 0;
    // Without a delay it is due by every clock, also by that of a worker which is behind the leader's.
    record.dueMillis = millis === 0 ? 0 : nowMillis + millis;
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
    return this.#pending.delete(index);
  }

  /** Gives up the records that the log has dropped, and returns their number. */
  skipTrimmed(span: Span): number {
    const count = this.#trimmed(span);
    for (const index of this.#pending.keys()) if (index < span.firstIndex) this.#pending.delete(index);
    this.#nextIndex = Math.max(this.#nextIndex, span.firstIndex);
    return count;
  }

  offer(span: Span, nowMillis: number): Omit<Offer, 'logId' | 'isOver'> {
    const exhausted: number[] = [];
    let ready = this.#fresh(span);
    let dueMillis = 0;
    for (const [index, record] of this.#pending) {
      if (record.dueMillis > nowMillis) dueMillis = Math.min(dueMillis || record.dueMillis, record.dueMillis);
      else if (!this.#isExhausted(record)) ready++;
      else if (exhausted.length < MAX_EXHAUSTED_OFFERED) exhausted.push(index);
    }
    return { ready, trimmed: this.#trimmed(span), taken: this.#taken, dueMillis, exhausted };
  }

  delivery(token: number): Delivered[] {
    const found: Delivered[] = [];
    for (const [index, record] of this.#pending)
      if (record.token === token) found.push({ index, deliveries: record.deliveries });
    return found;
  }

  lag({ nextIndex }: Span): number {
    return this.#pending.size + Math.max(0, nextIndex - this.#nextIndex);
  }

  get floor(): number {
    const [oldest = this.#nextIndex] = this.#pending.keys();
    return oldest - 1;
  }

  /** Whether the floor cannot rise without help. A refused dead letter stays pending, so it comes to be the oldest record. */
  isStuck({ firstIndex }: Span): boolean {
    const oldest = this.floor + 1;
    return oldest < firstIndex || this.#pending.get(oldest)?.isRefused === true;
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
    for (const [index, { deliveries, token, dueMillis, isRefused }] of this.#pending) {
      for (const value of [index, deliveries, token, dueMillis]) writer.u64(value);
      writer.u8(Number(isRefused));
    }
  }

  /** Reads what `write` wrote, up to the end of `reader`. */
  static read(reader: ByteReader): Group {
    const group = new Group(reader.u64(), reader.ascii(NAME), reader.u64(), GROUP_SETTINGS.read(reader));
    group.#taken = reader.u64();
    group.#deadLetters = reader.u64();
    while (!reader.isAtEnd) {
      const [index, deliveries, token, dueMillis] = [reader.u64(), reader.u64(), reader.u64(), reader.u64()];
      group.#pending.set(index, { deliveries, token, dueMillis, isRefused: reader.flag() });
    }
    return group;
  }

  /** Number of records that can be delivered for the first time. */
  #fresh({ nextIndex }: Span): number {
    return Math.max(0, Math.min(nextIndex - this.#nextIndex, this.settings.maxPending - this.#pending.size));
  }

  #trimmed({ firstIndex }: Span): number {
    let count = Math.max(0, firstIndex - this.#nextIndex);
    for (const index of this.#pending.keys()) {
      if (index >= firstIndex) break;
      count++;
    }
    return count;
  }

  #isExhausted({ deliveries }: Pending): boolean {
    return this.settings.maxDeliveries !== 0 && deliveries >= this.settings.maxDeliveries;
  }
}
