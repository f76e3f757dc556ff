/**
 * Turns a JSON Schema into a fast-check arbitrary (a generator of random values) for `checkMachine`. The values come
 * from small pools, so that different commands often use the same keys. Unknown keywords are ignored, so a value may
 * not match the schema. That is harmless, because the state machine validates its inputs itself.
 */
import { type Arbitrary, fc } from './fast-check.ts';

/** The keywords of JSON Schema that this file supports. */
export interface JsonSchema {
  readonly $ref?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly examples?: readonly unknown[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly allOf?: readonly JsonSchema[];
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: JsonSchema | boolean;
  readonly propertyNames?: JsonSchema;
  readonly prefixItems?: readonly JsonSchema[];
  readonly items?: JsonSchema | boolean;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly pattern?: string;
  readonly format?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly exclusiveMinimum?: number;
  readonly exclusiveMaximum?: number;
  readonly multipleOf?: number;
}

const POOL_SIZE = 3;
/** From this depth on, values omit all optional parts, so that a recursive schema gives finite values. */
const SHALLOW_DEPTH = 4;
const MAX_DEPTH = 32;

const three = (make: (number: number) => string): string[] => [1, 2, 3].map(make);
const URLS = three((number) => `https://example.com/${number}`);
/** Candidates for strings. The pool for a schema consists of the first POOL_SIZE candidates that match it. */
const TEXTS = [
  ...['a', 'b', 'c', 'A', 'B', 'C'],
  ...['', 'a', 'A', 'a-', 'A-', 'a_'].flatMap((prefix) => three((number) => `${prefix}${number}`)),
  ...three((number) => `${number}A`),
  ...three((number) => `user${number}@example.com`),
  ...three((number) => `00000000-0000-4000-8000-00000000000${number}`),
  ...three((number) => `2030-01-0${number}`),
  ...three((number) => `2030-01-0${number}T00:00:00Z`),
  ...URLS,
  ...['aa', 'bb', 'cc', 'aaa', 'bbb', 'ccc', 'AA', 'BB', 'CC', 'AAA', 'BBB', 'CCC'],
];
/** Candidates for numbers: typical counts, and durations in milliseconds. */
const NUMBERS = [0, 1, 2, 3, -1, 0.5, 100, 1000, 60_000];
/** Candidates for a schema without a type. Dates and bigints get such a schema, as JSON Schema has no type for them. */
const ANYTHING = ['a', 'b', 1, 2, true, null, 1n, 2n, new Date(Date.UTC(2030)), Uint8Array.of(1), { a: 1 }, ['a']];

/** @internal Kept out of the published declarations, because users may not have the types of fast-check. */
export const arbitraryOf = (root: JsonSchema): Arbitrary<unknown> => new Translation(root).value(root, 0);

class Translation {
  readonly #root: JsonSchema;
  /**
   * Caches the arbitrary for each `$ref` and depth. Without the cache, the work for a schema that refers to itself
   * twice would double with each level.
   */
  readonly #referred = new Map<string, Arbitrary<unknown>>();

  constructor(root: JsonSchema) {
    this.#root = root;
  }

  value(given: JsonSchema | boolean | undefined, depth: number): Arbitrary<unknown> {
    if (depth > MAX_DEPTH) return fc.constant(null);
    const schema = typeof given === 'object' ? given : {};
    const each = (parts: readonly JsonSchema[]) => parts.map((part) => this.value(part, depth + 1));
    if (schema.$ref !== undefined) return this.#reference(schema.$ref, depth + 1);
    if ('const' in schema) return fc.constant(schema.const);
    const listed = schema.enum ?? schema.examples;
    if (listed?.length) return fc.constantFrom(...listed);
    const choices = schema.anyOf ?? schema.oneOf;
    if (choices?.length) return fc.oneof(...each(choices));
    if (schema.allOf?.length && schema.type === undefined) return fc.tuple(...each(schema.allOf)).map(merged);
    return fc.oneof(...[schema.type].flat().map((type) => this.#ofType(type, schema, depth)));
  }

  #ofType(type: string | undefined, schema: JsonSchema, depth: number): Arbitrary<unknown> {
    switch (type) {
      case 'null':
        return fc.constant(null);
      case 'boolean':
        return fc.boolean();
      case 'integer':
        return fc.constantFrom(...numbersFor({ multipleOf: 1, ...schema }));
      case 'number':
        return fc.constantFrom(...numbersFor(schema));
      case 'string':
        return fc.constantFrom(...textsFor(schema));
      case 'array':
        return this.#array(schema, depth + 1);
      case 'object':
        return this.#object(schema, depth + 1);
      default:
        return fc.constantFrom(...ANYTHING);
    }
  }

  #array(
    { prefixItems = [], items, minItems = 0, maxItems = Infinity }: JsonSchema,
    depth: number,
  ): Arbitrary<unknown> {
    if (prefixItems.length > 0) {
      const length = Math.max(minItems, prefixItems.length);
      return fc.tuple(...Array.from({ length }, (_, position) => this.value(prefixItems[position] ?? items, depth)));
    }
    const maxLength = Math.min(maxItems, minItems + (depth < SHALLOW_DEPTH ? POOL_SIZE : 0));
    return fc.array(this.value(items, depth), { minLength: Math.min(minItems, maxLength), maxLength });
  }

  #object(schema: JsonSchema, depth: number): Arbitrary<unknown> {
    const { properties, required = [], additionalProperties: others, propertyNames } = schema;
    const isShallow = depth < SHALLOW_DEPTH;
    if (properties === undefined && required.length === 0 && others !== false && isShallow) {
      const keys = this.value({ type: 'string', ...propertyNames }, depth).map(String);
      return fc.dictionary(keys, this.value(others, depth), { maxKeys: 1, noNullPrototype: true });
    }
    const keys = new Set([...required, ...(isShallow ? Object.keys(properties ?? {}) : [])]);
    const fields = Object.fromEntries([...keys].map((key) => [key, this.value(properties?.[key] ?? others, depth)]));
    return fc.record(fields, { requiredKeys: [...required], noNullPrototype: true });
  }

  #reference(reference: string, depth: number): Arbitrary<unknown> {
    const key = `${depth} ${reference}`;
    if (!this.#referred.has(key)) this.#referred.set(key, this.value(this.#resolve(reference), depth));
    return this.#referred.get(key)!;
  }

  #resolve(reference: string): JsonSchema | undefined {
    const keys = reference.split('/').slice(1);
    return keys.reduce<JsonSchema | undefined>((at, key) => at && Reflect.get(at, key), this.#root);
  }
}

const merged = (values: unknown[]): unknown =>
  typeof values[0] === 'object' ? Object.assign({}, ...values) : values[0];

function numbersFor(schema: JsonSchema): number[] {
  const { exclusiveMinimum = -Infinity, exclusiveMaximum = Infinity, multipleOf } = schema;
  const { minimum = exclusiveMinimum, maximum = exclusiveMaximum } = schema;
  const step = multipleOf ?? 1;
  const lowest = Math.ceil(minimum / step) * step;
  // Also try values near the bounds, but skip huge values. Schema libraries bound every integer by the range of safe
  // integers, so a huge bound says nothing about the application.
  const nearBounds = [lowest, lowest + step, maximum, (minimum + maximum) / 2].filter(
    (value) => Math.abs(value) < 2 ** 51,
  );
  const fits = (value: number): boolean =>
    value >= minimum &&
    value <= maximum &&
    value > exclusiveMinimum &&
    value < exclusiveMaximum &&
    (multipleOf === undefined || Number.isInteger(value / multipleOf));
  const pool = [...new Set([...NUMBERS, ...nearBounds])].filter(fits);
  return pool.length > 0 ? pool : [0];
}

function textsFor({ minLength = 0, maxLength = Infinity, pattern, format }: JsonSchema): string[] {
  const matches = matcher(pattern);
  const pool = (format === 'uri' ? URLS : TEXTS)
    .map((text) => text.padEnd(minLength, text.at(-1)))
    .filter((text) => text.length <= maxLength && matches(text));
  return pool.length > 0 ? pool.slice(0, POOL_SIZE) : [''];
}

function matcher(pattern = ''): (text: string) => boolean {
  try {
    const expression = new RegExp(pattern, pattern.includes('\\p{') ? 'u' : '');
    return (text) => expression.test(text);
  } catch {
    return () => true;
  }
}
