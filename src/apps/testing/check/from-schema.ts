/**
 * Draws a value that probably matches a JSON Schema. Values come from small pools, so that commands meet at the same keys.
 * The machine's own validation has the last word, so what is not understood here is ignored.
 */
import type { Chance } from './chance.ts';

/** The keywords that are understood. */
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
/** From this depth on, whatever may be left out is left out, so that recursive schemas end. */
const SHALLOW_DEPTH = 4;
const MAX_DEPTH = 32;

const three = (make: (number: number) => string): string[] => [1, 2, 3].map(make);
const URLS = three((number) => `https://example.com/${number}`);
/** The first ones that fit a pattern are its pool. */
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
/** Counts, and spans of time. */
const NUMBERS = [0, 1, 2, 3, -1, 0.5, 100, 1000, 60_000];
/** For what JSON Schema cannot say. */
const ANYTHING = ['a', 'b', 1, 2, true, null, 1n, 2n, new Date(Date.UTC(2030)), Uint8Array.of(1), { a: 1 }, ['a']];

export const drawFrom = (root: JsonSchema, chance: Chance): unknown => new Drawing(root, chance).value(root, 0);

class Drawing {
  readonly #root: JsonSchema;
  readonly #chance: Chance;

  constructor(root: JsonSchema, chance: Chance) {
    this.#root = root;
    this.#chance = chance;
  }

  value(given: JsonSchema | boolean | undefined, depth: number): unknown {
    const { pick } = this.#chance;
    if (depth > MAX_DEPTH) return null;
    const schema = typeof given === 'object' ? given : {};
    if (schema.$ref !== undefined) return this.value(this.#resolve(schema.$ref), depth + 1);
    if ('const' in schema) return schema.const;
    const listed = schema.enum ?? schema.examples;
    if (listed?.length) return pick(listed);
    const choices = schema.anyOf ?? schema.oneOf;
    if (choices?.length) return this.value(pick(choices), depth + 1);
    if (schema.allOf?.length && schema.type === undefined) return this.#merged(schema.allOf, depth + 1);
    return this.#ofType(schema, depth);
  }

  #ofType(schema: JsonSchema, depth: number): unknown {
    const { pick } = this.#chance;
    switch (pick([schema.type].flat())) {
      case 'null':
        return null;
      case 'boolean':
        return pick([false, true]);
      case 'integer':
        return pick(numbersFor({ multipleOf: 1, ...schema }));
      case 'number':
        return pick(numbersFor(schema));
      case 'string':
        return pick(textsFor(schema));
      case 'array':
        return this.#array(schema, depth + 1);
      case 'object':
        return this.#object(schema, depth + 1);
      default:
        return pick(ANYTHING);
    }
  }

  #array({ prefixItems = [], items, minItems = 0, maxItems = Infinity }: JsonSchema, depth: number): unknown[] {
    const extra = depth < SHALLOW_DEPTH && prefixItems.length === 0 ? this.#chance.integer(0, POOL_SIZE) : 0;
    const length = Math.min(maxItems, Math.max(minItems, prefixItems.length) + extra);
    return Array.from({ length }, (_, position) => this.value(prefixItems[position] ?? items, depth));
  }

  #object(schema: JsonSchema, depth: number): object {
    const { properties = {}, required = [], additionalProperties: others, propertyNames } = schema;
    const wants = (): boolean => depth < SHALLOW_DEPTH && this.#chance.random() < 0.5;
    const keys = new Set([...required, ...Object.keys(properties).filter(wants)]);
    if (schema.properties === undefined && others !== false && wants())
      keys.add(String(this.value({ type: 'string', ...propertyNames }, depth)));
    return Object.fromEntries([...keys].map((key) => [key, this.value(properties[key] ?? others, depth)]));
  }

  #merged(parts: readonly JsonSchema[], depth: number): unknown {
    const values = parts.map((part) => this.value(part, depth));
    return typeof values[0] === 'object' ? Object.assign({}, ...values) : values[0];
  }

  #resolve(reference: string): JsonSchema | undefined {
    const keys = reference.split('/').slice(1);
    return keys.reduce<JsonSchema | undefined>((at, key) => at && Reflect.get(at, key), this.#root);
  }
}

function numbersFor(schema: JsonSchema): number[] {
  const { exclusiveMinimum = -Infinity, exclusiveMaximum = Infinity, multipleOf } = schema;
  const { minimum = exclusiveMinimum, maximum = exclusiveMaximum } = schema;
  const step = multipleOf ?? 1;
  const lowest = Math.ceil(minimum / step) * step;
  // Libraries give the range of safe integers as the bounds of any integer.
  const nearBounds = [lowest, lowest + step, maximum, (minimum + maximum) / 2].filter((one) => Math.abs(one) < 2 ** 51);
  const fits = (one: number): boolean =>
    one >= minimum &&
    one <= maximum &&
    one > exclusiveMinimum &&
    one < exclusiveMaximum &&
    (multipleOf === undefined || Number.isInteger(one / multipleOf));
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
