/**
 * Applies the operations of the flusher, the leader's job that moves records of named logs into data blobs:
 * - `openDataBlob` allocates the id for a new data blob.
 * - `commitDataBlob` reports that this data blob has been written, and which records it holds.
 * - `cut` trims a log's oldest records, as the log's retention or an unfinished trim requires.
 *
 * The flusher planned each operation from an earlier state, so each is checked against the current state. Any part that
 * is no longer valid has no effect.
 */
import { type Answer, STATUS } from '../../format/operations.ts';
import type { LogReader } from '../../format/readers.ts';
import {
  type CommitDataBlob,
  type Cut,
  type LogIdentity,
  type SetRetention,
  TIER_OPERATION,
  TIER_STATUS,
  type TierOperation,
} from '../../format/tiers.ts';
import type { Records } from '../records.ts';
import type { Ledger } from './ledger.ts';

/** What this folder needs of one log. ../table.ts explains the fields. */
interface TrimmedLog {
  readonly id: number;
  readonly records: Records;
  readonly dropsUnread: boolean;
}

/** What this folder needs of the table of logs. */
export interface Logs {
  readonly ledger: Ledger;
  /** True while retention is suspended after a restore. */
  readonly isHeld: boolean;
  at(name: string): TrimmedLog;
  unheldTrimIndexOf(name: string): number;
  slowestReaderOf(name: string): LogReader | null;
  /** Returns the records of a log for a change; null if there is no such log. */
  recordsToChange(name: string): Records | null;
  namesFrom(name: string): Iterable<string>;
}

const STALE: Answer = { status: TIER_STATUS.stale, value: 0 };
const MAX_DATA_BLOB_BYTES = 2 ** 32 - 1;

export function applyFlusherOperation(logs: Logs, operation: Exclude<TierOperation, SetRetention>): Answer {
  if (operation.kind === TIER_OPERATION.openDataBlob) {
    const dataBlob = logs.ledger.open();
    return dataBlob === null ? STALE : { status: STATUS.done, value: dataBlob };
  }
  return operation.kind === TIER_OPERATION.cut ? cut(logs, operation) : commit(logs, operation);
}

/**
 * Notes that `dataBlob` has been written. Each of the `moves` names records of one log that were copied into the data
 * blob. If the move is still valid, the log uses that copy from now on. Answers with the number of valid moves.
 */
function commit(logs: Logs, { dataBlob, moves }: CommitDataBlob): Answer {
  const size = moves.reduce((sum, { bytes }) => sum + bytes, 0);
  let taken = 0;
  const fill = (): void => {
    let offset = 0;
    for (const move of moves) {
      const { firstIndex, count, bytes, oldestMillis } = move;
      if (recordsOf(logs, move)?.place({ dataBlob, offset, firstIndex, count, bytes, oldestMillis }) === true) taken++;
      offset += bytes;
    }
  };
  return size <= MAX_DATA_BLOB_BYTES && logs.ledger.commit(dataBlob, size, fill)
    ? { status: STATUS.done, value: taken }
    : STALE;
}

function cut(logs: Logs, operation: Cut): Answer {
  // Nothing may be trimmed while retention is suspended after a restore. planner.ts checks that too, but a new leader
  // can plan a cut before it has applied the entry that suspends retention.
  if (logs.isHeld) return STALE;
  const records = recordsOf(logs, operation);
  const { maxAgeMillis, maxBytes } = operation.retention;
  if (records === null || records.retention.maxAgeMillis !== maxAgeMillis || records.retention.maxBytes !== maxBytes)
    return STALE;
  const reader = logs.at(operation.log).dropsUnread ? null : logs.slowestReaderOf(operation.log);
  if (operation.firstIndex > heldIndexOf(records, reader)) return STALE;
  records.cut(operation);
  return { status: STATUS.done, value: 0 };
}

/** Returns the index of the first record that `reader` needs and that the log still has. */
export const heldIndexOf = ({ firstIndex }: Records, reader: LogReader | null): number =>
  reader === null || reader.position >= Number.MAX_SAFE_INTEGER
    ? Number.MAX_SAFE_INTEGER
    : Math.max(firstIndex, reader.position + 1);

/** Returns the records of the log, or null if the log was deleted or replaced by another log of the same name. */
function recordsOf(logs: Logs, { log, id }: LogIdentity): Records | null {
  return logs.at(log).id === id ? logs.recordsToChange(log) : null;
}
