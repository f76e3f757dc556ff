/** Checksums of the state: what copies of a state machine are compared by. */
import type { Index, StateDigest } from '../../core/types.ts';

/** Equal in all copies of a state machine that have applied the log up to `index`. */
export interface StateHash {
  readonly index: Index;
  /** CRC32 of the results of all commands since the log began, without the wording of errors. */
  readonly results: number;
  /** Null if the state machine has no `digest`. */
  readonly digest: string | null;
}

/** Says how two state hashes of one index differ; null if they do not. Quotes no digest, which may hold users' data. */
export function differenceOf(expected: StateHash, found: StateHash): string | null {
  if (expected.digest !== found.digest) return `has another \`digest\` after entry ${expected.index}`;
  return expected.results === found.results
    ? null
    : `gives other results to the commands up to entry ${expected.index}`;
}

export const asStateDigest = ({ index, results, digest }: StateHash): StateDigest => ({
  index,
  digest: results.toString(16).padStart(8, '0') + (digest === null ? '' : ` ${digest}`),
});
