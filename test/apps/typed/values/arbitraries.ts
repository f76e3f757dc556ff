/** Generators of the values that a typed state can hold, and helpers to compare and copy such values. */
import { fc } from '../../../harness/property.ts';

export const text = fc.oneof(
  fc.constantFrom(
    'a',
    'b',
    'c',
    '0',
    '7',
    '12',
    '007',
    '4294967295',
    '__proto__',
    'constructor',
    '',
    '\ufeffé',
    '\ud800',
  ),
  fc.string({ unit: fc.integer({ min: 0, max: 0xffff }).map((code) => String.fromCharCode(code)), maxLength: 4 }),
  fc.string({ maxLength: 200, size: 'max' }),
);

export const primitive = fc.oneof(
  fc.constantFrom(undefined, null, true, false, -0, 0n, Number.NaN, 2 ** 32 - 1, 2 ** 32),
  fc.nat(12),
  fc.double(),
  fc.bigInt(),
  text,
);

const { value, container } = fc.letrec<{ value: unknown; container: object }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    primitive,
    fc.date(),
    fc.uint8Array({ maxLength: 6 }),
    fc.uint8Array({ maxLength: 2 }).map((bytes) => Buffer.from(bytes)),
    tie('container'),
    tie('container'),
  ),
  container: fc.oneof(
    fc.array(tie('value'), { maxLength: 5 }).map((items) => [...items]),
    fc.array(fc.tuple(text, tie('value')), { maxLength: 11 }).map((entries) => Object.fromEntries(entries)),
    fc
      .array(fc.tuple(text, tie('value')), { maxLength: 4 })
      .map((entries) => Object.setPrototypeOf(Object.fromEntries(entries), null)),
    fc.array(fc.tuple(primitive, tie('value')), { maxLength: 11 }).map((entries) => new Map(entries)),
    fc.array(primitive, { maxLength: 11 }).map((members) => new Set(members)),
  ),
}));

export { container, value };

/** Describes everything observable about a value, using the methods that a user would call. Drafts work too. */
export function describe(one: unknown): string {
  if (typeof one === 'string') return JSON.stringify(one);
  if (typeof one !== 'object' || one === null) return `${typeof one} ${Object.is(one, -0) ? '-0' : one}`;
  if (one instanceof Date) return `Date ${one.getTime()}`;
  if (one instanceof Uint8Array) return `${one.constructor.name} ${one.join()}`;
  if (Array.isArray(one)) return `[${one.map(describe).join()}]`;
  if (one instanceof Map) return `Map ${one.size} ${describe([...one])}`;
  if (one instanceof Set) return `Set ${one.size} ${describe([...one])}`;
  return `${Object.getPrototypeOf(one) === Object.prototype} ${describe(Object.entries(one))}`;
}

/** A deep copy in which no object occurs twice. */
export function treeOf<T>(one: T): T {
  if (typeof one !== 'object' || one === null) return one;
  if (Buffer.isBuffer(one)) return Buffer.from(one) as T;
  if (one instanceof Date || one instanceof Uint8Array || one instanceof Set) return structuredClone(one);
  if (Array.isArray(one)) return one.map(treeOf) as T;
  if (one instanceof Map) return new Map([...one].map(treeOf)) as T;
  return Object.setPrototypeOf(Object.fromEntries(Object.entries(one).map(treeOf)), Object.getPrototypeOf(one));
}
