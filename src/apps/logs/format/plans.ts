/**
 * The leader asks the state machine what there is to pack, a few logs at a time in order of their names. These queries
 * never leave the worker. After the `u8 kind` comes a `PlanQuery`, and the answer is a `Plan`, field by field.
 */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { NAME_OR_NOTHING } from './names.ts';
import { QUERY } from './queries.ts';
import {
  type Extent,
  type LogIdentity,
  type Move,
  type Retention,
  readExtents,
  readIdentity,
  readList,
  readMove,
  readRetention,
  writeExtents,
  writeIdentity,
  writeMove,
  writeRetention,
} from './tiers.ts';

/** How far a sweep over all logs has come. */
export interface SweepPosition {
  readonly log: string;
  readonly index: number;
}

export const SWEEP_START: SweepPosition = { log: '', index: 0 };
/** A plan has no more moves than this, besides those of one more log. */
export const MAX_PLANNED = 1000;

export interface PlanQuery {
  /** True: plans flushes. False: plans repacks and trims. */
  readonly isFlush: boolean;
  readonly from: SweepPosition;
  /** The plan ends when it has so many bytes to copy or to read. */
  readonly enoughBytes: number;
  readonly extentBytes: number;
  readonly nowMillis: number;
  /** Packs that are to be emptied. */
  readonly victims: readonly number[];
}

/** Records of a tail. */
export interface Flush extends Move {
  readonly records: Uint8Array;
}

/** Consecutive extents that are to become one. */
export interface Repack extends LogIdentity {
  readonly extents: readonly Extent[];
}

/** What a log is to drop: all before `firstIndex`, and of `extent` also what the other fields say. */
export interface Trim extends LogIdentity {
  readonly retention: Retention;
  readonly firstIndex: number;
  readonly extent: Extent | null;
  readonly beforeMillis: number;
  /** At least so many bytes, but not for this the record `lastIndex`. */
  readonly excessBytes: number;
  readonly lastIndex: number;
}

export interface Plan {
  readonly flushes: Flush[];
  readonly repacks: Repack[];
  readonly trims: Trim[];
  /** When the next record of these logs gets too old; MAX_SAFE_INTEGER if none will. */
  dueMillis: number;
  /** Null at the end of the sweep. */
  next: SweepPosition | null;
}

export const emptyPlan = (): Plan => ({
  flushes: [],
  repacks: [],
  trims: [],
  dueMillis: Number.MAX_SAFE_INTEGER,
  next: null,
});

export function encodePlanQuery(query: PlanQuery): Uint8Array {
  const writer = new ByteWriter(256);
  writer.u8(QUERY.plan);
  writer.u8(Number(query.isFlush));
  writePosition(writer, query.from);
  writer.u32(query.enoughBytes);
  writer.u32(query.extentBytes);
  writer.u64(query.nowMillis);
  writeList(writer, query.victims, (id) => writer.u64(id));
  return writer.written();
}

export const readPlanQuery = (reader: ByteReader): PlanQuery => ({
  isFlush: reader.flag(),
  from: readPosition(reader),
  enoughBytes: reader.u32(),
  extentBytes: reader.u32(),
  nowMillis: reader.u64(),
  victims: readList(reader, () => reader.u64()),
});

export function encodePlan({ flushes, repacks, trims, dueMillis, next }: Plan): Uint8Array {
  const writer = new ByteWriter(flushes.reduce((sum, { bytes, log }) => sum + bytes + log.length + 40, 1024));
  writeList(writer, flushes, (flush) => {
    writeMove(writer, flush);
    writer.raw(flush.records);
  });
  writeList(writer, repacks, (repack) => {
    writeIdentity(writer, repack);
    writeExtents(writer, repack.extents);
  });
  writeList(writer, trims, (trim) => {
    writeIdentity(writer, trim);
    writeRetention(writer, trim.retention);
    writeExtents(writer, trim.extent === null ? [] : [trim.extent]);
    for (const value of [trim.firstIndex, trim.beforeMillis, trim.excessBytes, trim.lastIndex]) writer.u64(value);
  });
  writer.u64(dueMillis);
  if (next !== null) writePosition(writer, next);
  return writer.written();
}

export function decodePlan(answer: Uint8Array): Plan {
  const reader = new ByteReader(answer);
  return {
    flushes: readList(reader, () => {
      const move = readMove(reader);
      return Object.assign(move, { records: reader.raw(move.bytes) });
    }),
    repacks: readList(reader, () => ({ ...readIdentity(reader), extents: readExtents(reader) })),
    trims: readList(reader, () => ({
      ...readIdentity(reader),
      retention: readRetention(reader),
      extent: readExtents(reader)[0] ?? null,
      firstIndex: reader.u64(),
      beforeMillis: reader.u64(),
      excessBytes: reader.u64(),
      lastIndex: reader.u64(),
    })),
    dueMillis: reader.u64(),
    next: reader.isAtEnd ? null : readPosition(reader),
  };
}

function writeList<Item>(writer: ByteWriter, items: readonly Item[], write: (item: Item) => void): void {
  writer.u32(items.length);
  for (const item of items) write(item);
}

function writePosition(writer: ByteWriter, { log, index }: SweepPosition): void {
  writer.ascii(log);
  writer.u64(index);
}

const readPosition = (reader: ByteReader): SweepPosition => ({
  log: reader.ascii(NAME_OR_NOTHING),
  index: reader.u64(),
});
