/**
 * Makes ordinary copies of values that may contain drafts, the proxies through which handlers see the state. Such
 * copies are needed for functions that cannot handle a proxy, such as `structuredClone`, and to give a handler an input
 * that shares no objects with the original.
 */
import { copyOf } from './nodes.ts';

type Fields = Record<string | symbol, unknown>;

/**
 * Returns a deep copy of `value`, with ordinary objects in place of drafts. Accepts any value, even one that a typed
 * machine's state may not hold. Cycles are preserved. Functions, and instances of classes that `shallowCopy` does not
 * list, are shared with the original.
 *
 * @param copies For the recursion: maps each object that was already visited to its copy.
 */
export function nativeCopy<Value>(value: Value, copies?: Map<unknown, unknown>): Value {
  if (typeof value !== 'object' || value === null) return value;
  const known = copies?.get(value);
  if (known !== undefined) return known as Value;
  const copy = shallowCopy(value);
  if (copy === value) return value;
  // Most values are flat, so the Map of visited objects is created only when a nested object is found.
  let seen = copies?.set(value, copy);
  const copyChild = (child: unknown): unknown => {
    seen ??= new Map().set(value, copy);
    return nativeCopy(child, seen);
  };
  if (copy instanceof Map)
    for (const [key, item] of value as unknown as typeof copy) copy.set(copyChild(key), copyChild(item));
  else if (copy instanceof Set) for (const member of value as unknown as typeof copy) copy.add(copyChild(member));
  else if (!(copy instanceof Uint8Array))
    for (const key in copy) {
      const child = (copy as Fields)[key];
      if (typeof child === 'object' && child !== null) (copy as Fields)[key] = copyChild(child);
    }
  return copy as Value;
}

/**
 * Returns a shallow copy of `value`. The copy of a Map or Set is empty, for the caller to fill. An instance of a class
 * that is not listed below is returned uncopied.
 */
function shallowCopy(value: object): object {
  switch (Object.getPrototypeOf(value)) {
    case Object.prototype:
      return { ...value };
    case null:
      return Object.assign(Object.create(null), value);
    case Array.prototype:
      return Object.assign(new Array((value as unknown[]).length), value);
    case Map.prototype:
      return Object.assign(new Map(), value);
    case Set.prototype:
      return Object.assign(new Set(), value);
    case Date.prototype:
      return Object.assign(copyOf(value as Date), value);
    case Uint8Array.prototype:
    case Buffer.prototype:
      return copyOf(value as Uint8Array);
    default:
      return value;
  }
}
