/** Values of a typed state machine on standard output. */

function plain(value: unknown): unknown {
  if (typeof value === 'bigint' || (typeof value === 'number' && !Number.isFinite(value))) return String(value);
  if (value instanceof Set) return [...value];
  if (value instanceof Map)
    return [...value.keys()].every((key) => typeof key === 'string') ? Object.fromEntries(value) : [...value];
  return value;
}

/** A terminal would obey the control characters that JSON leaves as they are. */
const escaped = (character: string): string => `\\u00${character.charCodeAt(0).toString(16)}`;

/** Writes a value of a typed state machine as JSON, which has fewer kinds of values. */
export function valueToJson(value: unknown, indent = 0): string {
  function replace(this: Record<string, unknown>, key: string, converted: unknown): unknown {
    const original = this[key]; // a Buffer has already made an object of itself
    return original instanceof Uint8Array ? Buffer.from(original).toString('base64') : plain(converted);
  }
  return JSON.stringify(value ?? null, replace, indent).replace(/[\x7f-\x9f]/g, escaped);
}
