/** Parses integers as Redis does: 64-bit signed decimal numbers without a plus sign, leading zeros or spaces. */

const INTEGER = /^(?:0|-?[1-9][0-9]{0,18})$/;
const MAX_CHARACTERS = 20;
const MAX_INTEGER_64 = 2n ** 63n - 1n;
const MIN_INTEGER_64 = -(2n ** 63n);

export const fits64 = (value: bigint): boolean => value >= MIN_INTEGER_64 && value <= MAX_INTEGER_64;

export function parseInteger(text: string): bigint | null {
  // The length comes first. Looking at a text that APPEND has made copies all of it, which a transaction could repeat for many seconds.
  if (text.length > MAX_CHARACTERS || !INTEGER.test(text)) return null;
  const value = BigInt(text);
  return fits64(value) ? value : null;
}
