/**
 * The query that reads one page of a typed machine's state, for `readState` and `scriptorium state`, and its answer.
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
   * The value at the path. A container has only the entries of this page. A string or byte array has up to 65,536
   * characters or bytes.
   */
  readonly value: unknown;
  /** How many entries, characters or bytes there are in all pages; null for any other value. */
  readonly size: number | null;
  /** The `from` of the next page; null if this is the last. */
  readonly next: number | null;
  /**
   * Whether a large part inside `value` was cut short. Such a part ends with a text like `… 12 more`. Read the path of
   * that part to see the rest.
   */
  readonly isAbridged: boolean;
}
