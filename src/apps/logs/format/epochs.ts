/**
 * Epochs tell apart records of a named log that have the same index. A restore from a backup loses the end of a log,
 * and new records then reuse the lost indexes. So each restore begins a new epoch of every log, with an id that was
 * never used before. An index together with its epoch's id (`logId`) identifies one record and all records before it,
 * as index and term do in Raft.
 */
import * as codec from '../../../wire/codec.ts';
import { NAME_FIELD } from './names.ts';

const { custom, list, struct, u32, u64 } = codec;

/** Identifies a record within its log permanently. An index alone does not, because indexes can be reused. */
export interface RecordPlace {
  /** The id of the record's epoch. A record that reuses `index` after a deletion or a restore has a different id. */
  readonly logId: number;
  /** The record's position in that log. */
  readonly index: number;
}

/** Identifies a record among all logs. */
export interface RecordId extends RecordPlace {
  /** The name of its log. */
  readonly log: string;
}

export const RECORD_ID: codec.Codec<RecordId> = struct({ log: NAME_FIELD, logId: u64, index: u64 });

const EPOCH = struct({ id: u64, firstIndex: u64 });
export type Epoch = codec.ValueOf<typeof EPOCH>;

export const NO_EPOCHS: readonly Epoch[] = [];

const LIST = list(u32, EPOCH);
/** Codec of a log's epochs. Most logs were never restored, and share NO_EPOCHS to save memory. */
export const EPOCHS = custom<readonly Epoch[]>((reader) => {
  const epochs = LIST.read(reader);
  return epochs.length === 0 ? NO_EPOCHS : epochs;
}, LIST.write);

/** All epochs of one log. */
export interface Lineage {
  /**
   * The id of the log, which is also the id of its first epoch. A log that is deleted and created again gets a new id.
   * The id is 0 if the log does not exist.
   */
  readonly id: number;
  /** The epochs after the first, oldest first. Only the last epoch can be without records. */
  readonly epochs: readonly Epoch[];
}

/** Returns the id of the epoch in which the record `index` was or will be appended. Index 0 is in the first epoch. */
export function logIdAt({ id, epochs }: Lineage, index: number): number {
  for (let at = epochs.length - 1; at >= 0; at--) if (epochs[at]!.firstIndex <= index) return epochs[at]!.id;
  return id;
}

/**
 * If a restore has ended the epoch `logId`, returns the last index of that epoch. Returns null if the epoch is the
 * current one, or is unknown.
 */
export function restoredEndOf({ id, epochs }: Lineage, logId: number): number | null {
  const next = epochs.find((_, at) => (epochs[at - 1]?.id ?? id) === logId);
  return next === undefined ? null : next.firstIndex - 1;
}

/** Returns the epochs that begin before `index`. */
export const epochsBefore = (epochs: readonly Epoch[], index: number): readonly Epoch[] =>
  epochs.length === 0 ? epochs : epochs.filter(({ firstIndex }) => firstIndex < index);
