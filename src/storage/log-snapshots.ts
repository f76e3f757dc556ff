/**
 * Stores the snapshots of a `DurableLog`'s logs.
 *
 * The user supplies a snapshot as a sequence of byte arrays, called pieces. The snapshot of log N is stored in a hidden
 * log with the number 2^52 + N. Each piece becomes an entry there, or several if it is too large for one. So the
 * journal checks, moves and repairs snapshots like any other entries.
 *
 * The journal can store a little metadata with each log, called the log's value. The hidden log's value holds the index
 * at which the valid snapshot ends, so writing the value switches to a new snapshot atomically. Any entries after that
 * index belong to an unfinished snapshot.
 */
import { isBytes } from '../base/bytes.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { integer } from '../base/options.ts';
import { MAX_ENTRY_BYTES } from '../core/limits.ts';
import { BatchStage } from '../wire/batch/batch-stage.ts';
import { type Change, type DamagedRange, type SublogState, TERM } from './journal-types.ts';

/** Must equal `kFirstSnapshotSublog` in native/journal/journal.h. */
const FIRST_HIDDEN_SUBLOG = 2 ** 52;
/** A snapshot is written in parts of about this size, so that appends to other logs never wait long behind it. */
const PART_BYTES = 256 * 1024;
/** Size of a hidden log's value: u8 version, u64 index of the last piece in the hidden log, u64 bytes of all pieces. */
const VALUE_BYTES = 17;
const VERSION = 1;

export const LOG_NUMBER = integer(0, FIRST_HIDDEN_SUBLOG - 1);
export const snapshotSublog = (sublog: number): number => FIRST_HIDDEN_SUBLOG + sublog;
export const isHidden = (sublog: number): boolean => sublog >= FIRST_HIDDEN_SUBLOG;

/**
 * Returns the sorted numbers of the logs that the user sees, given the journal's logs. A hidden log counts as the log
 * whose snapshot it holds.
 */
export const visibleLogs = (sublogs: readonly number[]): number[] =>
  [...new Set(sublogs.map((sublog) => sublog % FIRST_HIDDEN_SUBLOG))].sort((one, other) => one - other);

/**
 * Converts a damaged range to the form that is reported to the user. A range in a hidden log gets the number of the
 * user's log, and `inSnapshot: true`. Other ranges are unchanged.
 */
export const asUserSees = <Range extends Pick<DamagedRange, 'sublog' | 'inSnapshot'>>(range: Range): Range =>
  isHidden(range.sublog) ? { ...range, sublog: range.sublog - FIRST_HIDDEN_SUBLOG, inSnapshot: true } : range;

/** Where a snapshot is stored. `firstPiece` and `lastPiece` are indexes of entries in the hidden log. */
export interface StoredSnapshot {
  readonly firstPiece: number;
  readonly lastPiece: number;
  readonly bytes: number;
}

/** Decodes the location of the valid snapshot from the state of a hidden log. Returns null if there is no snapshot. */
export function storedSnapshot({ logStart, value }: Pick<SublogState, 'logStart' | 'value'>): StoredSnapshot | null {
  if (value === undefined) return null;
  if (value.length !== VALUE_BYTES || value[0] !== VERSION)
    throw new ScriptoriumError('UNSUPPORTED_FORMAT', 'a snapshot has a format that this version cannot read');
  const field = (offset: number): number => Number(Buffer.from(value).readBigUInt64LE(offset));
  return { firstPiece: logStart.index + 1, lastPiece: field(1), bytes: field(9) };
}

export const dropThrough = (sublog: number, index: number): Change => ({
  sublog,
  truncateThrough: { index, term: index === 0 ? 0 : TERM },
});

/** Returns the change to a hidden log that makes `snapshot` the valid snapshot, and drops all earlier pieces. */
export function switchTo(hidden: number, snapshot: StoredSnapshot): Change {
  const value = Buffer.alloc(VALUE_BYTES);
  value[0] = VERSION;
  value.writeBigUInt64LE(BigInt(snapshot.lastPiece), 1);
  value.writeBigUInt64LE(BigInt(snapshot.bytes), 9);
  return { ...dropThrough(hidden, snapshot.firstPiece - 1), value };
}

/** Returns the change to a hidden log that drops the pieces of an unfinished snapshot, or null if there are none. */
export function dropUnfinished(hidden: number, state: SublogState): Change | null {
  const lastPiece = storedSnapshot(state)?.lastPiece ?? 0;
  return state.tail.index > lastPiece ? { sublog: hidden, truncateFrom: lastPiece + 1 } : null;
}

/**
 * Appends `pieces` to the hidden log, beginning at the index `firstPiece`, and resolves when all are durable.
 * @param write Appends some batches, and resolves when they are durable. It must copy them before it returns, because
 *   the next batches are filled in the same buffer while these are being written.
 */
export async function writePieces(
  hidden: number,
  firstPiece: number,
  pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  write: (batch: Uint8Array) => Promise<void>,
): Promise<StoredSnapshot> {
  const stage = new BatchStage();
  let lastPiece = firstPiece - 1;
  let bytes = 0;
  let written = Promise.resolve();
  const writeStage = async (): Promise<void> => {
    await written;
    stage.close();
    written = write(stage.bytes.subarray(0, stage.byteLength));
    written.catch(() => {}); // Avoids an unhandled rejection. `written` is awaited later, unless `pieces` throws first.
    stage.clear();
  };
  for await (const piece of pieces) {
    checkPiece(piece);
    const { length } = piece;
    bytes += length;
    for (let at = 0; at === 0 || at < length; at += MAX_ENTRY_BYTES) {
      if (piece.length !== length)
        throw new ScriptoriumError('BAD_OPTION', 'a piece of the snapshot was detached or resized while it was saved');
      lastPiece += 1;
      if (stage.byteLength === 0) stage.begin(hidden, TERM, lastPiece);
      stage.add(piece.length > MAX_ENTRY_BYTES ? piece.subarray(at, at + MAX_ENTRY_BYTES) : piece);
      if (stage.byteLength >= PART_BYTES) await writeStage();
    }
  }
  if (stage.byteLength > 0) await writeStage();
  await written;
  return { firstPiece, lastPiece, bytes };
}

function checkPiece(piece: unknown): void {
  if (!isBytes(piece))
    throw new ScriptoriumError('BAD_OPTION', 'each piece of a snapshot must be a Uint8Array that is not detached');
}

/**
 * Reads and copies all pieces of a live state now. Read later, they would include entries behind the snapshot's index,
 * and recovery would apply those entries a second time.
 */
export function copyPieces(pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Uint8Array[] {
  if (!(Symbol.iterator in pieces))
    throw new ScriptoriumError(
      'BAD_OPTION',
      'no snapshot was saved, because writers could change your state while async pieces are read; return an array or ' +
        'a synchronous generator, or read the pieces from a copy of the state and return `immutable: true` with them',
    );
  return Array.from(pieces, (piece) => {
    checkPiece(piece);
    return Buffer.from(piece);
  });
}
