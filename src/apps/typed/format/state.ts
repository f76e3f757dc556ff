/**
 * The format of the `state` query and of its answer. `readState` and `scriptorium state` use this query to read a typed
 * machine's state one page at a time.
 */

export const MAX_PAGE_ENTRIES = 10_000;

/** The content of a `state` query. */
export interface StateRequest {
  /** The path from the root of the state: one field name, key or index for each level. */
  readonly steps: readonly string[];
  /** How many entries, characters or bytes to skip. */
  readonly from: number;
  /** The largest number of entries in the page. */
  readonly limit: number;
}

/** One page of the state of a typed state machine, or of a part of it. */
export interface StatePage {
  /** The `version` of the state machine. */
  readonly version: number;
  /**
   * The value at the requested path. If it is a container, such as an object or an array, it includes only this page's
   * entries. If it is a string or a byte array, it includes at most 65,536 characters or bytes.
   */
  readonly value: unknown;
  /** The number of entries, characters or bytes in the whole value. Null for other values, such as a number. */
  readonly size: number | null;
  /** The `from` of the next page; null if this is the last. */
  readonly next: number | null;
  /**
   * Whether a large value nested inside `value` was cut short. Such a nested value ends with a text like `… 12 more`.
   * To see all of it, read its own path.
   */
  readonly isAbridged: boolean;
}
