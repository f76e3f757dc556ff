/**
 * Stores the snapshots of a `DurableLog`'s logs.
 *
 * The user supplies a snapshot as a sequence of byte arrays, called pieces. The snapshot of log N is stored in a hidden
 * log with the number 2^52 + N. Each piece becomes an entry there, or several if it is too large for one. So the
 * journal checks, moves and repairs snapshots like any other entries.
 *
 * The journal can store a little metadata with each log, called the log's value. The hidden log's value holds the index
 * at which the valid snapshot ends, so writing the value switches to a new snapshot atomically. Any entries after that
 * index belong to an unfinished snapshot. That value also holds the fence of log N, because the value of log N itself
 * belongs to the user.
 *
 * Normally the snapshot's pieces begin where the hidden log begins, and its entries end where log N begins. While older
 * pieces or entries are kept for readers (kept-history.ts), the value states both places.
 */
import { ScriptoriumError } from '../base/errors.ts';
import { integer } from '../base/options.ts';
import { BatchStage } from '../wire/batch/batch-stage.ts';
import { type Change, type DamagedRange, type SublogState, TERM } from './journal-types.ts';
import type { StoredPieces } from './log.ts';

/** Must equal `kFirstSnapshotSublog` in native/journal/journal.h. */
const FIRST_HIDDEN_SUBLOG = 2 ** 52;
/** A snapshot is written in parts of about this size, so that appends to other logs never wait long behind it. */
const PART_BYTES = 256 * 1024;
/**
 * The size of a hidden log's value in each version. Version 1 is: u8 version, u64 index of the last piece in the hidden
 * log, u64 bytes of all pieces. Version 2 goes on with: u8 whether there is a snapshot, u64 fence. A log that was never
 * acquired gets version 1, which release 0.3.0 can read. Version 3 goes on with: u64 index of the first piece, u64 index
 * of the last entry that the snapshot covers. It is written only while history is kept.
 */
const VALUE_BYTES: Readonly<Record<number, number>> = { 1: 17, 2: 26, 3: 42 };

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

/** What a hidden log says about the user's log. */
export interface HiddenState {
  readonly snapshot: StoredSnapshot | null;
  /** 0 if the log was never acquired. */
  readonly fence: number;
  /** The last entry that the snapshot covers, if the journal still has older entries or pieces. Otherwise null. */
  readonly coveredIndex: number | null;
}

/** Whether `hiddenStateOf` would find a `coveredIndex`. Unlike that function, this one accepts any value. */
export const keepsHistory = ({ value }: Pick<SublogState, 'value'>): boolean =>
  value?.[0] === 3 && value.length === VALUE_BYTES[3];

export function hiddenStateOf({ logStart, value }: Pick<SublogState, 'logStart' | 'value'>): HiddenState {
  if (value === undefined) return { snapshot: null, fence: 0, coveredIndex: null };
  if (value.length !== VALUE_BYTES[value[0] ?? 0])
    throw new ScriptoriumError('UNSUPPORTED_FORMAT', 'a snapshot has a format that this version cannot read');
  const field = (offset: number): number => Number(Buffer.from(value).readBigUInt64LE(offset));
  const version = value[0]!;
  const snapshot = { firstPiece: version < 3 ? logStart.index + 1 : field(26), lastPiece: field(1), bytes: field(9) };
  if (version === 1) return { snapshot, fence: 0, coveredIndex: null };
  return {
    snapshot: value[17] === 1 ? snapshot : null,
    fence: field(18),
    coveredIndex: version < 3 ? null : field(34),
  };
}

/** Encodes the value of a hidden log. */
export function hiddenValueOf({ snapshot, fence, coveredIndex }: HiddenState): Buffer {
  const version = coveredIndex !== null ? 3 : fence === 0 ? 1 : 2;
  const value = Buffer.alloc(VALUE_BYTES[version]!);
  value[0] = version;
  value.writeBigUInt64LE(BigInt(snapshot?.lastPiece ?? 0), 1);
  value.writeBigUInt64LE(BigInt(snapshot?.bytes ?? 0), 9);
  if (version === 1) return value;
  value[17] = Number(snapshot !== null);
  value.writeBigUInt64LE(BigInt(fence), 18);
  if (coveredIndex === null) return value;
  value.writeBigUInt64LE(BigInt(snapshot!.firstPiece), 26);
  value.writeBigUInt64LE(BigInt(coveredIndex), 34);
  return value;
}

export const dropThrough = (sublog: number, index: number): Change => ({
  sublog,
  truncateThrough: { index, term: index === 0 ? 0 : TERM },
});

/** Returns the change to a hidden log that drops the pieces of an unfinished snapshot, or null if there are none. */
export function dropUnfinished(hidden: number, state: SublogState): Change | null {
  const lastPiece = hiddenStateOf(state).snapshot?.lastPiece ?? 0;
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
  pieces: StoredPieces,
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
  for await (const parts of pieces)
    for (const piece of parts) {
      bytes += piece.length;
      lastPiece += 1;
      if (stage.byteLength === 0) stage.begin(hidden, TERM, lastPiece);
      stage.add(piece);
      if (stage.byteLength >= PART_BYTES) await writeStage();
    }
  if (stage.byteLength > 0) await writeStage();
  await written;
  return { firstPiece, lastPiece, bytes };
}
