/**
 * A restore cuts off the end of a log, and other records then get the same indexes. So it begins a new epoch of the log, with an
 * id that no other history has. An index and the id of its epoch name one record and all before it, as index and term do in Raft.
 */
import * as codec from '../../../wire/codec.ts';
import { NAME_FIELD } from './names.ts';

const { custom, list, struct, u32, u64 } = codec;

/** Names a record of a log for good, which its index alone does not. */
export interface RecordPlace {
  /** Differs for a record that gets the same index after its log was deleted, or after a restore has lost this one. */
  readonly logId: number;
  /** The record's position in that log. */
  readonly index: number;
}

/** Where a record is. */
export interface RecordId extends RecordPlace {
  /** The name of its log. */
  readonly log: string;
}

export const RECORD_ID: codec.Codec<RecordId> = struct({ log: NAME_FIELD, logId: u64, index: u64 });

const EPOCH = struct({ id: u64, firstIndex: u64 });
export type Epoch = codec.ValueOf<typeof EPOCH>;

export const NO_EPOCHS: readonly Epoch[] = [];

const LIST = list(u32, EPOCH);
/** Most logs were never restored, and share one list for that. */
export const EPOCHS = custom<readonly Epoch[]>((reader) => {
  const epochs = LIST.read(reader);
  return epochs.length === 0 ? NO_EPOCHS : epochs;
}, LIST.write);

export interface Lineage {
  /** That of the log, and of its first epoch. A log that is deleted and made again gets another one. 0: there is no such log. */
  readonly id: number;
  /** The later ones, oldest first. Only the last may be without records. */
  readonly epochs: readonly Epoch[];
}

/** The id of the epoch in which the record `index` was appended, or will be. Index 0 belongs to the first. */
export function logIdAt({ id, epochs }: Lineage, index: number): number {
  for (let at = epochs.length - 1; at >= 0; at--) if (epochs[at]!.firstIndex <= index) return epochs[at]!.id;
  return id;
}

/** The last record that a restore has left of the epoch `logId`; null if this log has no such epoch, or it goes on. */
export function restoredEndOf({ id, epochs }: Lineage, logId: number): number | null {
  const next = epochs.find((_, at) => (epochs[at - 1]?.id ?? id) === logId);
  return next === undefined ? null : next.firstIndex - 1;
}

/** Those that have records before `index`. */
export const epochsBefore = (epochs: readonly Epoch[], index: number): readonly Epoch[] =>
  epochs.length === 0 ? epochs : epochs.filter(({ firstIndex }) => firstIndex < index);
