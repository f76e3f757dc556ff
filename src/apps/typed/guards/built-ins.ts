/**
 * Freezes the built-in objects of a machine's thread. `state.accounts[name]` is one of them if the name is "constructor", and what
 * a command wrote there would be in no snapshot.
 */
import { runInNewContext } from 'node:vm';
import { POLYFILLED } from './temporal.ts';

type Key = string | symbol;

/** Libraries keep registries in the first, and Node.js keeps state in the second. */
const OPEN_GLOBALS = ['globalThis', 'console'];
/** What is commonly given to an object by assignment, although it inherits one. */
const OFTEN_OVERRIDDEN: readonly Key[] = ['name', 'message', 'toString', 'toLocaleString', 'toJSON', 'valueOf', 'bind'];

const TypedArray: new () => object = Object.getPrototypeOf(Uint8Array);
const ITERATOR: object = Object.getPrototypeOf(Object.getPrototypeOf([].values()));
/** Libraries make their own kinds of these by assigning methods. */
const EXTENDED: readonly object[] = [Date.prototype, Map.prototype, Set.prototype];

let isDone = false;

export function freezeBuiltIns(): void {
  if (isDone) return;
  isDone = true;
  for (const object of builtIns()) {
    // After any change of it, V8 takes seven times as long for `replace`. No value of a state leads to it.
    if (object === RegExp.prototype) continue;
    freeze(object);
    // V8 keeps a changed prototype as a slow hash table, until an object that inherits from it is made and used.
    if (Object.hasOwn(object, 'constructor')) for (const _ in Object.setPrototypeOf({}, object)) break;
  }
}

/** All that can be reached from the globals of the language, from its syntax, and from a Buffer. */
function builtIns(): Set<object> {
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

/** The properties that stay writable; null if `Object.freeze` will do. */
function openKeysOf(object: object): readonly Key[] | null {
  // After `Object.freeze` of any prototype of arrays or bytes, V8 takes ten times as long to store an item.
  if (object === Object.prototype) return [];
  // Redefining these turns off V8's fast `map`, `slice` and spread.
  if (object === Array.prototype) return ['constructor', Symbol.iterator];
  if (object === TypedArray.prototype || object instanceof TypedArray) return ['constructor'];
  // Generators and subclasses that were compiled for ES5 assign these. As accessors they would cost V8's fast iteration.
  if ([ITERATOR, Function.prototype, ...EXTENDED].includes(object)) return ['constructor', Symbol.iterator];
  if (object === Intl) return [];
  if (object === Error) return ['stackTraceLimit', 'prepareStackTrace'];
  // @js-temporal/polyfill wraps these when it is merely imported.
  if (object === Reflect.get(Intl, 'DurationFormat')?.prototype) return ['format', 'formatToParts'];
  // Classes in the old style assign their own, and Node.js recognizes an error only if this is no getter.
  return object === Error.prototype || object instanceof Error ? ['constructor'] : null;
}

function isOverridden(object: object, key: Key): boolean {
  if (object === Object.prototype || OFTEN_OVERRIDDEN.includes(key)) return true;
  return EXTENDED.includes(object) && typeof key === 'string' && key !== 'constructor';
}

/** An inherited read-only property would also forbid `this.name = 'MyError'`. A setter can tell the two cases apart. */
function allowOverriding(object: object, key: Key): void {
  const inherited: unknown = Reflect.get(object, key);
  Object.defineProperty(object, key, {
    get: Object.freeze(() => inherited),
    set: Object.freeze(function (this: object, value: unknown) {
      Object.defineProperty(this, key, { value, writable: true, enumerable: true, configurable: true });
    }),
  });
}

/** Whether V8 has refused to change a frozen object. Its message does not say why the object is frozen. */
export const isChangeOfFrozen = (error: unknown): error is TypeError =>
  error instanceof TypeError && /not extensible|read only property|Cannot redefine/.test(error.message);
