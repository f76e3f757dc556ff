/** Converts the answer to a proposal into the values that the caller receives. */
import { ScriptoriumError } from '../errors.ts';
import { type CommandResult, decodeResults } from '../wire/results.ts';
import { decodeThrown } from '../wire/thrown-error.ts';
import type { Applied, AppliedBatch } from './log-service.ts';

/** Reply of the leader after it has committed and applied the commands of a call. */
export interface Proposed {
  readonly firstIndex: number;
  readonly results: Uint8Array;
}

export function asApplied({ firstIndex, results }: Proposed): Applied {
  const result = decodeResults(results, 1)[0]!;
  if (result.failed) throw failureOf(result);
  return { index: result.repeatedFrom ?? firstIndex, result: result.bytes };
}

export function asBatchResult({ firstIndex, results }: Proposed, count: number): AppliedBatch {
  const decoded = decodeResults(results, count);
  if (decoded[0]?.isExpired === true) throw failureOf(decoded[0]);
  const each = decoded.map((result) => (result.failed ? failureOf(result) : result.bytes));
  return { firstIndex: decoded[0]?.repeatedFrom ?? firstIndex, results: each };
}

/** A worker sends an empty error text if a command took effect but its result was too large for the reply. */
function failureOf({ bytes, isExpired }: CommandResult): ScriptoriumError {
  if (isExpired === true)
    return new ScriptoriumError(
      'SESSION_EXPIRED',
      "the workers have forgotten this client's session; the command may have taken effect",
    );
  if (bytes.length > 0) return decodeThrown(bytes);
  return new ScriptoriumError(
    'TOO_LARGE',
    'the command took effect, but its result did not fit beside those of the commands it travelled with; ask for less at a time',
    { outcome: 'executed' },
  );
}
