/**
 * A fast path for converting a typed machine's small, simple events into JSON. The general path in json.ts needs a
 * replacer function, an intermediate string and two calls into Node.js; this file writes the bytes directly. For events
 * that are not simple, the caller falls back to json.ts.
 */
import { pooledCopy } from './text.ts';

const MAX_DEPTH = 8;
const MAX_BYTES = 1024;
/**
 * Each `write…` function takes an offset in `scratch`, and returns the offset after what it wrote. To give up, it
 * returns NOT_SIMPLE instead. That offset lies beyond the end of `scratch`, so every later write gives up too.
 */
const NOT_SIMPLE = MAX_BYTES + 1;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const scratch = new Uint8Array(MAX_BYTES);
let isBusy = false;

/**
 * Returns the bytes of `JSON.stringify(value)` if the value is simple, and undefined otherwise. A simple value is
 * small, and made of plain objects, arrays, null, booleans, finite numbers and ASCII strings that need no escapes.
 */
export function simpleJsonOf(value: unknown): Uint8Array | undefined {
  if (isBusy) return undefined; // A getter in the value is emitting another event, and `scratch` is in use.
  isBusy = true;
  try {
    const length = writeValue(value, 0, 0);
    return length === NOT_SIMPLE ? undefined : pooledCopy(scratch, length);
  } finally {
    isBusy = false;
  }
}

function writeValue(value: unknown, start: number, depth: number): number {
  if (typeof value === 'string') return writeString(value, start);
  if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return writeText(`${value}`, start);
  if (typeof value !== 'object' || depth === MAX_DEPTH || 'toJSON' in value) return NOT_SIMPLE;
  if (Array.isArray(value)) return writeMark(']', writeItems(value, writeMark('[', start), depth + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return NOT_SIMPLE;
  return writeMark('}', writeProperties(value as Record<string, unknown>, writeMark('{', start), depth + 1));
}

function writeItems(items: readonly unknown[], start: number, depth: number): number {
  let at = start;
  for (let index = 0; index < items.length && at !== NOT_SIMPLE; index++)
    at = writeValue(items[index], index === 0 ? at : writeMark(',', at), depth);
  return at;
}

function writeProperties(object: Record<string, unknown>, start: number, depth: number): number {
  let at = start;
  for (const key in object) {
    if (at === NOT_SIMPLE) break;
    const value = object[key];
    if (value === undefined) continue;
    if (at > start) at = writeMark(',', at);
    at = writeValue(value, writeMark(':', writeString(key, at)), depth);
  }
  return at;
}

const writeString = (text: string, start: number): number => writeMark('"', writeText(text, writeMark('"', start)));

function writeMark(mark: string, at: number): number {
  if (at >= MAX_BYTES) return NOT_SIMPLE;
  scratch[at] = mark.charCodeAt(0);
  return at + 1;
}

function writeText(text: string, start: number): number {
  if (start + text.length > MAX_BYTES) return NOT_SIMPLE;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code < 0x20 || code > 0x7e || code === QUOTE || code === BACKSLASH) return NOT_SIMPLE;
    scratch[start + at] = code;
  }
  return start + text.length;
}
