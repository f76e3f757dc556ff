/**
 * Reads the records of a log, on one disk or replicated, and compares them with what a load has written. `bench`, the
 * burn-in, the power test and the demonstration all verify their records here.
 */
import { allEnded } from '../../base/concurrency.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { formatCount } from '../../base/format.ts';
import { assert } from '../../core/assert.ts';
import type { ReadableLog } from '../../storage/log.ts';

/** The number of reads in flight. */
const READERS = 4;

/** Errors that say something about the stored bytes. Other errors, such as a lack of memory, prove no loss. */
const DAMAGE = ['CORRUPT', 'UNCERTAIN_TAIL', 'NOT_FORMATTED', 'RANGE_GONE'];

/** Describes an error that proves damage, and rethrows any other. */
export function damageIn(error: unknown): string {
  if (isScriptoriumError(error) && DAMAGE.includes(error.code)) return `${error.code}: ${error.message}`;
  throw error;
}

export interface Verification {
  /** The indexes of the first and the last record that the log must have. */
  readonly from: number;
  readonly to: number;
  /** Judges each record that was read. It may throw to end the verification. */
  isAsWritten(index: number, bytes: Buffer): boolean;
}

/** Resolves with the number of intact records, and with the first `problem` that was found, or null if all are intact. */
export async function verifyRecords(
  log: Pick<ReadableLog, 'read' | 'status'>,
  { from, to, isAsWritten }: Verification,
): Promise<{ intact: number; problem: string | null }> {
  const { lastIndex } = await log.status();
  let intact = 0;
  let problem: string | null = null;
  const read = async (first: number, limit: number): Promise<void> => {
    try {
      for await (const { index, bytes } of log.read({ from: first, limit })) {
        if (isAsWritten(index, bytes)) intact += 1;
        else problem ??= `record ${formatCount(index)} differs from what was written`;
      }
    } catch (error) {
      const damage = damageIn(error);
      problem ??= `a record cannot be read (${damage})`;
    }
  };
  const last = Math.min(to, lastIndex);
  const each = Math.ceil((last - from + 1) / READERS);
  const readers = [];
  for (let first = from; first <= last; first += each) readers.push(read(first, Math.min(each, last - first + 1)));
  await allEnded(readers);
  if (lastIndex < to)
    problem ??= `the acknowledged records ${formatCount(lastIndex + 1)} to ${formatCount(to)} are missing`;
  assert(problem !== null || intact === to - from + 1, 'a verification without a problem has read every record');
  return { intact, problem };
}
