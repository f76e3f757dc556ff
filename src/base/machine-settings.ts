/**
 * The settings of a state machine, such as a price or a limit, as the text that is stored with its code.
 *
 * A state machine must give the same results on every worker and in every replay, so it cannot read values from its
 * environment. Its settings are therefore stored with its code, and are included in the hash that identifies the code.
 *
 * Equal settings must always have the same hash, or else every restart would look like a deploy of new code. So this
 * file gives settings a canonical form: JSON without white space, with the keys of each object sorted. Values that JSON
 * would change or lose are refused.
 */
import { ScriptoriumError } from './errors.ts';

/**
 * The settings of a state machine: an object of strings, finite numbers, booleans, `null`, arrays and nested objects.
 * A field that is `undefined` counts as absent. The settings must be at most 16 KiB as JSON. They are stored with the
 * log, so they must not contain secrets.
 */
export type MachineSettings = Readonly<Record<string, unknown>>;

/** The limit is small because every status of a worker includes the settings, and workers poll each other's status. */
export const MAX_SETTINGS_BYTES = 16 * 1024;
const MAX_DEPTH = 32;
const NONE = '{}';

/**
 * Returns the canonical JSON of the settings, or undefined if they are absent or empty. Throws BAD_OPTION for a value
 * that is not allowed. The message gives the path to that value, beginning with `name`.
 */
export function encodeSettings(settings: unknown, name = 'settings'): string | undefined {
  if (settings === undefined) return undefined;
  if (!isPlainObject(settings)) refuse(`${name} must be a plain object, such as { priceCents: 500 }`);
  let charactersLeft = MAX_SETTINGS_BYTES;
  const tooLarge = (): never =>
    refuse(`${name} must be at most ${MAX_SETTINGS_BYTES} bytes as JSON; keep larger tables in the state`);
  const write = (value: unknown, path: string, depth: number): string => {
    // Every value takes at least one character. Counting values stops the walk early if the object is far too large.
    if (--charactersLeft < 0) tooLarge();
    if (isScalar(value)) return JSON.stringify(value);
    if (depth === MAX_DEPTH) refuse(`${path} is nested more than ${MAX_DEPTH} levels deep, or contains itself`);
    if (Array.isArray(value)) return `[${Array.from(value, (item, at) => write(item, `${path}[${at}]`, depth + 1))}]`;
    if (!isPlainObject(value))
      refuse(`${path} is ${describe(value)}; use strings, finite numbers, booleans, null, arrays and plain objects`);
    const fields = Object.keys(value)
      .filter((key) => value[key] !== undefined)
      .sort()
      .map((key) => `${JSON.stringify(key)}:${write(value[key], `${path}.${key}`, depth + 1)}`);
    return `{${fields}}`;
  };
  const text = write(settings, name, 0);
  if (Buffer.byteLength(text) > MAX_SETTINGS_BYTES) tooLarge();
  return text === NONE ? undefined : text;
}

/** Parses the output of `encodeSettings`. Returns a new, deeply frozen object. */
export const decodeSettings = (text: string | undefined): MachineSettings =>
  JSON.parse(text ?? NONE, (_key, value) => Object.freeze(value));

/**
 * Returns the argument for the factory function that creates a state machine. Without settings it is undefined rather
 * than `{}`, so that the factory's default parameter applies. Do not change this: the code in existing logs was called
 * with undefined, and must replay with the same results.
 */
export const factoryArgumentOf = (text: string | undefined): MachineSettings | undefined =>
  text === undefined ? undefined : decodeSettings(text);

/** Returns true if `text` is in the canonical form. Use it to validate settings from a peer, a client or a disk. */
export function isEncodedSettings(text: unknown): text is string {
  try {
    return typeof text === 'string' && text.length <= MAX_SETTINGS_BYTES && encodeSettings(JSON.parse(text)) === text;
  } catch {
    return false;
  }
}

const isScalar = (value: unknown): boolean =>
  value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value);

/**
 * Returns true for an object literal or an object without a prototype. It does not compare with `Object.prototype`,
 * because a test runner may run code in a separate realm (a `vm` context) with a different `Object.prototype`.
 */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function describe(value: unknown): string {
  if (value === undefined || typeof value === 'number') return String(value);
  return typeof value === 'object' ? `an instance of ${value?.constructor?.name ?? 'a class'}` : `a ${typeof value}`;
}

function refuse(message: string): never {
  throw new ScriptoriumError('BAD_OPTION', message);
}
