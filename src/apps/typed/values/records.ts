/**
 * Most of a large state is usually a multitude of small objects, such as `{ owner, balance }`. A node (nodes.ts) for
 * each would take several times the memory of the object, and a query would need a proxy for each. So inside a large
 * container, a small object or array is kept as a *record*: a frozen, ordinary object or array that holds only
 * primitives and other records.
 *
 * A query gets the record itself. A command gets a draft, which *thaws* the record into a node before the first write
 * (draft.ts). The commit turns that node into a new record. A record has no room for its hash and weight, so they are
 * computed whenever they are needed. That is why only small values become records.
 */

import { isIndex, type Primitive } from './kinds.ts';
import { BASE_WEIGHT, Tally, weightOf } from './tally.ts';

export interface ObjectRecord {
  readonly [name: string]: Primitive | FrozenRecord;
}
export type ArrayRecord = readonly (Primitive | FrozenRecord)[];
export type FrozenRecord = ObjectRecord | ArrayRecord;

/** The largest weight (tally.ts) of a record. That is enough for about 15 short fields, or for 60 numbers. */
export const MAX_RECORD_WEIGHT = 512;

/** The original `Object.freeze`. In a machine's thread, guards/drafts.ts later replaces it with a slower version. */
export const { freeze: freezeRecord } = Object;

export const isArrayRecord = (record: FrozenRecord): record is ArrayRecord => Array.isArray(record);

/**
 * Whether a record may have a property of this name. V8 needs much memory for a name like "1000", and an assignment to
 * a name that every object inherits may call a setter.
 */
export const isRecordName = (name: string): boolean => !isIndex(name) && !(name in Object.prototype);

export function tallyOf(record: FrozenRecord): Tally {
  if (isArrayRecord(record)) {
    const tally = new Tally('array');
    for (const item of record) tally.addItem(tallied(item));
    return tally;
  }
  const tally = new Tally('object');
  for (const name of Object.keys(record)) tally.addEntry(name, tallied(record[name]));
  return tally;
}

const tallied = (value: Primitive | FrozenRecord): Primitive | Tally =>
  typeof value === 'object' && value !== null ? tallyOf(value) : value;

/** Returns the same as `tallyOf(value).weight`, without the time for hashing. */
export function weightOfRecord(value: Primitive | FrozenRecord): number {
  if (typeof value !== 'object' || value === null) return weightOf(value);
  let weight = BASE_WEIGHT;
  if (isArrayRecord(value)) for (const item of value) weight += weightOfRecord(item);
  else for (const name of Object.keys(value)) weight += weightOf(name) + weightOfRecord(value[name]);
  return weight;
}
