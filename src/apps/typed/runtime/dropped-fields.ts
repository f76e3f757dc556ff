/**
 * Refuses an input that has a field which the schema would drop. Most schemas strip unknown fields silently. A caller
 * with newer code could then order `{ user, quantity: 5 }`, and be told of success by a handler that saw only `{ user }`.
 *
 * A field that the schema's output lacks need not be dropped, because a transform may have renamed or consumed it. So
 * the check has three steps:
 * 1. It compares the input with the output. Usually the output has every field, and the check ends here.
 * 2. Otherwise it runs the schema again, on a copy of the input that notes which fields are read. A field is dropped if
 *    the schema has neither read it nor passed it on to the output.
 * 3. A field that was read is dropped too if its value makes no difference to the schema (ignored-fields.ts).
 *
 * A field whose value is `undefined` says nothing, and may be dropped.
 */

import type { Entry } from '../../../node/machine/entry.ts';
import type { Handler } from '../format/definition.ts';
import { decodeValue, nativeCopy } from '../values/index.ts';
import { ignoredFields, type Run } from './ignored-fields.ts';
import { checkInput, invalid, verdictOf } from './outcomes.ts';

const DROPPED =
  'the running schema does not know this field, and would drop it; leave the field out, or deploy a schema that has it';

const MAX_REPORTED = 20;

type Fields = Record<string, unknown>;
type Step = string | number;

/** The path to a part of the input, as a list from the last step to the first. */
interface Path {
  readonly step: Step;
  readonly parent: Path | null;
}

/**
 * Like `validated` in outcomes.ts, but also throws a `Rejection` if the schema drops a field.
 * @param entry - The entry of a command. The schema's further runs leave the entry's random numbers as they were.
 */
export function validatedWhole(handler: Handler, name: string, bytes: Uint8Array, entry?: Entry): unknown {
  const input = decodeValue(bytes);
  const output = checkInput(handler, name, input);
  const copy = nativeCopy(output);
  if (hasAllFields(input, output)) return copy;
  const seed = entry?.seed;
  const rewind = (): void => {
    if (entry !== undefined && seed !== undefined) entry.seed = seed;
  };
  const run: Run = (altered) => {
    rewind();
    return verdictOf(handler.schema!, name, altered);
  };
  const unread = new Set<Path>();
  readAll(checkInput(handler, name, watched(decodeValue(bytes), null, unread)), new Set());
  // If a whole object is dropped, report only that object, and not each of its fields.
  const outermost = [...unread].filter(({ parent }) => !isWithin(parent, unread)).slice(0, MAX_REPORTED);
  const dropped = outermost.length > 0 ? outermost.map(stepsOf) : ignoredFields(run, bytes, output);
  rewind();
  if (dropped.length === 0) return copy;
  throw invalid(
    name,
    dropped.map((steps) => ({ message: DROPPED, path: steps.map(stepOf) })),
  );
}

const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;
/** The members of an input's Set are primitive values, so a Set has no fields either. */
const hasNoFields = (value: object): boolean =>
  value instanceof Uint8Array || value instanceof Date || value instanceof Set;
const isWithin = (path: Path | null, paths: ReadonlySet<Path>): boolean =>
  path !== null && (paths.has(path) || isWithin(path.parent, paths));
const stepOf = (key: unknown): Step => (typeof key === 'number' ? key : String(key));
const stepsOf = (path: Path | null): Step[] => (path === null ? [] : [...stepsOf(path.parent), path.step]);

/** Whether `output` has a field wherever `input` has one, at any depth. */
function hasAllFields(input: unknown, output: unknown): boolean {
  if (!isObject(input) || input === output) return true;
  if (!isObject(output)) return hasNoFields(input);
  if (Array.isArray(input))
    return (
      Array.isArray(output) &&
      output.length >= input.length &&
      input.every((item, at) => hasAllFields(item, output[at]))
    );
  if (input instanceof Map)
    return output instanceof Map && [...input].every(([key, item]) => hasAllFields(item, output.get(key)));
  if (hasNoFields(input)) return true;
  for (const key in input) {
    const field = input[key];
    const kept = output[key];
    if (field === kept || field === undefined) continue;
    // A transform may have put a value of its own under the name of a field that the schema has stripped.
    if (typeof field === typeof kept && !isObject(field)) return false;
    if (!Object.hasOwn(output, key) || !hasAllFields(field, kept)) return false;
  }
  return true;
}

/** Replaces each field of `value` with an accessor, and keeps the field's path in `unread` until the field is read. */
function watched(value: unknown, parent: Path | null, unread: Set<Path>): unknown {
  if (!isObject(value) || hasNoFields(value)) return value;
  if (value instanceof Map) {
    for (const [key, item] of value) watched(item, { step: stepOf(key), parent }, unread);
    return value;
  }
  for (const key of Object.keys(value)) {
    let field = value[key];
    if (field === undefined) continue;
    const path = { step: Array.isArray(value) ? Number(key) : key, parent };
    unread.add(path);
    watched(field, path, unread);
    Object.defineProperty(value, key, {
      get() {
        unread.delete(path);
        return field;
      },
      set(next: unknown) {
        field = next;
      },
    });
  }
  return value;
}

/** Reads every field of `value`, at any depth. That marks the parts of the input that the schema has passed on. */
function readAll(value: unknown, seen: Set<unknown>): void {
  if (!isObject(value) || value instanceof Uint8Array || seen.has(value)) return;
  seen.add(value);
  const items = value instanceof Map || value instanceof Set ? value.values() : Object.values(value);
  for (const item of items) readAll(item, seen);
}
