/** Writes the JSON of common events straight into bytes, which spares a replacer, a string and two calls into Node.js. */
import { pooled } from './text.ts';

const MAX_DEPTH = 8;
const scratch = new Uint8Array(1024);
let length = 0;
let isBusy = false;

/**
 * The bytes of `JSON.stringify(value)`, or undefined unless the value is small, and made of plain objects, arrays, null, booleans,
 * finite numbers and ASCII that needs no escapes. JSON loses nothing of such a value.
 */
export function simpleJsonOf(value: unknown): Uint8Array | undefined {
  if (isBusy) return undefined; // a getter has emitted an event of its own
  isBusy = true;
  length = 0;
  try {
    if (!writeValue(value, 0)) return undefined;
  } finally {
    isBusy = false;
  }
  const count = length;
  const bytes = pooled(count);
  for (let at = 0; at < count; at++) bytes[at] = scratch[at]!;
  return bytes;
}

function writeValue(value: unknown, depth: number): boolean {
  if (typeof value === 'string') return writeString(value);
  if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return writeText(`${value}`);
  if (typeof value !== 'object' || depth === MAX_DEPTH || 'toJSON' in value) return false;
  if (Array.isArray(value)) return writeMark('[') && writeItems(value, depth + 1) && writeMark(']');
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  return writeMark('{') && writeProperties(value as Record<string, unknown>, depth + 1) && writeMark('}');
}

function writeItems(items: readonly unknown[], depth: number): boolean {
  for (let at = 0; at < items.length; at++)
    if (!((at === 0 || writeMark(',')) && writeValue(items[at], depth))) return false;
  return true;
}

function writeProperties(object: Record<string, unknown>, depth: number): boolean {
  const start = length;
  for (const key in object) {
    const value = object[key];
    if (value === undefined) continue;
    if (length > start && !writeMark(',')) return false;
    if (!(writeString(key) && writeMark(':') && writeValue(value, depth))) return false;
  }
  return true;
}

const writeString = (text: string): boolean => writeMark('"') && writeText(text) && writeMark('"');

function writeMark(mark: string): boolean {
  if (length === scratch.length) return false;
  scratch[length++] = mark.charCodeAt(0);
  return true;
}

function writeText(text: string): boolean {
  const start = length;
  if (start + text.length > scratch.length) return false;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code < 0x20 || code > 0x7e || code === 0x22 || code === 0x5c) return false;
    scratch[start + at] = code;
  }
  length += text.length;
  return true;
}
