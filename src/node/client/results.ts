/** Converts the answer to a proposal into the values that the caller receives. */
import { ScriptoriumError } from '../../base/errors.ts';
import { ResultReader } from '../../wire/results.ts';
import { decodeThrown } from '../../wire/thrown-error.ts';
import type { AppliedBatch } from './log-service.ts';

/** Reply of the leader after it has committed and applied the commands of a call. */
export interface Proposed {
  readonly firstIndex: number;
  /** Encoded as in wire/results.ts, one for each command. */
  readonly results: Uint8Array;
}

/**
 * Returns the log index at which the call's first command took effect. If the call was a retry of a call that had
 * already been applied, that is the index of the earlier attempt. Throws SESSION_EXPIRED if the session has expired.
 */
export function firstIndexOf({ firstIndex, results }: Proposed): number {
  const first = new ResultReader(results);
  first.next();
  if (!first.isExpired) return first.repeatedFrom ?? firstIndex;
  throw new ScriptoriumError(
    'SESSION_EXPIRED',
    "the workers have forgotten this client's session; the command may have taken effect",
  );
}

export const asBatchResult = (proposed: Proposed, count: number): AppliedBatch => ({
  firstIndex: firstIndexOf(proposed),
  results: decodeEach(proposed, count),
});

/**
 * Like `asBatchResult`, but decodes the results only when they are first read. `proposeEncoded` uses this, because
 * creating an object for each result would cost more than all its other work.
 */
export function asLazyResult(proposed: Proposed, count: number): AppliedBatch {
  let results: AppliedBatch['results'] | undefined;
  return {
    firstIndex: firstIndexOf(proposed),
    get results() {
      results ??= decodeEach(proposed, count);
      return results;
    },
  };
}

function decodeEach({ results }: Proposed, count: number): (Uint8Array | Error)[] {
  const reader = new ResultReader(results, true);
  const each: (Uint8Array | Error)[] = [];
  while (each.length < count) {
    const result = reader.next();
    each.push(reader.failed ? failureOf(result) : result);
  }
  return each;
}

/** Decodes the error of one command. Empty bytes mean that the command took effect, but its result was too large. */
export function failureOf(bytes: Uint8Array): ScriptoriumError {
  if (bytes.length > 0) return decodeThrown(bytes);
  return new ScriptoriumError(
    'TOO_LARGE',
    'the command took effect, but its result did not fit in the reply; request less data at a time',
    { outcome: 'executed' },
  );
}
