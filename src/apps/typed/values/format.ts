/** The constants and errors of the value format, which docs/internals/value-format.md describes. */

/** The first byte of an encoded value, and of a state that is written as one value (stream-format.ts). */
export const FORMAT_VERSION = 1;
/** The first byte of a snapshot in pages (page-format.ts). */
export const PAGED_FORMAT_VERSION = 2;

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
  dictionary: 16,
  buffer: 17,
  /** Only in a snapshot in pages. */
  reference: 18,
} as const;

/** The largest size of one encoded value. A snapshot has no such limit. */
export const MAX_VALUE_BYTES = 16 * 1024 * 1024;
/**
 * The most containers, Dates and byte arrays in one encoded value. The limit on bytes is not enough, because two
 * encoded bytes can decode to an object that takes 200 bytes of memory.
 */
export const MAX_VALUE_OBJECTS = 500_000;

/** True for the numbers that are encoded with `TAG.count`: the integers from 0 to 2 ** 32 - 1, except -0. */
export const isCount = (value: number) => Object.is(value >>> 0, value);

const LONE_SURROGATE = /\p{Surrogate}/u;
export const hasLoneSurrogate = (text: string) => LONE_SURROGATE.test(text);

/** Thrown for a value that is not plain data or exceeds a limit. The message begins with the path of the value. */
export class UnstorableValue extends TypeError {
  /**
   * How many of these errors this thread has created. `checkMachine` compares the count before and after a command, to
   * learn whether the command failed with this error. The command's outcome has only the message, not the class.
   */
  static count = 0;
  override readonly name = 'UnstorableValue';
  readonly #reason: string;
  #path = '';

  constructor(reason: string) {
    super(reason);
    this.#reason = reason;
    UnstorableValue.count++;
  }

  /**
   * Prepends `step`, such as a property name, to the path of an `UnstorableValue`, and returns the error. Other errors
   * are returned unchanged. The path is built only while an error propagates, so valid values pay nothing for it.
   */
  static under(step: string, error: unknown): unknown {
    if (!(error instanceof UnstorableValue)) return error;
    error.#path = step + error.#path;
    const path = error.#path.length > 200 ? `${error.#path.slice(0, 120)}…${error.#path.slice(-60)}` : error.#path;
    error.message = `${path} ${error.#reason}`;
    return error;
  }
}

/** Thrown for bytes that neither `encodeValue` nor a `Store` of this version could have written. */
export class MalformedValue extends Error {
  override readonly name = 'MalformedValue';
}
