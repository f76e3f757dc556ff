/**
 * Defines plain data: the values that a typed state machine may have in its state, inputs and results. The encoder and
 * the value store both classify and walk values with these functions, so they accept exactly the same values.
 */

import { isDeepStrictEqual, types } from 'node:util';
import { TAG, UnstorableValue } from './format.ts';

export type Primitive = undefined | null | boolean | number | bigint | string;
/** A dictionary is an object without a prototype. */
export type ContainerKind = 'object' | 'dictionary' | 'array' | 'map' | 'set';
export type Kind = ContainerKind | 'date' | 'bytes';

/**
 * The original versions of three functions of `node:util`. In a machine's thread, guards/drafts.ts later patches
 * `node:util` to treat drafts (proxies for parts of the state) as plain data.
 */
const { isMap, isSet, isEqual } = { ...types, isEqual: isDeepStrictEqual };

/** The kind of container for each tag that begins a container. */
export const CONTAINER_KINDS: Readonly<Record<number, ContainerKind | undefined>> = {
  [TAG.array]: 'array',
  [TAG.object]: 'object',
  [TAG.dictionary]: 'dictionary',
  [TAG.map]: 'map',
  [TAG.set]: 'set',
};

export const hasProperties = (kind: Kind): boolean => kind === 'object' || kind === 'dictionary';

/** The deepest nesting of containers. */
export const MAX_DEPTH = 128;
/** The most entries in one container. A copy of the state has native Maps, which V8 limits to 2 ** 24 keys. */
export const MAX_ENTRIES = 8_000_000;

export const tooDeep = () =>
  new UnstorableValue(`contains itself, or is nested more than ${MAX_DEPTH} deep: refer to it by an id instead`);
export const tooMany = () => new UnstorableValue(`has more than ${MAX_ENTRIES} entries: split it`);
export const hole = () => new UnstorableValue('is a hole in an array: fill it, or remove it with splice()');
export const notData = (what: string) =>
  new UnstorableValue(
    `is ${what}, which cannot be stored: use primitives, plain objects, arrays, Map, Set, Date, Uint8Array or Buffer`,
  );

/** Whether `value` is a primitive. Throws for a function or a symbol, which are not plain data. */
export function isPrimitive(value: unknown): value is Primitive {
  if (typeof value === 'object') return value === null;
  if (typeof value === 'function' || typeof value === 'symbol') throw notData(`a ${typeof value}`);
  return true;
}

/** Validates a key of a Map or a member of a Set, and turns -0 into 0 as those classes do. */
export function checkedKey(key: unknown): Primitive {
  if (isPrimitive(key)) return key === 0 ? 0 : key;
  throw new UnstorableValue(
    'is an object as key of a Map or member of a Set, whose identity cannot be stored: use a string or number',
  );
}

/** Whether `key` is an array index, like "7". An object lists such keys first, in ascending order. */
export function isIndex(key: string): boolean {
  const first = key.charCodeAt(0);
  return first >= 48 && first <= 57 && String(Number(key) >>> 0) === key && key !== '4294967295';
}

/**
 * Whether the place of an entry depends on when it was added. That is false for an object's keys like "7". The order of
 * such keys is therefore not hashed.
 */
export const isOrdered = (kind: ContainerKind, key: Primitive): boolean =>
  !hasProperties(kind) || !isIndex(key as string);

/**
 * Classifies an object. Throws for an instance of an unsupported class, or a Date or byte array with an extra property.
 */
export function kindOf(value: object): Kind {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return 'object';
  if (prototype === Array.prototype && Array.isArray(value)) return 'array';
  if (prototype === null) return 'dictionary';
  if (prototype === Map.prototype && isMap(value)) return 'map';
  if (prototype === Set.prototype && isSet(value)) return 'set';
  if (isDateUnderFakeTimers(prototype) && types.isDate(value)) return 'date';
  if (prototype === Date.prototype && types.isDate(value)) {
    refuseOtherProperties(value, 'date');
    return 'date';
  }
  if ((prototype === Uint8Array.prototype || prototype === Buffer.prototype) && types.isUint8Array(value)) {
    // Look for extra properties by comparing with a bare view of the same bytes. Listing the keys would be too slow,
    // because it makes a string for each byte.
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

/**
 * The fake timers of Vitest and Jest replace the global `Date` with a subclass, whose instances have an extra property.
 * A test must still be able to pass dates of both classes to a client. In a machine, `Date` is always the real class.
 */
function isDateUnderFakeTimers(prototype: object): boolean {
  const real = Object.getPrototypeOf(Date.prototype);
  return real !== Object.prototype && (prototype === Date.prototype || prototype === real);
}

/** Returns one step of a path for error messages, such as `.name`, `[3]` or `.get("A1")`. */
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
  return (holder as Record<string, unknown>)[key]; // Not `property.value`: on a proxy, the two may differ.
}

export function sizeOf(container: object, kind: ContainerKind): number {
  if (hasProperties(kind)) return Object.keys(container).length;
  return kind === 'array' ? (container as unknown[]).length : (container as Set<unknown>).size;
}

export type Visitor = (key: Primitive, value: unknown) => void;

/**
 * Calls `visit` for each entry of an ordinary object, array, Map or Set, in order. For a Set, `visit` gets the member
 * as the key, and undefined as the value. If an `UnstorableValue` is thrown, adds the entry's key to the error's path.
 */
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

/**
 * Throws if `value` has a property that would be silently lost when `value` is stored. That is a property whose key is
 * a symbol, or an extra property on an array, Map, Set, Date or byte array.
 */
function refuseOtherProperties(value: object, kind: Kind): void {
  const key = otherKeyOf(value, kind);
  if (key !== undefined) throw UnstorableValue.under(stepTo('object', key), strayProperty(kind, key));
}

function otherKeyOf(value: object, kind: Kind): string | symbol | undefined {
  if (hasProperties(kind)) return Object.getOwnPropertySymbols(value)[0];
  const keys = Reflect.ownKeys(value);
  // `ownKeys` lists the indexes first, and then an array's `length`. Any key after those is an extra property.
  if (kind === 'array') return keys[(value as unknown[]).length + 1];
  if (kind === 'bytes') return keys[(value as Uint8Array).length];
  return keys.find((key) => !isLock(key, Object.getOwnPropertyDescriptor(value, key)!));
}

const MUTATORS: readonly unknown[] = ['set', 'add', 'delete', 'clear', 'getOrInsert', 'getOrInsertComputed'];

/**
 * Whether a property was added by a library such as Immer to freeze a Map or Set. Such a property is a non-enumerable
 * function that overrides a mutating method. It is ignored, because the store does not record that a value is frozen.
 */
export const isLock = (key: string | symbol, { value, enumerable }: PropertyDescriptor): boolean =>
  MUTATORS.includes(key) && typeof value === 'function' && !enumerable;

const NAMES: Partial<Record<Kind, string>> = { array: 'an array', map: 'a Map', set: 'a Set', date: 'a Date' };

export function strayProperty(kind: Kind, key: string | symbol): UnstorableValue {
  return notData(typeof key === 'symbol' ? 'a property whose key is a symbol' : `a property of ${NAMES[kind] ?? kind}`);
}
