/** State hashes, which detect that copies of a state machine have diverged, on two workers or after a restore. */
import type { Index, StateDigest } from '../../core/types.ts';

/** A summary of the state that is equal in all copies of a state machine that have applied the log up to `index`. */
export interface StateHash {
  readonly index: Index;
  /** CRC32 of the results of all commands since the log began, without the wording of errors. */
  readonly results: number;
  /** The result of the state machine's `digest` method, or null if it has no such method. */
  readonly digest: string | null;
}

/**
 * Describes how two state hashes of the same index differ, or returns null if they are equal. The caller puts a subject
 * before the text. The text does not quote the digests, because they may contain user data.
 */
export function differenceOf(expected: StateHash, found: StateHash): string | null {
  if (expected.digest !== found.digest) return `has another \`digest\` after entry ${expected.index}`;
  return expected.results === found.results
    ? null
    : `gives other results to the commands up to entry ${expected.index}`;
}

/** Formats a state hash for a worker's status. */
export const asStateDigest = ({ index, results, digest }: StateHash): StateDigest => ({
  index,
  digest: results.toString(16).padStart(8, '0') + (digest === null ? '' : ` ${digest}`),
});
