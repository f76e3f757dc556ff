/** The query for a page of the state, and its answer. */

export const MAX_PAGE_ENTRIES = 10_000;

/** Follows the kind `state`, as a value. */
export interface StateRequest {
  readonly steps: readonly string[];
  readonly from: number;
  readonly limit: number;
}

/** One page of the state of a typed state machine, or of a part of it. */
export interface StatePage {
  /** The `version` of the state machine. */
  readonly version: number;
  /** What is at the path. Of a container, only the entries of this page; of a string or bytes, up to 65,536 units. */
  readonly value: unknown;
  /** How many entries, characters or bytes there are in all pages; null for any other value. */
  readonly size: number | null;
  /** The `from` of the next page; null if this is the last. */
  readonly next: number | null;
  /** Whether a large part within `value` is cut short. It then ends with a text like `… 12 more`; its own path shows it. */
  readonly isAbridged: boolean;
}
