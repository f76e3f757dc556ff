import { copyOf } from './nodes.ts';

type Fields = Record<string | symbol, unknown>;

/**
 * A deep copy of the plain data in `value`, with native objects in place of drafts. Unlike the encoder it refuses nothing:
 * cycles are kept, and so are functions and instances of classes, which are not copied.
 */
export function nativeCopy<Value>(value: Value, copies?: Map<unknown, unknown>): Value {
  if (typeof value !== 'object' || value === null) return value;
  const known = copies?.get(value);
  if (known !== undefined) return known as Value;
  const copy = shallowCopy(value);
  if (copy === value) return value;
  // Flat objects are the rule, and need no Map.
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

/** That of a Map or Set is empty. */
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
