/** The data of one Redis database. Keys expire by the time in log entries, so that all workers have the same keys. */
import type { Hash } from 'node:crypto';
import type { WordReader } from './entry-codec.ts';
import { ExpiryQueue } from './expiry-queue.ts';
import { KeyOrder } from './key-order.ts';
import { Removals } from './removals.ts';
import type { SearchBudget } from './search-budget.ts';
import type { SnapshotReader, SnapshotWriter } from './snapshot-codec.ts';

/** A value and its metadata. Keys and values are strings in which each character stands for one byte. */
export interface Stored {
  readonly value: string;
  /** Time when the key expires, in milliseconds; Infinity if the key never expires. */
  readonly expiresAt: number;
  /** Unique number of the key. Keys are numbered in order of creation. */
  readonly sequence: number;
  /** Index of the log entry that last changed the key; used by WATCH. */
  readonly version: number;
  /** Estimated memory of the key and its value, in bytes. */
  readonly weight: number;
}

/** Memory overhead per key in bytes, measured in the worst case. */
export const KEY_WEIGHT = 250;
/** Memory overhead per APPEND in bytes: JavaScript keeps the appended text as a separate string. */
const PART_WEIGHT = 64;

/** Kinds of records in a snapshot. A key that expired and waits to be removed may be missing in the order of keys. */
const RECORD = { end: 0, key: 1, unorderedKey: 2, deletedKey: 3, removal: 4, advance: 5 } as const;

/** Thrown if a read finds an expired key. A later log entry deletes the key, and then the read can be repeated. */
export class ClockBehind extends Error {}

/** Maximum number of keys that FLUSHDB records one by one for WATCH. A larger flush marks every key as deleted. */
const MAX_NOTED_KEYS = 10_000;

/** One log entry removes at most this many expired keys from a database. A million at once would stop the worker. */
const MAX_REMOVED = 10_000;

export class Store {
  readonly #stored = new Map<string, Stored>();
  readonly #order = new KeyOrder((key, sequence) => this.#current(key)?.sequence === sequence);
  readonly #expiry = new ExpiryQueue((key, at) => this.#stored.get(key)?.expiresAt === at);
  readonly #removals = new Removals();
  #expiring = 0;
  #now = 0;
  #weight = 0;
  readonly #total: { weight: number };
  /** Index of the last log entry that changed all keys at once, such as SWAPDB. */
  #allChanged = 0;
  readonly #maxRemoved: number;
  /** Time and index of the log entries since expired keys wait to be removed. WATCH must notice when a key expired. */
  readonly #advances: { readonly now: number; readonly index: number }[] = [];

  /** `total`: the store keeps its weight added to this one, which all databases share. */
  constructor(total: { weight: number }, maxRemoved = MAX_REMOVED) {
    this.#total = total;
    this.#maxRemoved = maxRemoved;
  }

  /** Current time of the store in milliseconds: the highest timestamp in the log entries applied so far. */
  get now(): number {
    return this.#now;
  }

  /** Number of keys. Expired keys count until they are removed. */
  get size(): number {
    return this.#stored.size;
  }

  /** Number of keys that have an expiry time. */
  get expiring(): number {
    return this.#expiring;
  }

  advance(timestampMillis: number, index: number): void {
    if (timestampMillis <= this.#now) return;
    this.#now = timestampMillis;
    this.#advances.push({ now: timestampMillis, index });
    for (let removed = 0; removed < this.#maxRemoved; removed++) {
      const first = this.#expiry.first();
      if (first === undefined || first.at > this.#now) {
        this.#advances.length = 0;
        return;
      }
      this.delete(first.key, index);
    }
    const waits = this.#expiry.first()?.at ?? 0;
    while (this.#advances.length > 1 && (this.#advances[0] as { now: number }).now < waits) this.#advances.shift();
  }

  #addWeight(bytes: number): void {
    this.#weight += bytes;
    this.#total.weight += bytes;
  }

  /** Index of the log entry whose time passed `at`. A key that expired then still waits to be removed. */
  #passed(at: number): number {
    return this.#advances.find(({ now }) => now >= at)?.index ?? 0;
  }

  /** The value of a key, unless the key has expired and only waits to be removed. */
  #current(key: string): Stored | undefined {
    const stored = this.#stored.get(key);
    return stored === undefined || stored.expiresAt <= this.#now ? undefined : stored;
  }

  isOver(key: string, clock: number): boolean {
    const stored = this.#current(key);
    return stored !== undefined && stored.expiresAt <= clock;
  }

  find(key: string, clock: number): Stored | undefined {
    const stored = this.#current(key);
    if (stored !== undefined && stored.expiresAt <= clock) throw new ClockBehind();
    return stored;
  }

  requireCurrent(clock: number): void {
    const first = this.#expiry.first();
    if (clock > this.#now && first !== undefined && first.at <= clock) throw new ClockBehind();
  }

  put(key: string, value: string, expiresAt: number, version: number, weight = weightOf(key, value)): void {
    if (expiresAt <= this.#now) {
      this.delete(key, version);
      return;
    }
    const before = this.#current(key);
    if (before === undefined) this.delete(key, version);
    const sequence = before?.sequence ?? this.#order.add(key, this.#stored.size);
    if (before !== undefined && before.expiresAt !== Number.POSITIVE_INFINITY) this.#expiring--;
    this.#addWeight(weight - (before?.weight ?? 0));
    this.#stored.set(key, { value, expiresAt, sequence, version, weight });
    if (expiresAt === Number.POSITIVE_INFINITY) return;
    this.#expiring++;
    if (before?.expiresAt !== expiresAt) this.#expiry.add(key, expiresAt, this.#expiring);
  }

  /** JavaScript keeps each appended text as a separate string. Join the strings once this halves their memory. */
  append(key: string, old: Stored, tail: string, version: number): number {
    const value = old.value + tail;
    const weight = old.weight + tail.length + PART_WEIGHT;
    const whole = weightOf(key, value);
    if (weight <= 2 * whole) this.put(key, value, old.expiresAt, version, weight);
    else this.put(key, Buffer.from(value, 'latin1').toString('latin1'), old.expiresAt, version);
    return value.length;
  }

  /** Returns false if there was no such key, or if it had expired. */
  delete(key: string, index: number): boolean {
    const stored = this.#stored.get(key);
    if (stored === undefined) return false;
    const isCurrent = stored.expiresAt > this.#now;
    this.#removals.note(key, isCurrent ? index : this.#passed(stored.expiresAt));
    if (stored.expiresAt !== Number.POSITIVE_INFINITY) this.#expiring--;
    this.#addWeight(-stored.weight);
    this.#stored.delete(key);
    return isCurrent;
  }

  clear(index: number): void {
    if (this.#stored.size > MAX_NOTED_KEYS) this.#removals.noteAll(index);
    else for (const key of this.#stored.keys()) this.#removals.note(key, index);
    this.#stored.clear();
    this.#order.clear();
    this.#expiry.clear();
    this.#expiring = 0;
    this.#addWeight(-this.#weight);
  }

  keysFrom(sequence: number, steps: SearchBudget): Iterable<readonly [sequence: number, key: string]> {
    return this.#order.from(sequence, steps);
  }

  changedAfter(key: string, index: number): boolean {
    return Math.max(this.#allChanged, this.#lastChange(key)) > index;
  }

  #lastChange(key: string): number {
    const stored = this.#stored.get(key);
    if (stored === undefined) return this.#removals.of(key);
    return stored.expiresAt > this.#now ? stored.version : this.#passed(stored.expiresAt);
  }

  changeAll(index: number): void {
    this.#allChanged = index;
  }

  /**
   * Yields the records of the database. Deleted keys are among them as long as they stand in the order of keys, because
   * they count in a search. The expiry queue is left out: it follows from the keys.
   */
  *snapshot(writer: SnapshotWriter): Generator<Uint8Array, void> {
    for (const field of [this.#allChanged, this.#removals.forgotten, this.#order.next]) writer.integer(field);
    const { sequences } = this.#order;
    let position = 0;
    for (const [key, { value, expiresAt, sequence, version, weight }] of this.#stored) {
      if ((sequences[position] as number) < sequence) position = yield* this.#deletedKeys(position, sequence, writer);
      const isOrdered = sequences[position] === sequence;
      if (isOrdered) position++;
      writer.byte(isOrdered ? RECORD.key : RECORD.unorderedKey);
      writer.word(key);
      writer.word(value);
      writer.float(expiresAt);
      writer.integer(sequence);
      writer.integer(version);
      writer.integer(weight);
      if (writer.isFull) yield writer.take();
    }
    yield* this.#deletedKeys(position, Number.POSITIVE_INFINITY, writer);
    for (const [key, index] of this.#removals.noted) {
      writer.byte(RECORD.removal);
      writer.word(key);
      writer.integer(index);
      if (writer.isFull) yield writer.take();
    }
    for (const { now, index } of this.#advances) {
      writer.byte(RECORD.advance);
      writer.float(now);
      writer.integer(index);
      if (writer.isFull) yield writer.take();
    }
    writer.byte(RECORD.end);
  }

  /** Writes the deleted keys from `position` in the order of keys up to the key `end`. Returns the position after them. */
  *#deletedKeys(position: number, end: number, writer: SnapshotWriter): Generator<Uint8Array, number> {
    const { sequences } = this.#order;
    let next = position;
    for (; (sequences[next] as number) < end; next++) {
      writer.byte(RECORD.deletedKey);
      writer.integer(sequences[next] as number);
      if (writer.isFull) yield writer.take();
    }
    return next;
  }

  /** Fills a new store with the records of another one. `now`: its current time. */
  restore(reader: SnapshotReader, now: number): void {
    this.#now = now;
    const head = reader.next();
    this.#allChanged = head.integer();
    this.#removals.noteAll(head.integer());
    this.#order.next = head.integer();
    for (;;) {
      const record = reader.next();
      const kind = record.byte();
      switch (kind) {
        case RECORD.key:
        case RECORD.unorderedKey:
          this.#restoreKey(record, kind === RECORD.key);
          break;
        case RECORD.deletedKey:
          this.#order.restore('', record.integer());
          break;
        case RECORD.removal:
          this.#removals.note(record.word(), record.integer());
          break;
        case RECORD.advance:
          this.#advances.push({ now: record.float(), index: record.integer() });
          break;
        case RECORD.end:
          return;
        default:
          throw new Error(`the snapshot of the key-value store has a record of kind ${kind}`);
      }
    }
  }

  #restoreKey(record: WordReader, isOrdered: boolean): void {
    const key = record.word();
    const value = record.word();
    const expiresAt = record.float();
    const sequence = record.integer();
    const version = record.integer();
    const weight = record.integer();
    this.#stored.set(key, { value, expiresAt, sequence, version, weight });
    this.#addWeight(weight);
    if (isOrdered) this.#order.restore(key, sequence);
    if (expiresAt !== Number.POSITIVE_INFINITY) this.#expiry.add(key, expiresAt, ++this.#expiring);
  }

  digestInto(hash: Hash): void {
    for (const [sequence, key] of this.#order.from(0)) {
      const { value, expiresAt, version } = this.#stored.get(key) as Stored;
      hash.update(`\n${sequence} ${expiresAt} ${version} ${key.length} ${value.length} ${key}${value}`, 'latin1');
    }
  }
}

const weightOf = (key: string, value: string): number => KEY_WEIGHT + key.length + value.length;
