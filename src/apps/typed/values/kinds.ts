/** What plain data is. Encoder and store both ask here, so they accept the same values. */

import { types } from 'node:util';
import { UnstorableValue } from './format.ts';

export type Primitive = undefined | null | boolean | number | bigint | string;
export type ContainerKind = 'object' | 'array' | 'map' | 'set';
export type Kind = ContainerKind | 'date' | 'bytes';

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
    `is ${what}, which cannot be stored: use primitives, plain objects, arrays, Map, Set, Date or Uint8Array`,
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

export function kindOf(value: object): Kind {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) return 'object';
  if (prototype === Array.prototype && Array.isArray(value)) return 'array';
  if (prototype === Map.prototype && types.isMap(value)) return 'map';
  if (prototype === Set.prototype && types.isSet(value)) return 'set';
  if (prototype === Date.prototype && types.isDate(value)) return 'date';
  if ((prototype === Uint8Array.prototype || prototype === Buffer.prototype) && types.isUint8Array(value))
    return 'bytes';
  throw notData(`an instance of ${prototype.constructor?.name || 'a class'}`);
}

/** How a path spells the step to `key`. */
export function stepTo(kind: ContainerKind, key: unknown): string {
  if (kind === 'object' && typeof key === 'string' && /^[A-Za-z_$][\w$]*$/.test(key)) return `.${key}`;
  const isObject = (typeof key === 'object' && key !== null) || typeof key === 'function';
  const text = typeof key === 'string' ? JSON.stringify(key) : isObject ? '…' : String(key);
  return kind === 'map' ? `.get(${text})` : kind === 'set' ? `.has(${text})` : `[${text}]`;
}

function dataAt(holder: object, key: string | number): unknown {
  const property = Object.getOwnPropertyDescriptor(holder, key);
  if (property === undefined) throw hole();
  if (!('value' in property)) throw notData('a getter or setter');
  return property.value;
}

export function sizeOf(container: object, kind: ContainerKind): number {
  if (kind === 'object') return Object.keys(container).length;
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
    else for (key of Object.keys(container)) visit(key as string, dataAt(container, key as string));
  } catch (error) {
    throw UnstorableValue.under(stepTo(kind, key), error);
  }
  refuseOtherProperties(container, kind);
}

/** What would be lost in silence: a symbol as key, or a property on an array, Map or Set. */
function refuseOtherProperties(container: object, kind: ContainerKind): void {
  const name = kind === 'object' ? undefined : Object.keys(container)[kind === 'array' ? sizeOf(container, kind) : 0];
  const key =
    name ??
    Object.getOwnPropertySymbols(container).find((one) => Object.prototype.propertyIsEnumerable.call(container, one));
  if (key !== undefined) throw UnstorableValue.under(stepTo('object', key), strayProperty(kind, key));
}

export function strayProperty(kind: ContainerKind, key: string | symbol): UnstorableValue {
  if (typeof key === 'symbol') return notData('a property whose key is a symbol');
  return notData(`a property of ${kind === 'array' ? 'an array' : kind === 'map' ? 'a Map' : 'a Set'}`);
}
