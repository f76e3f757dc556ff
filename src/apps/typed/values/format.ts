/** The constants and errors of the value format, which docs/internals/value-format.md describes. */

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
  dictionary: 16,
  buffer: 17,
} as const;

/** The size of one encoded value. A snapshot has no such limit. */
export const MAX_VALUE_BYTES = 16 * 1024 * 1024;
/** Containers, Dates and byte arrays in one encoded value. Two bytes can stand for 200 of memory, so size is no bound. */
export const MAX_VALUE_OBJECTS = 500_000;

/** True for the numbers that are written as a count: 0 to 2 ** 32 - 1, but not -0. */
export const isCount = (value: number) => Object.is(value >>> 0, value);

const LONE_SURROGATE = /\p{Surrogate}/u;
export const hasLoneSurrogate = (text: string) => LONE_SURROGATE.test(text);

export class UnstorableValue extends TypeError {
  /** How many this thread has made. An outcome has only the message, and `checkMachine` must tell them from other errors. */
  static count = 0;
  override readonly name = 'UnstorableValue';
  readonly #reason: string;
  #path = '';

  constructor(reason: string) {
    super(reason);
    this.#reason = reason;
    UnstorableValue.count++;
  }

  /** Puts `step` before the path. Paths are built while the error travels up, so a walk that succeeds pays nothing. */
  static under(step: string, error: unknown): unknown {
    if (!(error instanceof UnstorableValue)) return error;
    error.#path = step + error.#path;
    const path = error.#path.length > 200 ? `${error.#path.slice(0, 120)}…${error.#path.slice(-60)}` : error.#path;
    error.message = `${path} ${error.#reason}`;
    return error;
  }
}

/** Bytes that no `encodeValue` or `Store.snapshot` of this version has made. */
export class MalformedValue extends Error {
  override readonly name = 'MalformedValue';
}
