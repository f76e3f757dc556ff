/** The disk of a simulated scribe: what is durable on it, and its faults. */
import type { JournalIdentity } from '../../../../src/base/addon/values.ts';
import { hasBody } from '../../../../src/wire/batch/body.ts';
import { Folder } from './folder.ts';
import { Log, type StoredBatch } from './log.ts';

/** Segments are small, so that the space that a scribe reserves for them is in proportion to the simulated logs. */
export const SEGMENT_BYTES = 1024 * 1024;

/** The kind of a batch that holds a piece of an out-of-line value, as byte 5 of its header has it. */
const PIECE = 6;

/** Whether a batch carries bytes of a data blob. */
export const isBulk = ({ bytes }: StoredBatch): boolean => bytes[5] === PIECE || hasBody(bytes);

export const segmentName = (segment: number): string => `segment-${segment.toString(16).padStart(16, '0')}.log`;

export class Logs extends Map<number, Log> {
  of(sublog: number): Log {
    if (!this.has(sublog)) this.set(sublog, new Log());
    return this.get(sublog) as Log;
  }

  get bytes(): number {
    return [...this.values()].reduce((sum, log) => sum + log.bytes, 0);
  }

  get batches(): StoredBatch[] {
    return [...this].toSorted(([one], [other]) => one - other).flatMap(([, log]) => log.batches);
  }
}

export class Disk {
  readonly identity: JournalIdentity;
  readonly durable = new Logs();
  readonly blobs = new Folder();
  /** The folder `blobs/N` of each shard N that has one. */
  readonly shardBlobs = new Map<string, Folder>();
  /** The kept segments, and the empty marker files that tell the journal to keep a segment. */
  readonly kept = new Folder();
  /**
   * The journal's segment files. They hold only out-of-line values, since no other bytes are ever read from the files.
   */
  readonly segments = new Folder();
  #end = { segment: 1, position: 0 };
  /** Bytes of records that were accepted and are not durable yet. */
  pendingBytes = 0;
  capacityBytes: number;
  /** The extra delay of each read and write. While it is infinite, no read or write finishes. */
  delayMillis = 0;

  constructor(identity: JournalIdentity, capacityBytes: number) {
    this.capacityBytes = capacityBytes;
    this.identity = identity;
  }

  /** Returns a copy of the disk, like a snapshot of its volume. */
  copy(): Disk {
    const copy = new Disk(this.identity, this.capacityBytes);
    copy.#end = this.#end;
    for (const [sublog, log] of this.durable) copy.durable.set(sublog, log.copy());
    const fill = (to: Folder, from: Folder): Folder => {
      for (const [name, file] of from.files) to.files.set(name, { ...file, bytes: Buffer.from(file.bytes) });
      to.sync();
      return to;
    };
    for (const folder of ['blobs', 'kept', 'segments'] as const) fill(copy[folder], this[folder]);
    for (const [shard, folder] of this.shardBlobs) copy.shardBlobs.set(shard, fill(new Folder(), folder));
    return copy;
  }

  /** The folders with the blobs of all shards. */
  get blobFolders(): Folder[] {
    return [this.blobs, ...this.shardBlobs.values()];
  }

  get usedBytes(): number {
    return this.durable.bytes + this.pendingBytes;
  }

  get fileBytes(): number {
    return this.blobFolders.reduce((sum, { bytes }) => sum + bytes, this.kept.bytes);
  }

  /** The part of `fileBytes` that holds no data, but space for snapshots and compaction. */
  get reservedBytes(): number {
    return this.blobFolders.reduce((sum, { files }) => sum + (files.get('RESERVE')?.bytes.length ?? 0), 0);
  }

  place(batch: StoredBatch): void {
    const { segment, position } = this.#end;
    batch.place = position + batch.bytes.length > SEGMENT_BYTES ? { segment: segment + 1, position: 0 } : this.#end;
    this.#end = { ...batch.place, position: batch.place.position + batch.bytes.length };
  }

  writeOutOfLineValue({ place, bytes }: StoredBatch): void {
    const name = segmentName(place!.segment);
    const file = this.segments.files.get(name) ?? { bytes: Buffer.alloc(SEGMENT_BYTES), syncedBytes: SEGMENT_BYTES };
    this.segments.files.set(name, file);
    file.bytes.set(bytes, place!.position);
  }

  /**
   * Keeps or reuses the segments before the first that the log needs. With several logs, the native journal copies the
   * old batches of a quiet log forward. Here, only an out-of-line value then holds on to its own segment.
   */
  release(pending: readonly StoredBatch[]): void {
    const isShared = this.durable.size > 1;
    const batches = [...this.durable.batches, ...pending];
    const needed = (isShared ? pending : batches).reduce(
      (first, { place }) => Math.min(first, place?.segment ?? 1),
      this.#end.segment,
    );
    const values = isShared ? batches.filter(isBulk) : [];
    const held = new Set(values.map(({ place }) => segmentName(place!.segment)));
    for (const [name, file] of this.segments.files) {
      if (name >= segmentName(needed) || held.has(name)) continue;
      this.segments.files.delete(name);
      const keptName = name.replace('segment', 'kept');
      if (this.kept.files.has(keptName)) this.kept.files.set(keptName, file);
      else file.bytes.fill(0xee);
      this.kept.sync();
    }
  }

  /** Like the native journal, it counts on half of each further segment, since a large batch may not fit the rest. */
  fits(bytes: number): boolean {
    const inLastSegment = Math.ceil(this.usedBytes / SEGMENT_BYTES) * SEGMENT_BYTES - this.usedBytes;
    return bytes <= inLastSegment + (Math.floor(this.freeBytes / SEGMENT_BYTES) * SEGMENT_BYTES) / 2;
  }

  /** Segment files take their room before they are written. */
  get freeBytes(): number {
    return Math.max(0, this.capacityBytes - this.fileBytes - Math.ceil(this.usedBytes / SEGMENT_BYTES) * SEGMENT_BYTES);
  }
}
