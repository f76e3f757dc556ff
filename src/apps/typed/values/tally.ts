/**
 * The two things that a `Store` keeps count of for each container: its hash (hash.ts) and its weight.
 *
 * The *weight* is a rough size in bytes. It decides which containers are divided into pages (pages.ts), and which are
 * small enough to be records (records.ts). It depends only on the content, so all workers divide a state alike.
 */

import { keepShape } from '../../../base/keep-shape.ts';
import { TAG } from './format.ts';
import { AsciiText, addItem, addItems, addOrder, addValue, type Hashed, hashOfKey } from './hash.ts';
import { type ContainerKind, isOrdered, type Primitive } from './kinds.ts';

/** What each key and each value weighs, in addition to its characters, bytes or entries. */
export const BASE_WEIGHT = 8;
/** A container of at least this weight is *large*, and has pages of its own. The number is part of the format. */
export const LARGE_WEIGHT = 8 * 1024;

/** A container, Date or byte array, as far as the container around it needs to know it. */
export interface Tallied extends Hashed {
  /** What this value adds to the weight of the container around it. */
  readonly outerWeight: number;
}

export type Countable = Primitive | Tallied | AsciiText;

export function weightOf(value: Countable): number {
  if (typeof value === 'string') return BASE_WEIGHT + value.length;
  if (typeof value === 'bigint') return BASE_WEIGHT + value.toString(16).length;
  if (typeof value !== 'object' || value === null) return BASE_WEIGHT;
  return value instanceof AsciiText ? BASE_WEIGHT + value.length : value.outerWeight;
}

/** A large container has pages of its own, so the page around it holds only a reference. */
export const outerWeightOf = (weight: number): number => (weight < LARGE_WEIGHT ? weight : BASE_WEIGHT);

/** The low half of an empty container's hash, which differs for each kind. The high half is 0. */
export function emptyHashOf(kind: ContainerKind): number {
  if (kind === 'array') return 0;
  return kind === 'object' ? -TAG.object : -TAG[kind];
}

/**
 * Computes the hash, weight and size of a container from scratch. A node keeps the same numbers up to date while it
 * changes (nodes.ts), so a tally of the node's encoded bytes is an independent check of them.
 */
export class Tally implements Tallied {
  readonly kind: ContainerKind;
  high = 0;
  low: number;
  weight = BASE_WEIGHT;
  size = 0;
  /** The hashes of the first and the last ordered key. `addPage` needs them for the term of two neighbours. */
  #firstKeyHash: number | undefined = undefined;
  #lastKeyHash = 0;

  constructor(kind: ContainerKind) {
    this.kind = kind;
    this.low = emptyHashOf(kind);
  }

  get outerWeight(): number {
    return outerWeightOf(this.weight);
  }

  /** Counts the next item of an array. */
  addItem(item: Countable): void {
    addItem(this, 1, this.size++, item);
    this.weight += weightOf(item);
  }

  /** Counts the next entry of an object, Map or Set. */
  addEntry(key: Primitive, value: Countable): void {
    const keyHash = hashOfKey(key);
    addValue(this, 1, keyHash, value);
    if (isOrdered(this.kind, key)) this.#addOrdered(keyHash, keyHash);
    this.weight += weightOf(key) + weightOf(value);
    this.size++;
  }

  /** Counts all entries of the next page, given the tally of that page alone. */
  addPage(page: Tally): void {
    if (this.kind === 'array') addItems(this, this.size, page);
    else {
      this.high = (this.high + page.high) | 0;
      this.low = (this.low + page.low - emptyHashOf(this.kind)) | 0;
      if (page.#firstKeyHash !== undefined) this.#addOrdered(page.#firstKeyHash, page.#lastKeyHash);
    }
    this.weight += page.weight - BASE_WEIGHT;
    this.size += page.size;
  }

  #addOrdered(firstKeyHash: number, lastKeyHash: number): void {
    if (this.#firstKeyHash === undefined) this.#firstKeyHash = firstKeyHash;
    else addOrder(this, 1, this.#lastKeyHash, firstKeyHash);
    this.#lastKeyHash = lastKeyHash;
  }
}

keepShape(new Tally('object'));
