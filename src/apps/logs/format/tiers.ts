/**
 * Operations that say where records lie, and how long they are kept. After the `u8 kind`:
 *
 *   setRetention: name, u64 fence, the retention: u64 milliseconds and u64 bytes, each 0 for no bound.
 *   openPack: nothing. Its answer is the id of the pack.
 *   commitPack: u64 id, u32 count, and for each move: name, u64 id of the log, u64 first index, u32 records, u32 bytes,
 *     u64 time of the first record. The moves lie in the pack one after the other. Its answer is how many were taken.
 *   cut: name, u64 id of the log, the retention, u64 first index, u64 pack, u32 offset, u32 bytes to skip, u64 time.
 */
import { type ByteReader, ByteWriter } from '../../../service.ts';
import { NAME } from './names.ts';

export const TIER_OPERATION = { setRetention: 16, openPack: 17, commitPack: 18, cut: 19 } as const;
/** `stale`: a leader has planned the operation for a state that is no more. */
export const TIER_STATUS = { stale: 16 } as const;

/** How much of a log is kept. Older records are dropped within a few seconds. */
export interface Retention {
  /**
   * Drops records that were appended more than so many milliseconds ago.
   * @defaultValue any age
   */
  readonly maxAgeMillis?: number;
  /**
   * Keeps the newest records that fit into so many bytes, counting 12 more for each, and always the newest one.
   * @defaultValue any size
   */
  readonly maxBytes?: number;
}

/** Consecutive records of one log. */
interface Run {
  readonly firstIndex: number;
  readonly count: number;
  readonly bytes: number;
  /** Time of the first record. */
  readonly oldestMillis: number;
}

/** A run, and where it lies. */
export interface Extent extends Run {
  readonly pack: number;
  readonly offset: number;
}

export interface LogIdentity {
  readonly log: string;
  readonly id: number;
}

/** A run that has been copied into a new pack. */
export interface Move extends Run, LogIdentity {}

export interface SetRetention {
  readonly kind: typeof TIER_OPERATION.setRetention;
  readonly log: string;
  readonly fence: number;
  readonly retention: Retention;
}

export interface CommitPack {
  readonly kind: typeof TIER_OPERATION.commitPack;
  readonly pack: number;
  readonly moves: readonly Move[];
}

/**
 * Drops the records before `firstIndex` if the log still has that retention. If an extent lies at `pack` and `offset`,
 * that record begins `skip` bytes into it and has the time `oldestMillis`, which only a reader of the pack can know.
 */
export interface Cut extends LogIdentity, Omit<Extent, 'count' | 'bytes'> {
  readonly kind: typeof TIER_OPERATION.cut;
  readonly retention: Retention;
  readonly skip: number;
}

export type TierOperation = SetRetention | { readonly kind: typeof TIER_OPERATION.openPack } | CommitPack | Cut;

/** Bytes of a move in `commitPack`, besides the name of its log. */
export const MOVE_BYTES = 33;
export const KEEP_ALL: Retention = {};

export const isTierKind = (kind: number): boolean => kind >= TIER_OPERATION.setRetention && kind <= TIER_OPERATION.cut;
export const isTierOperation = (operation: { readonly kind: number }): operation is TierOperation =>
  isTierKind(operation.kind);

export function encodeTierOperation(operation: TierOperation): Uint8Array {
  const writer = new ByteWriter(256);
  writer.u8(operation.kind);
  switch (operation.kind) {
    case TIER_OPERATION.setRetention:
      writer.ascii(operation.log);
      writer.u64(operation.fence);
      writeRetention(writer, operation.retention);
      break;
    case TIER_OPERATION.commitPack:
      writer.u64(operation.pack);
      writer.u32(operation.moves.length);
      for (const move of operation.moves) writeMove(writer, move);
      break;
    case TIER_OPERATION.cut:
      writeIdentity(writer, operation);
      writeRetention(writer, operation.retention);
      writer.u64(operation.firstIndex);
      writer.u64(operation.pack);
      writer.u32(operation.offset);
      writer.u32(operation.skip);
      writer.u64(operation.oldestMillis);
      break;
  }
  return writer.written();
}

export function readTierOperation(kind: number, reader: ByteReader): TierOperation {
  switch (kind) {
    case TIER_OPERATION.setRetention:
      return { kind, log: reader.ascii(NAME), fence: reader.u64(), retention: readRetention(reader) };
    case TIER_OPERATION.commitPack:
      return { kind, pack: reader.u64(), moves: readList(reader, readMove) };
    case TIER_OPERATION.cut: {
      const head = { kind, ...readIdentity(reader), retention: readRetention(reader), firstIndex: reader.u64() };
      return { ...head, pack: reader.u64(), offset: reader.u32(), skip: reader.u32(), oldestMillis: reader.u64() };
    }
    default:
      return { kind: TIER_OPERATION.openPack };
  }
}

export function writeRetention(writer: ByteWriter, { maxAgeMillis = 0, maxBytes = 0 }: Retention): void {
  writer.u64(maxAgeMillis);
  writer.u64(maxBytes);
}

export function readRetention(reader: ByteReader): Retention {
  const [maxAgeMillis, maxBytes] = [reader.u64(), reader.u64()];
  if (maxAgeMillis === 0) return maxBytes === 0 ? KEEP_ALL : { maxBytes };
  return maxBytes === 0 ? { maxAgeMillis } : { maxAgeMillis, maxBytes };
}

export function writeIdentity(writer: ByteWriter, { log, id }: LogIdentity): void {
  writer.ascii(log);
  writer.u64(id);
}

export const readIdentity = (reader: ByteReader): LogIdentity => ({ log: reader.ascii(NAME), id: reader.u64() });

function writeRun(writer: ByteWriter, { firstIndex, count, bytes, oldestMillis }: Run): void {
  writer.u64(firstIndex);
  writer.u32(count);
  writer.u32(bytes);
  writer.u64(oldestMillis);
}

export function writeMove(writer: ByteWriter, move: Move): void {
  writeIdentity(writer, move);
  writeRun(writer, move);
}

export const readMove = (reader: ByteReader): Move => ({
  log: reader.ascii(NAME),
  id: reader.u64(),
  firstIndex: reader.u64(),
  count: reader.u32(),
  bytes: reader.u32(),
  oldestMillis: reader.u64(),
});

export function writeExtents(writer: ByteWriter, extents: readonly Extent[]): void {
  writer.u32(extents.length);
  for (const extent of extents) {
    writer.u64(extent.pack);
    writer.u32(extent.offset);
    writeRun(writer, extent);
  }
}

const readExtent = (reader: ByteReader): Extent => ({
  pack: reader.u64(),
  offset: reader.u32(),
  firstIndex: reader.u64(),
  count: reader.u32(),
  bytes: reader.u32(),
  oldestMillis: reader.u64(),
});

export const readExtents = (reader: ByteReader): Extent[] => readList(reader, readExtent);

export function readList<Item>(reader: ByteReader, read: (reader: ByteReader) => Item): Item[] {
  const items: Item[] = [];
  for (let left = reader.u32(); left > 0; left--) items.push(read(reader));
  return items;
}
