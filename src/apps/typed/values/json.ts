/**
 * Converts an event that a command emits into JSON, and refuses events that JSON would silently damage.
 * `JSON.stringify` alone would write a Map or an iterator as `{}`, and NaN as `null`.
 */
import { stepTo } from './kinds.ts';

const PLAIN: readonly unknown[] = [Object.prototype, Array.prototype, null];

/**
 * Returns `event` as JSON, and respects `toJSON` methods. If JSON would lose a part of the event, throws an error that
 * gives the path of that part.
 */
export function jsonOf(event: unknown): string {
  const holders = new Map<unknown, readonly [holder: object, key: string]>();
  const pathTo = (holder: object, key: string): string => {
    const above = holders.get(holder);
    if (above === undefined) return 'event';
    return pathTo(...above) + stepTo('object', Array.isArray(holder) ? Number(key) : key);
  };
  const json: string | undefined = JSON.stringify(event, function (key, value) {
    const kind = lostKindOf(this, key, value);
    if (kind !== null)
      throw new TypeError(`emit: JSON cannot hold ${kind} (at ${pathTo(this, key)}); convert it, or emit bytes`);
    if (typeof value === 'object') holders.set(value, [this, key]);
    return value;
  });
  if (json === undefined) throw new TypeError('emit: the event is undefined');
  return json;
}

/**
 * Returns a description such as "a function" if JSON would lose the property `key` of `holder`, and null otherwise.
 * `value` is the property's value, or the result of its `toJSON` method if it has one.
 */
function lostKindOf(holder: Record<string, unknown>, key: string, value: unknown): string | null {
  if (typeof value === 'string' || typeof value === 'boolean') return null;
  if (typeof value === 'number') return Number.isFinite(value) ? null : String(value);
  if (value === undefined) return Array.isArray(holder) ? 'undefined in an array' : null;
  if (typeof value !== 'object') return `a ${typeof value}`;
  // An object is lost if its `toJSON` method returns null. This happens to an invalid Date.
  if (value === null) return holder[key] === null ? null : `an invalid ${typeOf(holder[key] as object)}`;
  if (Buffer.isBuffer(holder[key])) return 'a value of type Buffer';
  return PLAIN.includes(Object.getPrototypeOf(value)) ? null : `a value of type ${typeOf(value)}`;
}

const typeOf = (value: object): string => Reflect.get(value, Symbol.toStringTag) ?? value.constructor?.name;
