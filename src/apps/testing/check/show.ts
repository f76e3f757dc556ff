/** Formats inputs and results for the error messages of `checkMachine`. */
import { isUtf8 } from 'node:buffer';
import { inspect, types } from 'node:util';

const MAX_CHARACTERS = 300;

/** Formats a value on one line, shortened if necessary. Bytes that are printable UTF-8 are shown as a string. */
export function show(value: unknown): string {
  const text = types.isUint8Array(value) && isUtf8(value) ? Buffer.from(value).toString() : null;
  const shown = inspect(text === null || /\p{C}/u.test(text) ? value : text, {
    depth: 6,
    compact: true,
    breakLength: Number.POSITIVE_INFINITY,
  });
  return shown.length > MAX_CHARACTERS ? `${shown.slice(0, MAX_CHARACTERS)}…` : shown;
}
