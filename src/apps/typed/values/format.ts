/** The constants of the value format, which docs/internals/value-format.md describes. */

export const FORMAT_VERSION = 1;

export const TAG = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  count: 4,
  float: 5,
  utf8: 6,
  utf16: 7,
  bigint: 8,
  negativeBigint: 9,
  date: 10,
  bytes: 11,
  array: 12,
  object: 13,
  map: 14,
  set: 15,
} as const;

/** The size of one encoded value. A snapshot has no such limit. */
export const MAX_VALUE_BYTES = 16 * 1024 * 1024;
/** Containers, Dates and byte arrays in one encoded value. Two bytes can stand for 200 of memory, so size is no bound. */
export const MAX_VALUE_OBJECTS = 500_000;

/** True for the numbers that are written as a count: 0 to 2 ** 32 - 1, but not -0. */
export const isCount = (value: number) => Object.is(value >>> 0, value);

const LONE_SURROGATE = /\p{Surrogate}/u;
export const hasLoneSurrogate = (text: string) => LONE_SURROGATE.test(text);
