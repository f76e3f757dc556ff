/** The bookkeeping of the table of idempotency keys. table.ts explains the model, and changes it with blocks.ts. */

import { Place } from '../../../base/heap.ts';
import type { Member, Partition } from '../../../node/machine/freezing/partitions.ts';
import type { Lifetime } from './options.ts';

/** What a key counts towards `maxBytes` besides its record. It stands for the key's part of the index. */
export const INDEX_BYTES_PER_KEY = 13;
/** What a lane counts towards `maxBytes` besides its keys and its scope's name: its objects, and its unfilled pages. */
const LANE_BYTES = 1024;

/** A number of keys, and what they count towards `maxBytes`. */
export class Use {
  keys = 0;
  bytes = 0;

  add(keys: number, bytes: number): void {
    this.keys += keys;
    this.bytes += bytes;
  }
}

export class Scope {
  /** The empty name is the scope of all calls that name none. */
  readonly name: string;
  readonly lanes: Lane[] = [];
  readonly guaranteed = new Use();
  readonly lingering = new Use();
  /** The lane that has the scope's oldest lingering key; null if no key lingers. */
  oldest: Lane | null = null;
  /** The share of the table that the lingering keys take. The scope with the highest weight loses a key first. */
  weight = 0;
  readonly inEvictions: Place<Scope> = new Place(this);

  constructor(name: string) {
    this.name = name;
  }
}

/** One of the two parts of a lane's queue: either its lingering keys or its guaranteed keys. */
export class Section extends Use {
  /** The address of the first record. */
  start: number;
  /** The time of the first record. It has no meaning while there is no record. */
  firstMillis = 0;

  constructor(start: number) {
    super();
    this.start = start;
  }
}

/** Consecutive records of one lane. A snapshot copies and stores a lane block by block (blocks.ts). */
export class Block implements Member {
  readonly lane: Lane;
  readonly endsPartition: boolean;
  /** The address of the first record. */
  start: number;
  bytes = 0;
  next: Block | null = null;
  partition: Partition | null = null;
  slot = 0;
  freezes = 0;

  constructor(lane: Lane, endsPartition: boolean) {
    this.lane = lane;
    this.endsPartition = endsPartition;
    this.start = lane.end;
  }
}

/** The keys of one scope that have the same lifetime: one queue, with the lingering keys before the guaranteed keys. */
export class Lane implements Lifetime {
  readonly scope: Scope;
  readonly windowMillis: number;
  readonly keepMillis: number;
  /** A lane that was opened earlier has a lower number. The numbers break ties, alike on every copy. */
  readonly number: number;
  /** The overhead of the lane itself, which counts towards `maxBytes` in addition to its keys. */
  readonly ownBytes: number;
  readonly lingering: Section;
  readonly guaranteed: Section;
  /** The address after the last record. */
  end: number;
  /** The time of the last record. */
  lastMillis = 0;
  /** The blocks with the oldest and the newest record; null while the lane has no record. */
  firstBlock: Block | null = null;
  lastBlock: Block | null = null;
  readonly inWindowEnds: Place<Lane> = new Place(this);
  readonly inExpiries: Place<Lane> = new Place(this);

  constructor(scope: Scope, { windowMillis, keepMillis }: Lifetime, number: number, address: number) {
    this.scope = scope;
    this.windowMillis = windowMillis;
    this.keepMillis = keepMillis;
    this.number = number;
    this.ownBytes = LANE_BYTES + 2 * scope.name.length;
    this.lingering = new Section(address);
    this.guaranteed = new Section(address);
    this.end = address;
  }

  /** The last millisecond in which the oldest guaranteed key is within its window. */
  get windowEndMillis(): number {
    return this.guaranteed.firstMillis + this.windowMillis;
  }

  /** The last millisecond in which the oldest lingering key may stay. */
  get expiryMillis(): number {
    return this.lingering.firstMillis + this.keepMillis;
  }
}

const isEarlier = (one: Lane, oneMillis: number, other: Lane, otherMillis: number): boolean =>
  oneMillis === otherMillis ? one.number < other.number : oneMillis < otherMillis;

export const endsWindowFirst = (one: Lane, other: Lane): boolean =>
  isEarlier(one, one.windowEndMillis, other, other.windowEndMillis);

export const expiresFirst = (one: Lane, other: Lane): boolean =>
  isEarlier(one, one.expiryMillis, other, other.expiryMillis);

export const lingersLonger = (one: Lane, other: Lane): boolean =>
  isEarlier(one, one.lingering.firstMillis, other, other.lingering.firstMillis);

export const isEvictedFirst = (one: Scope, other: Scope): boolean =>
  one.weight === other.weight ? lingersLonger(one.oldest as Lane, other.oldest as Lane) : one.weight > other.weight;
