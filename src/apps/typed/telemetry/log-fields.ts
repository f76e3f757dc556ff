/**
 * Copies the fields of a `context.log` call into plain data that any logger can write.
 *
 * Only one worker makes this copy (recorder.ts). If the copy had any effect on the command, that worker would compute
 * another state than the others. `JSON.stringify` and `util.inspect` are therefore unusable: they run getters, `toJSON`
 * and the traps of proxies, and such code may change the state or draw random numbers. This file runs none of the
 * user's code while the command runs. A command sees its state through proxies, and even a read through such a proxy
 * leaves bookkeeping in the store (../values). So this file reads the store's nodes behind those proxies directly.
 */
import { types } from 'node:util';
import type { Store } from '../values/index.ts';
import { Container, Leaf } from '../values/nodes.ts';

/** The fields of one line have about this many characters at most. The rest is replaced by `CUT`. */
const MAX_CHARACTERS = 8192;
/** What a value counts towards `MAX_CHARACTERS`, in addition to its text. */
const VALUE_CHARACTERS = 8;
const MAX_TEXT_CHARACTERS = 2048;
const MAX_ENTRIES = 100;
const MAX_DEPTH = 8;
const MAX_SHOWN_BYTES = 64;
const MAX_BIGINT = 10n ** 100n;
const CUT = '…';

type Fields = Record<string, unknown>;
type Pair = readonly [key: unknown, value: unknown];

export const shortened = (text: string, maxCharacters = MAX_TEXT_CHARACTERS): string =>
  text.length > maxCharacters ? text.slice(0, maxCharacters) + CUT : text;

/**
 * Returns the name, message and stack of an error. Reading them may run the user's getters, so call this only after
 * the log entry has been applied.
 */
export function describeError(error: Error): { name: string; message: string; stack: string } {
  const read = (key: keyof Error): string => {
    try {
      return String(error[key]);
    } catch {
      return '[unreadable]';
    }
  };
  const message = read('message');
  const short = shortened(message);
  // A stack begins with the message, and a long message must not displace the frames.
  const stack = short === message ? read('stack') : read('stack').replace(message, () => short);
  return { name: shortened(read('name')), message: short, stack: shortened(stack, 2 * MAX_TEXT_CHARACTERS) };
}

/** Copies the values of one line, within one budget. */
export class FieldCopier {
  /** The approximate size of what was copied so far. */
  characters = 0;
  readonly #store: Store;
  readonly #ancestors: object[] = [];
  readonly #errors: (readonly [copy: Fields, error: Error])[] = [];

  constructor(store: Store) {
    this.#store = store;
  }

  /** Returns the fields of a line. As in pino, an error becomes the field `err`. */
  fieldsOf(given: unknown): Fields {
    if (given === undefined || given === null) return {};
    const copy = this.copy(given);
    if (types.isNativeError(given)) return { err: copy };
    return typeof copy === 'object' && !Array.isArray(copy) ? (copy as Fields) : { value: copy };
  }

  /** Completes the copies of errors. Call this after the log entry has been applied (see `describeError`). */
  finish(): void {
    for (const [copy, error] of this.#errors) Object.assign(copy, describeError(error));
  }

  copy(value: unknown): unknown {
    this.characters += VALUE_CHARACTERS;
    switch (typeof value) {
      case 'string':
        return this.#text(value);
      case 'bigint':
        return value < MAX_BIGINT && value > -MAX_BIGINT ? this.#text(String(value)) : '[bigint]';
      case 'function':
      case 'symbol':
        return `[${typeof value}]`;
      case 'object':
        return value === null ? null : this.#object(value);
      default:
        return value;
    }
  }

  #text(text: string): string {
    const short = shortened(text);
    this.characters += short.length;
    return short;
  }

  #object(given: object): unknown {
    const value = types.isProxy(given) ? this.#store.contentBehind(given) : given;
    if (value === undefined) return '[proxy]';
    if (types.isDate(value)) return Number.isNaN(Date.prototype.getTime.call(value)) ? null : isoOf(value);
    if (types.isUint8Array(value)) return this.#text(hexOf(value));
    if (types.isArrayBufferView(value)) return '[typed array]';
    // `instanceof` would run the traps of a proxy in the prototype chain.
    const prototype = Object.getPrototypeOf(value);
    if (prototype === Leaf.prototype) return this.#object((value as Leaf).lent ?? (value as Leaf).value);
    if (this.#ancestors.includes(value)) return '[circular]';
    if (this.#ancestors.length === MAX_DEPTH) return CUT;
    this.#ancestors.push(value);
    const copy = isNode(prototype) ? this.#node(value as Container) : this.#native(value);
    this.#ancestors.pop();
    return copy;
  }

  #node(node: Container): unknown {
    const pairs = pairsOfNode(node);
    if (node.kind === 'array') return this.#list(valuesOf(pairs));
    return node.kind === 'set' ? this.#list(keysOf(pairs)) : this.#record(pairs);
  }

  #native(value: object): unknown {
    if (Array.isArray(value)) return this.#list(itemsOf(value));
    if (types.isSet(value)) return this.#list(Set.prototype.values.call(value));
    if (types.isMap(value)) return this.#record(Map.prototype.entries.call(value));
    const keys = Object.keys(value);
    if (!types.isNativeError(value)) return this.#record(pairsOf(value, keys));
    const withCause = Object.hasOwn(value, 'cause') ? [...keys, 'cause'] : keys;
    const copy = this.#record(pairsOf(value, withCause));
    this.#errors.push([copy, value]);
    this.characters += MAX_TEXT_CHARACTERS; // an estimate for what `finish` adds
    return copy;
  }

  #isFull(entries: number): boolean {
    return entries === MAX_ENTRIES || this.characters >= MAX_CHARACTERS;
  }

  #list(items: Iterable<unknown>): unknown[] {
    const copy: unknown[] = [];
    for (const item of items) {
      if (this.#isFull(copy.length)) return [...copy, CUT];
      copy.push(this.copy(item));
    }
    return copy;
  }

  #record(pairs: Iterable<Pair>): Fields {
    const copy: [string, unknown][] = [];
    for (const [key, value] of pairs) {
      if (this.#isFull(copy.length)) return Object.fromEntries([...copy, [CUT, CUT]]);
      copy.push([Object(key) === key ? `[object ${copy.length}]` : String(this.copy(key)), this.copy(value)]);
    }
    return Object.fromEntries(copy);
  }
}

const isNode = (prototype: object | null): boolean =>
  prototype !== null && !types.isProxy(prototype) && Object.getPrototypeOf(prototype) === Container.prototype;

const isoOf = (date: Date): string => Date.prototype.toISOString.call(date);

const TYPED_ARRAY: object = Object.getPrototypeOf(Uint8Array.prototype);

function hexOf(bytes: Uint8Array): string {
  const length: number = Reflect.get(TYPED_ARRAY, 'length', bytes);
  let text = '';
  for (let at = 0; at < Math.min(length, MAX_SHOWN_BYTES); at++) text += bytes[at]!.toString(16).padStart(2, '0');
  return length > MAX_SHOWN_BYTES ? `${text}${CUT} (${length} bytes)` : text;
}

/** Reads an own property without running its getter. */
function dataAt(holder: object, key: string | number): unknown {
  const property = Object.getOwnPropertyDescriptor(holder, key);
  return property === undefined || 'value' in property ? property?.value : '[getter]';
}

function* itemsOf(array: readonly unknown[]): Generator<unknown> {
  for (let at = 0; at < array.length; at++) yield dataAt(array, at);
}

function* pairsOf(holder: object, keys: readonly string[]): Generator<Pair> {
  for (const key of keys) yield [key, dataAt(holder, key)];
}

/** Follows the slots. `positions` would first sort all keys like "7", of which there may be millions. */
function* pairsOfNode(node: Container): Generator<Pair> {
  for (let position = 0; position < node.slots.length; position++)
    if (node.isUsed(position)) yield [node.keyAt(position), node.valueAt(position)];
}

function* valuesOf(pairs: Iterable<Pair>): Generator<unknown> {
  for (const [, value] of pairs) yield value;
}

function* keysOf(pairs: Iterable<Pair>): Generator<unknown> {
  for (const [key] of pairs) yield key;
}
