/**
 * Finds the fields of an input that a schema reads, but does not know. This is the last step of dropped-fields.ts.
 *
 * A schema can read a field and still drop it. A union reads the field for one member, and then takes another member
 * that lacks the field. A step such as `z.preprocess` copies the whole input before the field is stripped. So the schema
 * is run on altered inputs. A field is ignored if the schema accepts it with a value of no type, without a value, and
 * with another value, and gives the same output each time. A schema that declares the field refuses the first of these.
 */

import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { decodeValue, encodeValue } from '../values/index.ts';
import type { verdictOf } from './outcomes.ts';

/** Runs the schema. Each run must get the same random numbers. */
export type Run = (input: unknown) => ReturnType<typeof verdictOf>;
/** The names, list positions and Map keys that lead to a field. */
type Steps = readonly unknown[];
type Fields = Record<string, unknown>;

/** These limits bound the work for one call. Fields beyond them count as known. */
const MAX_SUSPECTS = 64;
const MAX_BYTES_FOR_SUSPECTS = 256 * 1024;
const MIN_SUSPECTS = 2;

const NO_TYPE = Symbol('a value of no type');
const REMOVED = Symbol('no value');
const ALTERATIONS: readonly ((value: unknown) => unknown)[] = [() => NO_TYPE, () => REMOVED, anotherThan];

/** Returns the paths of the ignored fields. `bytes` is the encoded input, for which the schema has given `output`. */
export function ignoredFields(run: Run, bytes: Uint8Array, output: unknown): Steps[] {
  const missing = new Map<string, Steps>();
  findMissing(decodeValue(bytes), output, [], '', missing);
  if (missing.size === 0) return [];
  const runWith = (fields: readonly Steps[], alter: (value: unknown) => unknown) =>
    attempt(() => run(altered(decodeValue(bytes), fields, alter)));
  // A schema that only renames its fields has an issue with each of them, so one run clears them all.
  const issues = runWith([...missing.values()], () => NO_TYPE)?.issues ?? [];
  const refused = new Set(issues.map(({ path = [] }) => labelOf(Array.from(path, keyOfStep))));
  const suspects = [...missing.values()].filter((steps) => !refused.has(labelOf(steps)));
  if (suspects.length === 0) return [];
  const outputWith = (fields: readonly Steps[], alter: (value: unknown) => unknown) => {
    const verdict = runWith(fields, alter);
    return verdict === null || verdict.issues !== undefined ? null : attempt(() => encodeValue(verdict.value));
  };
  const expected = outputWith([], anotherThan);
  const isExpected = (found: Uint8Array | null) => found !== null && Buffer.compare(found, expected!) === 0;
  if (expected === null) return [];
  return suspects
    .slice(0, Math.max(MIN_SUSPECTS, Math.floor(MAX_BYTES_FOR_SUSPECTS / bytes.length)))
    .filter((steps) => ALTERATIONS.every((alter) => isExpected(outputWith([steps], alter))));
}

const keyOfStep = (step: unknown): unknown => (typeof step === 'object' && step !== null ? (step as Fields).key : step);
const labelOf = (steps: Steps): string => JSON.stringify(steps.map(String));

/**
 * Adds the innermost fields of `input` that `output` lacks. Of the same field in all items of a list or Map, only the
 * first is added: `shape` is the path without positions. Returns whether `input` has any field, at any depth.
 */
function findMissing(input: unknown, output: unknown, steps: Steps, shape: string, found: Map<string, Steps>): boolean {
  if (typeof input !== 'object' || input === null) return false;
  if (input instanceof Uint8Array || input instanceof Date || input instanceof Set) return false;
  let hasFields = false;
  if (Array.isArray(input) || input instanceof Map) {
    // A transform that filters a list drops whole items on purpose.
    if (Array.isArray(input) && Array.isArray(output) && input.length !== output.length) return true;
    for (const [key, item] of input.entries())
      if (typeof item === 'object' && findMissing(item, partOf(output, key), [...steps, key], `${shape}*`, found))
        hasFields = true;
    return hasFields;
  }
  for (const [key, field] of Object.entries(input)) {
    if (field === undefined) continue;
    hasFields = true;
    const kept = partOf(output, key);
    if (field === kept) continue;
    const path = [...steps, key];
    const label = shape + JSON.stringify(key);
    const isInnermost = !findMissing(field, kept, path, label, found);
    if (isInnermost && kept === REMOVED && !found.has(label) && found.size < MAX_SUSPECTS) found.set(label, path);
  }
  return hasFields;
}

function partOf(holder: unknown, key: unknown): unknown {
  if (holder instanceof Map) return holder.has(key) ? holder.get(key) : REMOVED;
  const hasPart = typeof holder === 'object' && holder !== null && Object.hasOwn(holder, key as string);
  return hasPart ? (holder as Fields)[key as string] : REMOVED;
}

function altered(input: unknown, fields: readonly Steps[], alter: (value: unknown) => unknown): unknown {
  for (const steps of fields) {
    const holder = steps.slice(0, -1).reduce(partOf, input) as Fields;
    const key = steps.at(-1) as string;
    const value = alter(holder[key]);
    if (value === REMOVED) Reflect.deleteProperty(holder, key);
    else Object.defineProperty(holder, key, { value });
  }
  return input;
}

/** A schema with a fallback accepts any value. Only another valid value shows that it knows the field. */
function anotherThan(value: unknown): unknown {
  if (typeof value === 'number') return value + 1;
  return typeof value === 'string' ? `${value}1` : !value;
}

/** Returns null if `work` throws, as a transform may for an input that it does not expect. */
function attempt<Result>(work: () => Result): Result | null {
  try {
    return work();
  } catch (error) {
    rethrowFailedAllocation(error);
    return null;
  }
}
