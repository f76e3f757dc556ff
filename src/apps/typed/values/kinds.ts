/** What plain data is. Encoder and store both ask here, so they accept the same values. */

import { isDeepStrictEqual, types } from 'node:util';
import { UnstorableValue } from './format.ts';

export type Primitive = undefined | null | boolean | number | bigint | string;
/** A dictionary is an object without a prototype. */
export type ContainerKind = 'object' | 'dictionary' | 'array' | 'map' | 'set';
export type Kind = ContainerKind | 'date' | 'bytes';

/** Taken before a machine runs, within which these functions of Node.js also accept drafts. */
const { isMap, isSet, isEqual } = { ...types, isEqual: isDeepStrictEqual };

export const hasProperties = (kind: Kind): boolean => kind === 'object' || kind === 'dictionary';

/** How many containers may lie within each other. */
export const MAX_DEPTH = 128;
/** Entries of one container. A table's index holds up to twice as many keys, and V8 ends a Map at 2 ** 24. */
export const MAX_ENTRIES = 8_000_000;

export const tooDeep = () =>
  new UnstorableValue(`contains itself, or is nested more than ${MAX_DEPTH} deep: refer to it by an id instead`);
export const tooMany = () => new UnstorableValue(`has more than ${MAX_ENTRIES} entries: split it`);
export const hole = () => new UnstorableValue('is a hole in an array: fill it, or remove it with splice()');
export const notData = (what: string) =>
  new UnstorableValue(
    `is ${what}, which cannot be stored: use primitives, plain objects, arrays, Map, Set, Date, Uint8Array or Buffer`,
  );

/** False for an object. Throws for a function or symbol. */
export function isPrimitive(value: unknown): value is Primitive {
  if (typeof value === 'object') return value === null;
  if (typeof value === 'function' || typeof value === 'symbol') throw notData(`a ${typeof value}`);
  return true;
}

/** Returns a key of a Map or a member of a Set as those keep it. */
export function checkedKey(key: unknown): Primitive {
  if (isPrimitive(key)) return key === 0 ? 0 : key;
  throw new UnstorableValue(
    'is an object as key of a Map or member of a Set, whose identity cannot be stored: use a string or number',
  );
}

/** True for the keys that an object lists first and in ascending order, whenever they were added. */
export function isIndex(key: string): boolean {
  const first = key.charCodeAt(0);
  return first >= 48 && first <= 57 && String(Number(key) >>> 0) === key && key !== '4294967295';
}

/** Throws for an instance of another class, and for a Date or bytes with a property. */
export function kindOf(value: object): Kind {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return 'object';
  if (prototype === Array.prototype && Array.isArray(value)) return 'array';
  if (prototype === null) return 'dictionary';
  if (prototype === Map.prototype && isMap(value)) return 'map';
  if (prototype === Set.prototype && isSet(value)) return 'set';
  if (prototype === Date.prototype && types.isDate(value)) {
    refuseOtherProperties(value, 'date');
    return 'date';
  }
  if ((prototype === Uint8Array.prototype || prototype === Buffer.prototype) && types.isUint8Array(value)) {
    // Listing the keys would make a string for each byte. Node's comparison looks at the other keys alone.
    const { buffer, byteOffset, length } = value;
    const bare = Buffer.isBuffer(value) ? Buffer.from(buffer, byteOffset, length) : value.subarray();
    if (!isEqual(value, bare)) refuseOtherProperties(value, 'bytes');
    return 'bytes';
  }
  const name = prototype.constructor?.name || 'a class';
  throw notData(
    name === 'Object' ? 'an object with a prototype of its own, or from another realm' : `an instance of ${name}`,
  );
}

/** How a path spells the step to `key`. */
export function stepTo(kind: ContainerKind, key: unknown): string {
  if (hasProperties(kind) && typeof key === 'string' && /^[A-Za-z_$][\w$]*$/.test(key)) return `.${key}`;
  const isObject = (typeof key === 'object' && key !== null) || typeof key === 'function';
  const text = typeof key === 'string' ? JSON.stringify(key) : isObject ? '…' : String(key);
  return kind === 'map' ? `.get(${text})` : kind === 'set' ? `.has(${text})` : `[${text}]`;
}

function dataAt(holder: object, key: string | number): unknown {
  const property = Object.getOwnPropertyDescriptor(holder, key);
  if (property === undefined) throw hole();
  if (!('value' in property)) throw notData('a getter or setter');
  if (!property.enumerable) throw notData('a property that is not enumerable');
  return (holder as Record<string, unknown>)[key]; // a proxy may give another value than it describes
}

export function sizeOf(container: object, kind: ContainerKind): number {
  if (hasProperties(kind)) return Object.keys(container).length;
  return kind === 'array' ? (container as unknown[]).length : (container as Set<unknown>).size;
}

export type Visitor = (key: Primitive, value: unknown) => void;

/** Visits the entries of a native container in order; a Set's have no value. Extends the path of what is thrown. */
export function visitEntries(container: object, kind: ContainerKind, visit: Visitor): void {
  let key: unknown;
  try {
    if (kind === 'array') {
      const { length } = container as unknown[];
      for (let index = 0; index < length; index++) {
        key = index;
        visit(index, dataAt(container, index));
      }
    } else if (kind === 'map') {
      for (const entry of container as Map<unknown, unknown>) {
        key = entry[0];
        visit(checkedKey(key), entry[1]);
      }
    } else if (kind === 'set') for (key of container as Set<unknown>) visit(checkedKey(key), undefined);
    else for (key of Object.getOwnPropertyNames(container)) visit(key as string, dataAt(container, key as string));
  } catch (error) {
    throw UnstorableValue.under(stepTo(kind, key), error);
  }
  refuseOtherProperties(container, kind);
}

/** What would be lost in silence: a symbol as key, or a property on anything but an object. */
function refuseOtherProperties(value: object, kind: Kind): void {
  const key = otherKeyOf(value, kind);
  if (key !== undefined) throw UnstorableValue.under(stepTo('object', key), strayProperty(kind, key));
}

function otherKeyOf(value: object, kind: Kind): string | symbol | undefined {
  if (hasProperties(kind)) return Object.getOwnPropertySymbols(value)[0];
  const keys = Reflect.ownKeys(value);
  // The indexes come first, and then an array's `length`.
  if (kind === 'array') return keys[(value as unknown[]).length + 1];
  if (kind === 'bytes') return keys[(value as Uint8Array).length];
  return keys.find((key) => !isLock(key, Object.getOwnPropertyDescriptor(value, key)!));
}

const MUTATORS: readonly unknown[] = ['set', 'add', 'delete', 'clear', 'getOrInsert', 'getOrInsertComputed'];

/** Immer and its like freeze a Map or Set by covering the methods that change it. Being frozen is no part of a value. */
export const isLock = (key: string | symbol, { value, enumerable }: PropertyDescriptor): boolean =>
  MUTATORS.includes(key) && typeof value === 'function' && !enumerable;

const NAMES: Partial<Record<Kind, string>> = { array: 'an array', map: 'a Map', set: 'a Set', date: 'a Date' };

export function strayProperty(kind: Kind, key: string | symbol): UnstorableValue {
  return notData(typeof key === 'symbol' ? 'a property whose key is a symbol' : `a property of ${NAMES[kind] ?? kind}`);
}
