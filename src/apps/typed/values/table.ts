/**
 * The node (nodes.ts) of an object, Map or Set.
 *
 * The keys lie in an array beside the slots, in the order in which they were added. A deleted entry keeps its position
 * until the transaction ends, so an undo can put the entry back in its old place. A native Map cannot do that. The hash
 * also covers the order, with a term for each pair of neighbouring keys.
 */

import { assert } from '../../../core/assert.ts';
import { Gaps } from './gaps.ts';
import { addOrder, addValue, hashOfKey } from './hash.ts';
import { type ContainerKind, hasProperties, isOrdered, type Primitive } from './kinds.ts';
import { Container } from './nodes.ts';
import { DECODED_IN_TIME, ENCODED } from './pages.ts';
import { freezeRecord, isRecordName, type ObjectRecord } from './records.ts';
import { TableIndex } from './table-index.ts';
import { type Tallied, weightOf } from './tally.ts';

/** Replaces the key of a deleted entry. */
const DELETED = Symbol('deleted');
/** A table of up to this many slots is searched linearly. Most objects are this small, and so need no index. */
const MAX_WITHOUT_INDEX = 16;

/** What `Table.undo` needs to know about an entry that is about to be added or deleted. */
export interface KeyChange {
  readonly key: Primitive;
  readonly position: number;
  readonly isAddition: boolean;
  /** The positions of the entry's neighbours (see `Gaps`). */
  readonly previous: number;
  readonly next: number;
  /** The size of the table before the change. */
  readonly size: number;
  /** The change before this one, in the same transaction. */
  readonly earlier: KeyChange | undefined;
}

export class Table extends Container {
  /** The key of each slot. It can be ENCODED only in a table that has an index. */
  #keys: (Primitive | typeof DELETED | typeof ENCODED)[];
  #size: number;
  #index: TableIndex | undefined = undefined;
  #gaps: Gaps | undefined = undefined;
  /** The position whose key was hashed last, and that hash. A change of one entry needs the same hash several times. */
  #hashedPosition = -1;
  #keyHash = 0;

  /** If `names` and `values` are given, they are those of a record, and the caller sets the hash and the weight. */
  constructor(kind: ContainerKind, names: string[] = [], values: unknown[] = []) {
    super(kind, values);
    this.#keys = names;
    this.#size = names.length;
  }

  get size(): number {
    return this.#size;
  }

  isUsed(position: number): boolean {
    const key = this.#keys[position];
    return typeof key !== 'symbol' || key !== DELETED;
  }

  keyAt(position: number): Primitive {
    if (typeof this.#keys[position] === 'symbol') this.pages?.decodeAt(position);
    const key = this.#keys[position];
    assert(typeof key !== 'symbol', DECODED_IN_TIME);
    return key;
  }

  find(key: unknown): number {
    if (this.#index !== undefined) return this.#index.find(key, this);
    const keys = this.#keys;
    assert(this.pages === undefined || !keys.includes(ENCODED), DECODED_IN_TIME);
    for (let position = 0; position < keys.length; position++) if (keys[position] === key) return position;
    return Number.isNaN(key) ? keys.findIndex(Number.isNaN) : -1;
  }

  /**
   * Returns the position of the next ordered entry, or the number of slots if there is none. `position` may be -1, or
   * that of a deleted entry. All entries of a Map or Set are ordered (see `isOrdered`).
   */
  after(position: number): number {
    return this.#gaps === undefined ? position + 1 : this.#gaps.after(position);
  }

  *positions(): Generator<number> {
    if (this.#gaps !== undefined && hasProperties(this.kind)) yield* this.#unorderedPositions(this.#gaps);
    for (let position = this.after(-1); position < this.slots.length; position = this.after(position)) yield position;
  }

  /**
   * A handler may catch a stack overflow and go on, so an overflow should not leave an entry half added. The call that
   * needs the most stack therefore comes first, here and in `delete`.
   */
  add(key: Primitive): number {
    const position = this.slots.length;
    const previous = this.#before(position);
    if (previous >= 0 && isOrdered(this.kind, key)) {
      const keyHash = hashOfKey(key);
      addOrder(this, 1, this.#keyHashAt(previous), keyHash);
      this.#hashedPosition = position;
      this.#keyHash = keyHash;
    }
    if (position >= MAX_WITHOUT_INDEX) this.#index ??= TableIndex.of(this);
    this.#index?.add(key, position);
    this.#noteIfUnordered(key);
    this.#push(key, undefined);
    return position;
  }

  /** The keys are needed only until they are in the index. So even a table with few entries gets an index here. */
  addEncoded(_count: number, keys: readonly Primitive[]): boolean {
    const start = this.slots.length;
    for (const key of keys) {
      this.#noteIfUnordered(key);
      this.#push(ENCODED, ENCODED);
    }
    this.#index ??= new TableIndex();
    return this.#index.addAll(keys, start, this);
  }

  fill(start: number, keys: readonly Primitive[], values: readonly unknown[]): void {
    for (let offset = 0; offset < values.length; offset++) {
      this.#keys[start + offset] = keys[offset];
      this.slots[start + offset] = values[offset];
    }
  }

  /** Deletes an entry whose term has been subtracted. */
  delete(position: number): void {
    const key = this.keyAt(position);
    if (isOrdered(this.kind, key)) {
      this.#unhashOrder(position);
      this.#addToGap(position);
    }
    this.#index?.remove(key, position);
    this.#keys[position] = DELETED;
    this.slots[position] = undefined;
    this.#size--;
  }

  /** Describes the change that `add(key)` or `delete(position)` is about to make. */
  describeChange(key: Primitive, position: number, earlier: KeyChange | undefined): KeyChange {
    const isAddition = position === this.slots.length;
    const previous = this.#before(position);
    const next = isOrdered(this.kind, key) ? this.after(position) : position + 1;
    return { key, position, isAddition, previous, next, size: this.#size, earlier };
  }

  /**
   * Undoes the latest change that has not been undone yet. The change may have been made only in part, because of a
   * stack overflow. The caller restores the hash, the weight, and the value of a deleted entry.
   */
  undo({ key, position, isAddition, previous, next, size }: KeyChange): void {
    const wasOrdered = isOrdered(this.kind, key);
    // Two kinds of change make a gap: adding an unordered key, and deleting an ordered key.
    if (isAddition !== wasOrdered) this.#gaps?.remove(position, previous, next);
    this.#index?.remove(key, position);
    if (isAddition) {
      this.#keys.length = position;
      this.slots.length = position;
    } else {
      this.#keys[position] = key;
      this.#index?.add(key, position);
    }
    this.#size = size;
    this.#hashedPosition = -1;
  }

  override seal(): void {
    this.#keys = this.#keys.slice();
    super.seal();
  }

  protected addToHash(sign: 1 | -1, position: number, value: Primitive | Tallied): void {
    addValue(this, sign, this.#keyHashAt(position), value);
  }

  protected keyWeightAt(position: number): number {
    return weightOf(this.keyAt(position));
  }

  protected dropUnusedSlots(): void {
    const isKept = (_: unknown, position: number): boolean => this.isUsed(position);
    const oldGaps = this.#gaps;
    this.#gaps = undefined;
    /** The new position for each old position, and for the end. */
    const moved = [0];
    for (let position = 0, kept = 0; position < this.slots.length; position++) {
      if (this.isUsed(position)) {
        if (oldGaps?.has(position)) this.#addToGap(kept);
        kept++;
      }
      moved.push(kept);
    }
    this.slots = this.slots.filter(isKept).slice();
    this.#keys = this.#keys.filter(isKept).slice();
    this.#hashedPosition = -1;
    this.pages?.move((position) => moved[position]!);
    if (this.pages === undefined && this.#size <= MAX_WITHOUT_INDEX) this.#index = undefined;
    else this.#index?.move(moved);
  }

  protected makeRecord(): ObjectRecord | undefined {
    if (this.kind !== 'object') return undefined;
    const record: Record<string, unknown> = {};
    for (let position = 0; position < this.slots.length; position++) {
      if (!this.isUsed(position)) continue;
      const name = this.keyAt(position) as string;
      if (!isRecordName(name)) return undefined;
      record[name] = this.slots[position];
    }
    return freezeRecord(record) as ObjectRecord;
  }

  #push(key: Primitive | typeof ENCODED, value: unknown): void {
    this.#keys.push(key);
    this.slots.push(value);
    this.#size++;
  }

  /** Call this before `key` gets the next slot. */
  #noteIfUnordered(key: Primitive): void {
    if (!isOrdered(this.kind, key)) this.#addToGap(this.slots.length);
  }

  #addToGap(position: number): void {
    this.#gaps ??= new Gaps();
    this.#gaps.add(position);
  }

  #unorderedPositions(gaps: Gaps): number[] {
    const positions: number[] = [];
    for (let position = 0; position < this.slots.length; position++)
      if (gaps.has(position) && this.isUsed(position)) positions.push(position);
    return positions.sort((left, right) => Number(this.keyAt(left)) - Number(this.keyAt(right)));
  }

  #before(position: number): number {
    return this.#gaps === undefined ? position - 1 : this.#gaps.before(position);
  }

  /** Replaces the terms that tie an entry to its two neighbours by one term that ties the neighbours together. */
  #unhashOrder(position: number): void {
    const previous = this.#before(position);
    const next = this.after(position);
    const keyHash = this.#keyHashAt(position);
    const previousHash = previous >= 0 ? this.#keyHashAt(previous) : undefined;
    const nextHash = next < this.slots.length ? this.#keyHashAt(next) : undefined;
    if (previousHash !== undefined) addOrder(this, -1, previousHash, keyHash);
    if (nextHash !== undefined) addOrder(this, -1, keyHash, nextHash);
    if (previousHash !== undefined && nextHash !== undefined) addOrder(this, 1, previousHash, nextHash);
  }

  #keyHashAt(position: number): number {
    if (position !== this.#hashedPosition) {
      this.#keyHash = hashOfKey(this.keyAt(position));
      this.#hashedPosition = position;
    }
    return this.#keyHash;
  }
}
