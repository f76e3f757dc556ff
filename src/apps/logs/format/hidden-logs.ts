/**
 * Binary format of the operations on hidden logs, which exist since version 7.
 *
 * A snapshot and an import may be far larger than a command, and yet each must take effect in one step. So a client first
 * writes their records to a hidden log, with ordinary appends, and then commits that log with one small operation.
 * ../state/hidden-logs.ts has the rules.
 */

import type { ByteReader } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';
import { NAME_FIELD, readFields } from './names.ts';

const { nullable, struct, u64, u8, union } = codec;

export const HIDDEN_OPERATION = { begin: 11, commit: 12, holdSnapshot: 13 } as const;
export const HIDDEN_STATUS = {
  /** The hidden log is gone, or the log has a newer snapshot. For a hold: what it needs is gone. */
  superseded: 12,
  /** The records behind the snapshot were dropped. The answer's value is the first index that the log keeps. */
  gap: 13,
  /** An import needs a log that accepts any record. */
  notPlain: 14,
} as const;

export const HIDDEN_PREFIX = 'scriptorium:hidden:';
export const isHidden = (name: string): boolean => name.startsWith(HIDDEN_PREFIX);
/** The names of all hidden logs that belong to the log with the id `ownerId` begin with this. */
export const hiddenPrefixOf = (ownerId: number): string => `${HIDDEN_PREFIX}${ownerId}:`;
/** A hidden log's `number` is also its fence. */
export const hiddenNameOf = (ownerId: number, number: number): string => `${hiddenPrefixOf(ownerId)}${number}`;
export const numberOfHidden = (name: string): number => Number(name.slice(name.lastIndexOf(':') + 1));

/** The fields of a hold (src/storage/snapshot-holds.ts). `snapshot` is the number of a hidden log, or 0. */
export const HOLD_FIELDS = { id: u64, snapshot: u64, position: u64 };

/** The writer's fence is not called `fence`, because these operations are not kept in order with a client's changes. */
const OWNER = { log: NAME_FIELD, writerFence: u64 };

const OPERATIONS = {
  /** Creates a hidden log whose first record gets the index `index + 1`. Answers with its number, and the id of `log`. */
  [HIDDEN_OPERATION.begin]: struct({ ...OWNER, index: u64 }),
  /**
   * Makes the hidden log with the number `imported` the content of `log`, and that with the number `pieces` its snapshot.
   * Either number may be 0.
   */
  [HIDDEN_OPERATION.commit]: struct({ ...OWNER, imported: u64, pieces: u64 }),
  /** Begins or renews the hold that a reader has named `id`. The position END_OF_HOLD ends it. Since version 8. */
  [HIDDEN_OPERATION.holdSnapshot]: struct({ log: NAME_FIELD, ...HOLD_FIELDS }),
};

export type HiddenOperation = codec.UnionOf<typeof OPERATIONS>;

/** Whether `kind` is an operation on hidden logs in this version of the named logs. */
export const isHiddenKind = (kind: number, version: number): boolean =>
  kind in OPERATIONS && version >= (kind === HIDDEN_OPERATION.holdSnapshot ? 8 : 7);
export const isHiddenOperation = (operation: { readonly kind: number }): operation is HiddenOperation =>
  operation.kind >= HIDDEN_OPERATION.begin && operation.kind <= HIDDEN_OPERATION.holdSnapshot;

export const encodeHiddenOperation: (operation: HiddenOperation) => Uint8Array = union(u8, OPERATIONS).encode;
export const readHiddenOperation = (kind: number, reader: ByteReader) => readFields(OPERATIONS, kind, reader);

/** Where a log's snapshot is stored. `index` is the last record that it covers, and `count` the number of its pieces. */
const STORED_SNAPSHOT = struct({ hiddenLog: NAME_FIELD, index: u64, count: u64, byteLength: u64 });
export type StoredSnapshot = codec.ValueOf<typeof STORED_SNAPSHOT>;
export const SNAPSHOT = nullable(STORED_SNAPSHOT);
