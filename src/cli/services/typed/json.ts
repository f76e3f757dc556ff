/** Formats the values of a typed state machine as JSON for standard output. */

/**
 * Converts a value that JSON cannot represent. A Map becomes an object if all its keys are strings, else a list of
 * pairs.
 */
function plain(value: unknown): unknown {
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))) return String(value);
  if (value instanceof Set) return [...value];
  if (value instanceof Map)
    return [...value.keys()].every((key) => typeof key === 'string') ? Object.fromEntries(value) : [...value];
  return value;
}

/**
 * Escapes a character from U+007F to U+009F. `JSON.stringify` does not escape these control codes, and a terminal might
 * act on them.
 */
const escaped = (character: string): string => `\\u00${character.charCodeAt(0).toString(16)}`;

/**
 * Formats a value of a typed state machine as JSON. Bytes become base64, big integers and non-finite numbers become
 * strings, and sets become arrays. The result is meant for display, and cannot be converted back.
 */
export function valueToJson(value: unknown, indent = 0): string {
  function replace(this: Record<string, unknown>, key: string, converted: unknown): unknown {
    const original = this[key]; // for a Buffer, `converted` is already the result of `toJSON`
    return original instanceof Uint8Array ? Buffer.from(original).toString('base64') : plain(converted);
  }
  return JSON.stringify(value ?? null, replace, indent).replace(/[\x7f-\x9f]/g, escaped);
}
