/**
 * A log's snapshot is the entries of a hidden log beside it, so the journal checks, scrubs, moves and repairs it like all
 * else. The hidden log's value says where the snapshot ends. Entries after that belong to an unfinished one.
 */
import { types } from 'node:util';
import { ScriptoriumError } from '../base/errors.ts';
import { integer } from '../base/options.ts';
import { MAX_ENTRY_BYTES } from '../core/limits.ts';
import { BatchStage } from '../wire/batch/batch-stage.ts';
import { type Change, type DamagedRange, type SublogState, TERM } from './journal-types.ts';

const FIRST_HIDDEN_SUBLOG = 2 ** 52;
/** Appends to other logs wait behind at most one such batch. */
const BATCH_BYTES = 256 * 1024;
/** The value: u8 version, u64 number of the last piece, u64 bytes of all pieces. */
const VALUE_BYTES = 17;
const VERSION = 1;

export const LOG_NUMBER = integer(0, FIRST_HIDDEN_SUBLOG - 1);
export const snapshotSublog = (sublog: number): number => FIRST_HIDDEN_SUBLOG + sublog;
export const isHidden = (sublog: number): boolean => sublog >= FIRST_HIDDEN_SUBLOG;

/** The logs that a user has among these. One may have nothing but a snapshot. */
export const visibleLogs = (sublogs: readonly number[]): number[] =>
  [...new Set(sublogs.map((sublog) => sublog % FIRST_HIDDEN_SUBLOG))].sort((one, other) => one - other);

/** Names a range of a hidden log by the log that it belongs to. */
export const asUserSees = <Range extends Pick<DamagedRange, 'sublog' | 'inSnapshot'>>(range: Range): Range =>
  isHidden(range.sublog) ? { ...range, sublog: range.sublog - FIRST_HIDDEN_SUBLOG, inSnapshot: true } : range;

/** Pieces are numbered as entries of the hidden log. */
export interface StoredSnapshot {
  readonly firstPiece: number;
  readonly lastPiece: number;
  readonly bytes: number;
}

export function storedSnapshot({ logStart, value }: Pick<SublogState, 'logStart' | 'value'>): StoredSnapshot | null {
  if (value === undefined) return null;
  if (value.length !== VALUE_BYTES || value[0] !== VERSION)
    throw new ScriptoriumError('UNSUPPORTED_FORMAT', 'a snapshot is described in a way that this build does not know');
  const field = (offset: number): number => Number(Buffer.from(value).readBigUInt64LE(offset));
  return { firstPiece: logStart.index + 1, lastPiece: field(1), bytes: field(9) };
}

export const dropThrough = (sublog: number, index: number): Change => ({
  sublog,
  truncateThrough: { index, term: index === 0 ? 0 : TERM },
});

/** The change to a hidden log that makes `snapshot` the valid one, and drops the one before. */
export function switchTo(hidden: number, snapshot: StoredSnapshot): Change {
  const value = Buffer.alloc(VALUE_BYTES);
  value[0] = VERSION;
  value.writeBigUInt64LE(BigInt(snapshot.lastPiece), 1);
  value.writeBigUInt64LE(BigInt(snapshot.bytes), 9);
  return { ...dropThrough(hidden, snapshot.firstPiece - 1), value };
}

/** The change to a hidden log that drops the pieces of an unfinished snapshot; null if there are none. */
export function dropUnfinished(hidden: number, state: SublogState): Change | null {
  const lastPiece = storedSnapshot(state)?.lastPiece ?? 0;
  return state.tail.index > lastPiece ? { sublog: hidden, truncateFrom: lastPiece + 1 } : null;
}

/** Writes one batch while it fills the next. `write` must copy its batch, and resolve when that is durable. */
export async function writePieces(
  hidden: number,
  firstPiece: number,
  pieces: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  headroom: { check(writtenBytes: number): Promise<void> },
  write: (batch: Uint8Array) => Promise<void>,
): Promise<StoredSnapshot> {
  const stage = new BatchStage();
  let lastPiece = firstPiece - 1;
  let bytes = 0;
  let writtenBytes = 0;
  let written = Promise.resolve();
  const writeStage = async (): Promise<void> => {
    await Promise.all([written, headroom.check(writtenBytes)]);
    stage.close();
    writtenBytes += stage.byteLength;
    written = write(stage.bytes.subarray(0, stage.byteLength));
    written.catch(() => {}); // It is awaited later, unless `pieces` throws first.
    stage.clear();
  };
  for await (const piece of pieces) {
    if (!types.isUint8Array(piece))
      throw new ScriptoriumError('BAD_OPTION', 'each piece of a snapshot must be a Uint8Array');
    bytes += piece.length;
    for (let at = 0; at === 0 || at < piece.length; at += MAX_ENTRY_BYTES) {
      lastPiece += 1;
      if (stage.byteLength === 0) stage.begin(hidden, TERM, lastPiece);
      stage.add(piece.length > MAX_ENTRY_BYTES ? piece.subarray(at, at + MAX_ENTRY_BYTES) : piece);
      if (stage.byteLength >= BATCH_BYTES) await writeStage();
    }
  }
  if (stage.byteLength > 0) await writeStage();
  await written;
  return { firstPiece, lastPiece, bytes };
}
