/** The numbered Redis databases. Clients switch between them with SELECT. Each database has its own keys. */
import { createHash } from 'node:crypto';
import * as resp from '../../resp/encode.ts';
import { parseInteger } from './integers.ts';
import { SnapshotReader, SnapshotWriter } from './snapshot-codec.ts';
import { KEY_WEIGHT, Store } from './store.ts';

export const DATABASES = 16; // the default number of databases in Redis

/** Maximum number of keys per database, slightly below the limit of a JavaScript Map (about 2^24 entries). */
const MAX_KEYS = 16_500_000;

const SNAPSHOT_VERSION = 1;

export function databaseIn(text: string): number | string {
  const number = parseInteger(text);
  if (number === null) return resp.NOT_AN_INTEGER;
  return number >= 0n && number < DATABASES ? Number(number) : resp.error('ERR DB index is out of range');
}

export class Databases {
  readonly #stores: Store[];
  readonly #total = { weight: 0 };
  #now = 0;
  #index = 0;
  /** Memory limit for all keys and values, in bytes. Log entries carry the limit, so all workers use the same limit. */
  maxWeight = Number.POSITIVE_INFINITY;

  constructor(maxRemoved?: number) {
    this.#stores = Array.from({ length: DATABASES }, () => new Store(this.#total, maxRemoved));
  }

  get index(): number {
    return this.#index;
  }

  at(number: number): Store {
    const store = this.#stores[number];
    if (store === undefined) throw new Error(`there is no database ${number}`);
    return store;
  }

  get filled(): readonly (readonly [number: number, store: Store])[] {
    return [...this.#stores.entries()].filter(([, store]) => store.size > 0);
  }

  /** Estimated bytes of all keys and values. Equal on all workers, because it decides which writes are refused. */
  get weight(): number {
    return this.#total.weight;
  }

  get isFull(): boolean {
    const { weight } = this.#total;
    // Every key weighs at least KEY_WEIGHT, so the keys need to be counted only when the databases are that heavy.
    return (
      weight >= this.maxWeight || (weight >= MAX_KEYS * KEY_WEIGHT && this.#stores.some(({ size }) => size >= MAX_KEYS))
    );
  }

  /** Called before a log entry is executed. Sets the current time and log index, and deletes some expired keys. */
  advance(timestampMillis: number, index: number): void {
    this.#index = index;
    if (timestampMillis <= this.#now) return;
    this.#now = timestampMillis;
    for (const store of this.#stores) store.advance(timestampMillis, index);
  }

  /** Exchange the contents of two databases (SWAPDB). WATCH treats all keys in both databases as changed. */
  swap(one: number, other: number, index: number): void {
    const [first, second] = [this.at(one), this.at(other)];
    if (first === second) return;
    this.#stores[one] = second;
    this.#stores[other] = first;
    first.changeAll(index);
    second.changeAll(index);
  }

  clear(index: number): void {
    for (const store of this.#stores) store.clear(index);
  }

  /** Yields `u8 version, f64 time, f64 log index, f64 memory limit`, then the records of each database. */
  *snapshot(): Generator<Uint8Array, void> {
    const writer = new SnapshotWriter();
    writer.byte(SNAPSHOT_VERSION);
    for (const field of [this.#now, this.#index, this.maxWeight]) writer.float(field);
    for (const store of this.#stores) yield* store.snapshot(writer);
    yield writer.take();
  }

  restore(pieces: Iterable<Uint8Array>): void {
    const reader = new SnapshotReader(pieces);
    const head = reader.next();
    const version = head.byte();
    if (version !== SNAPSHOT_VERSION)
      throw new Error(`the key-value store cannot read version ${version} of snapshots`);
    this.#now = head.float();
    this.#index = head.float();
    this.maxWeight = head.float();
    for (const store of this.#stores) store.restore(reader, this.#now);
  }

  /** Hash of all stored data, as 40 hex digits. Workers that have applied the same log entries have the same hash. */
  digest(): string {
    const hash = createHash('sha1').update(`${this.#now}`);
    for (const [number, store] of this.filled) {
      hash.update(`\n${number}`);
      store.digestInto(hash);
    }
    return hash.digest('hex');
  }
}
