/** Checks the byte arrays that callers pass in, before any of their bytes are copied into a shared batch. */
import { types } from 'node:util';

const NO_BYTES = new Uint8Array(0);

/**
 * True if `value` is a Uint8Array that can be copied. An array cannot be copied if its buffer was detached (transferred
 * to another thread), or was resized so that the array lies outside it. Such an array reports a length of 0, so only
 * empty arrays need a closer look.
 */
export const isBytes = (value: unknown): value is Uint8Array =>
  types.isUint8Array(value) && (value.length > 0 || hasMemory(value));

function hasMemory(empty: Uint8Array): boolean {
  try {
    NO_BYTES.set(empty);
    return true;
  } catch {
    return false;
  }
}
