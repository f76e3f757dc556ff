/**
 * State hashes, which detect that two copies of a state machine have diverged. They compare one worker with another,
 * and a state that was restored from a snapshot with the original state.
 */
import type { Index, StateDigest } from '../../core/types.ts';

/** A summary of the state that is equal in all copies of a state machine that have applied the log up to `index`. */
export interface StateHash {
  readonly index: Index;
  /** CRC32 of the results of all commands since the log began. The messages of errors are left out. */
  readonly results: number;
  /** The result of the state machine's `digest` method, or null if it has no such method. */
  readonly digest: string | null;
}

/**
 * Describes how two state hashes of the same index differ, or returns null if they are equal. The text begins with a
 * verb, so the caller must prepend a subject. The text does not quote the digests, because they may contain user data.
 */
export function differenceOf(expected: StateHash, found: StateHash): string | null {
  if (expected.digest !== found.digest) return `has a different \`digest\` after entry ${expected.index}`;
  return expected.results === found.results
    ? null
    : `gives different results for the commands up to entry ${expected.index}`;
}

/** Formats a state hash for a worker's status. */
export const asStateDigest = ({ index, results, digest }: StateHash): StateDigest => ({
  index,
  digest: results.toString(16).padStart(8, '0') + (digest === null ? '' : ` ${digest}`),
});
