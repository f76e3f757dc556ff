/**
 * Freezes the built-in objects (`Object`, `Array.prototype` and so on) in the thread of a typed state machine.
 *
 * A command can reach a built-in object by accident: `state.accounts[name]` is the function `Object` if the name is
 * "constructor". Snapshots would not contain data written to that object, so the workers would diverge. With frozen
 * built-ins, the write throws.
 *
 * A plain `Object.freeze` on everything would slow V8 down and break common libraries, so there are two exceptions:
 * - Some properties stay writable (`openKeysOf`).
 * - A read-only property of a prototype also forbids assigning that property on any object that inherits it, as in
 *   `this.name = 'MyError'`. Properties that code overrides in this way become accessors (`allowOverriding`).
 */
import { runInNewContext } from 'node:vm';
import { POLYFILLED } from './temporal.ts';

type Key = string | symbol;

/** Globals that are not frozen. Libraries keep registries on `globalThis`, and Node.js keeps state in `console`. */
const OPEN_GLOBALS = ['globalThis', 'console'];
/**
 * Inherited properties that code commonly overrides on its own objects by assignment, as in `this.name = 'MyError'`.
 */
const OFTEN_OVERRIDDEN: readonly Key[] = ['name', 'message', 'toString', 'toLocaleString', 'toJSON', 'valueOf', 'bind'];

const TypedArray: new () => object = Object.getPrototypeOf(Uint8Array);
const ITERATOR: object = Object.getPrototypeOf(Object.getPrototypeOf([].values()));
/** Libraries derive their own types from these prototypes, and override the inherited methods by assignment. */
const EXTENDED: readonly object[] = [Date.prototype, Map.prototype, Set.prototype];

let isDone = false;

/** Whether a machine's code can assign the property `key` of the built-in `object`, in spite of `freezeBuiltIns`. */
export const staysWritable = (object: object, key: Key): boolean =>
  object === RegExp.prototype || key === POLYFILLED.get(object) || openKeysOf(object)?.includes(key) === true;

export function freezeBuiltIns(): void {
  if (isDone) return;
  isDone = true;
  restoreProto();
  for (const object of builtIns()) {
    // Leave `RegExp.prototype` alone: any change to it makes `replace` seven times slower, and a command cannot reach
    // it through a value in the state.
    if (object === RegExp.prototype) continue;
    freeze(object);
    // V8 turns a prototype that was changed into a slow hash table. To make V8 optimize the prototype again, create an
    // object that inherits from it, and enumerate that object.
    if (Object.hasOwn(object, 'constructor')) for (const _ in Object.setPrototypeOf({}, object)) break;
  }
}

/**
 * Undoes the flag --disable-proto in this thread. A command that touches `__proto__` would otherwise compute one result
 * on a worker with the flag, and another on a worker without it. The flag is meant to prevent changes to
 * `Object.prototype`, which freezing prevents here.
 */
function restoreProto(): void {
  const isObject = (value: unknown): value is object => Object(value) === value;
  try {
    if (Reflect.get({}, '__proto__') === Object.prototype) return;
  } catch {
    // The flag has the value `throw`.
  }
  Object.defineProperty(Object.prototype, '__proto__', {
    get(this: unknown) {
      return Object.getPrototypeOf(this);
    },
    set(this: unknown, prototype: unknown) {
      if (isObject(this) && (prototype === null || isObject(prototype))) Object.setPrototypeOf(this, prototype);
    },
    configurable: true,
  });
}

/**
 * Returns every object that can be reached from the standard JavaScript globals, from `Buffer`, or from a built-in
 * iterator, a generator function or an async function.
 */
export function builtIns(): Set<object> {
  const names: string[] = runInNewContext('Object.getOwnPropertyNames(globalThis)');
  const globals = names.filter((name) => !OPEN_GLOBALS.includes(name)).map((name) => Reflect.get(globalThis, name));
  const iterators = [[], '', new Map(), new Set(), ''.matchAll(/./g)].map((one) => one[Symbol.iterator]());
  const functions = [function* () {}, async () => {}, async function* () {}];
  const found = new Set<object>();
  const add = (value: unknown): unknown => Object(value) === value && found.add(value as object);
  [...globals, ...iterators, ...functions, Buffer].forEach(add);
  for (const object of found) {
    add(Object.getPrototypeOf(object));
    for (const key of Reflect.ownKeys(object))
      Object.values(Object.getOwnPropertyDescriptor(object, key)!).forEach(add);
  }
  return found;
}

function freeze(object: object): void {
  // `POLYFILLED` names the properties that a polyfill of `Temporal` overwrites. Leave those as they are.
  const fixed = Reflect.ownKeys(object).filter((key) => key !== POLYFILLED.get(object));
  const keys = fixed.filter((key) => Object.getOwnPropertyDescriptor(object, key)?.writable);
  for (const key of keys) if (isOverridden(object, key)) allowOverriding(object, key);
  const open = openKeysOf(object);
  if (open === null) {
    Object.freeze(object);
    return;
  }
  for (const key of keys)
    if (!open.includes(key) && !isOverridden(object, key)) Object.defineProperty(object, key, { writable: false });
  if (POLYFILLED.has(object)) {
    for (const key of fixed) Object.defineProperty(object, key, { configurable: false });
    Object.preventExtensions(object);
  } else Object.seal(object);
}

/**
 * Returns the properties of `object` that must stay writable, or null if a plain `Object.freeze` will do. An empty list
 * means that no property stays writable, but that `Object.freeze` must still be avoided. Given a list, `freeze` seals
 * the object and makes the unlisted properties read-only one by one.
 */
function openKeysOf(object: object): readonly Key[] | null {
  // In V8, storing an item in an array or a typed array becomes ten times slower if `Object.freeze` was called on
  // anything in its prototype chain. That chain includes `Object.prototype`. Arrays are affected in Node.js 20 and 26,
  // and typed arrays in Node.js 20.
  if (object === Object.prototype) return [];
  // Redefining `constructor` or `Symbol.iterator` would turn off V8's fast `map`, `slice` and spread.
  if (object === Array.prototype) return ['constructor', Symbol.iterator];
  if (object === TypedArray.prototype || object instanceof TypedArray) return ['constructor'];
  // Generators and subclasses that were compiled to ES5 override `constructor` and `Symbol.iterator` by assignment.
  // `allowOverriding` cannot be used, because its accessors would turn off V8's fast iteration.
  if ([ITERATOR, Function.prototype, ...EXTENDED].includes(object)) return ['constructor', Symbol.iterator];
  // `Object.freeze` would keep a polyfill from overwriting `Intl.DateTimeFormat` (see `POLYFILLED`).
  if (object === Intl) return [];
  if (object === Error) return ['stackTraceLimit', 'prepareStackTrace'];
  // @js-temporal/polyfill replaces these two methods as soon as it is imported.
  if (object === Reflect.get(Intl, 'DurationFormat')?.prototype) return ['format', 'formatToParts'];
  // ES5-style error classes assign `constructor`. `allowOverriding` cannot be used, because Node.js does not recognize
  // an error whose `constructor` is an accessor.
  return object === Error.prototype || object instanceof Error ? ['constructor'] : null;
}

function isOverridden(object: object, key: Key): boolean {
  if (object === Object.prototype || OFTEN_OVERRIDDEN.includes(key)) return true;
  return EXTENDED.includes(object) && typeof key === 'string' && key !== 'constructor';
}

/**
 * Makes a property read-only on `object`, but still assignable on objects that inherit it, as in
 * `this.name = 'MyError'`. The property becomes an accessor whose setter defines an own property on the target of the
 * assignment. If the target is the frozen built-in itself, the setter throws.
 */
function allowOverriding(object: object, key: Key): void {
  const inherited: unknown = Reflect.get(object, key);
  Object.defineProperty(object, key, {
    get: Object.freeze(() => inherited),
    set: Object.freeze(function (this: object, value: unknown) {
      Object.defineProperty(this, key, { value, writable: true, enumerable: true, configurable: true });
    }),
  });
}

/**
 * Whether `error` is V8's refusal to change a frozen object. Callers add a hint, because V8's message gives no reason.
 */
export const isChangeOfFrozen = (error: unknown): error is TypeError =>
  error instanceof TypeError &&
  /not extensible|read only property|Cannot redefine|Cannot delete property/.test(error.message);
