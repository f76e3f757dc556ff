/** Walks the chain of an error's causes. */

/** The chain is followed only this far, because causes may form a cycle. */
const MAX_CAUSES = 8;

/**
 * Yields `thrown`, then its `cause`, then the cause of that, and so on. Any value can be thrown or be a cause, and the
 * chain ends with the first that is no object. A cause is read only when the caller asks for it, because a getter of a
 * user's object may throw.
 */
export function* withCauses(thrown: unknown): Generator<unknown, void> {
  let value = thrown;
  for (let depth = 0; depth < MAX_CAUSES && value !== undefined; depth++) {
    yield value;
    if (typeof value !== 'object' || value === null) return;
    value = (value as Error).cause;
  }
}
