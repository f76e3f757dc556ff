/**
 * Copying a large state takes longer than the watchdog allows for one call of a state machine. So the functions that
 * walk a whole state report their progress. Only code that walks finite data may do so, and never code that a handler
 * can call in a loop. An endless loop of the user's therefore shows no progress.
 */

/** Is called after each small, bounded amount of work. */
export type Progressed = () => void;

const VALUES_PER_REPORT = 4096;

/** Returns a function to call for each value of a walk. It calls `progressed` once for many values. */
export function perValue(progressed: Progressed | undefined): () => void {
  let count = 0;
  return () => {
    if (++count % VALUES_PER_REPORT === 0) progressed?.();
  };
}

/** Yields `pieces`, and calls `progressed` before each. */
export function* perPiece(
  pieces: Iterable<Uint8Array>,
  progressed: Progressed | undefined,
): Generator<Uint8Array, void> {
  for (const piece of pieces) {
    progressed?.();
    yield piece;
  }
}
