/**
 * The keeper decides whether a scribe stores a blob. Every blob that gets a file passes through `BlobKeeper.store`,
 * whether a worker uploads it or repair fetches it. The steps are the same for all kinds: the keeper refuses the blob if
 * this scribe is no member or has no room, tracks the blob while it is written, and reacts if the disk fills up.
 *
 * The kinds differ in how much of the disk they may take, because some of them are what frees a full disk:
 * - A new data blob must leave room for the log, and for the reserve (retention/log-start.ts).
 * - A data blob that compaction has made frees more than it takes, so it may use compaction's part of the reserve.
 * - A snapshot lets the scribe drop its log. So objects (snapshots and bundles) and chunks may use all that is free.
 *
 * The keeper deletes nothing that is in use. That is up to data-blob-retention.ts for data blobs, and up to
 * retention/log-start.ts for snapshots.
 */
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { ObjectStore } from '../../../storage/blobs/object-store.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import { BLOB_BLOCK_BYTES, type Piece, type Pieces } from '../../../wire/blob.ts';
import { MAX_DATA_BLOBS } from '../../../wire/data-blob.ts';
import {
  type Label,
  manifestOf,
  type ObjectId,
  type ObjectKind,
  ownBlobOf,
  type Verification,
} from '../../../wire/objects.ts';
import type { Chunk, Snapshot } from '../../../wire/snapshot.ts';
import type { DataBlobRetention } from './data-blob-retention.ts';

/** At most this many objects and chunks arrive at once. Data blobs need no such limit, because their size is known. */
const MAX_ARRIVING_OBJECTS = 8;
/** A file takes at most this much more space than its data blob, for checksums and the file system's metadata. */
const FILE_OVERHEAD_BYTES = 1024 * 1024;

export interface KeeperOptions {
  /** The objects on this disk. */
  readonly labels: ObjectStore;
  /** Throws if this scribe must store nothing, because it is stopping or is not a member of the cluster. */
  checkMember(): void;
  /** False if the snapshot contradicts the log, or is older than the start of the log. */
  acceptsSnapshot(snapshot: Snapshot): boolean;
  /** False if an object or a chunk of this size cannot fit on the disk. */
  hasSpaceFor(bytes: number): boolean;
  /** Measures how many bytes data blobs may still take. Negative if the journal is short of space. */
  headroomBytes(): Promise<number>;
  /** Describes the shard's quota if that limits `headroomBytes`. Null if the disk does. */
  describeQuota(): string | null;
  /** Measures how many bytes the leader's compaction may write. Unlike `headroomBytes`, this includes the reserve. */
  compactionBytes(): Promise<number>;
  /** Measures the free bytes of the file system, including the reserve file. */
  freeBytes(): Promise<number>;
  /** Called after compaction has taken space out of the reserve file. */
  borrowed(): void;
  /** Called when the set of snapshots may have changed. `isFull` is true if an object did not fit on the disk. */
  changed(isFull: boolean): void;
}

interface NewDataBlob {
  readonly kind: 'dataBlob';
  readonly id: number;
  readonly size: number;
  /** True if the data blob ends at `size`. Otherwise the padding of its last block belongs to it. */
  readonly isExact?: boolean | undefined;
  /** True if the data blob is the output of the leader's compaction. */
  readonly isCompacted?: boolean;
}

/** What is known in advance about an object or a chunk that is copied from another scribe. */
interface Known {
  /** The size of all that the object still lacks on this disk. The blob is refused if the disk has no room for that. */
  readonly bytes: number;
  /**
   * No snapshot that ends after this log index is dropped to make room. For a snapshot that is new to this scribe, it
   * is the snapshot's last index. Otherwise it is 0, which protects all snapshots.
   */
  readonly covers: number;
}

interface NewObject {
  readonly kind: ObjectKind;
  /** Is called after the last piece. */
  labelOf(): Label;
  readonly known?: Known;
}

interface NewChunk {
  readonly kind: 'chunk';
  readonly chunk: Chunk;
  /** Whoever is about to store or repair the chunk's snapshot. It must call `endChunks`, whatever the outcome. */
  readonly writer: unknown;
  readonly known?: Known;
}

/** A blob that is about to be stored. */
type Arrival = NewDataBlob | NewObject | NewChunk;

export class BlobKeeper {
  readonly #options: KeeperOptions;
  readonly #files: BlobFiles;
  readonly #dataBlobs: DataBlobRetention;
  /** The blobs that are being stored now, each with the promise of its end. */
  readonly #arriving = new Map<Arrival, Promise<void>>();
  /** The writers of chunks that have not yet called `endChunks`. */
  readonly #chunkWriters = new Set<unknown>();
  /** The bytes of the arriving data blobs that are not written yet. They count as used space. */
  #promisedBytes = 0;
  /** The total size of the compacted data blobs that are being written now. */
  #compactingBytes = 0;
  /** Size in bytes of the data blob that this scribe was last asked to store, as an estimate for the next. */
  #lastSize = 0;

  constructor(options: KeeperOptions, dataBlobs: DataBlobRetention) {
    this.#options = options;
    this.#files = options.labels.files;
    this.#dataBlobs = dataBlobs;
  }

  /** True while a blob is being stored that may use the reserve. The reserve file must not grow meanwhile. */
  get isReserveInUse(): boolean {
    return this.#arrivingObjects > 0 || this.#chunkWriters.size > 0 || this.#compactingBytes > 0;
  }

  /** An estimate of the free bytes that the next two data blobs will need. */
  get wantedBytes(): number {
    return 2 * this.#lastSize;
  }

  isArriving(dataBlob: number): boolean {
    return [...this.#arriving.keys()].some((arrival) => arrival.kind === 'dataBlob' && arrival.id === dataBlob);
  }

  /**
   * Stores a blob from pieces whose checksums have been checked, and resolves when it is durable. Rejects with NO_SPACE,
   * with OVERLOADED, with SNAPSHOT_REFUSED if a snapshot is inconsistent with the log, and with the errors of
   * `checkMember`, of `pieces` and of `ObjectStore.store`.
   */
  async store(arrival: Arrival, pieces: Pieces): Promise<void> {
    this.#options.checkMember();
    if (arrival.kind !== 'dataBlob') this.#admitObject(arrival);
    const stored = this.#write(arrival, pieces);
    this.#arriving.set(arrival, stored);
    try {
      await stored.finally(() => this.#arriving.delete(arrival));
    } catch (error) {
      if (codeOf(error) === 'NO_SPACE') this.#makeSpace(arrival);
      throw error;
    } finally {
      if ('labelOf' in arrival) this.#options.changed(false);
    }
  }

  endChunks(writer: unknown): void {
    if (this.#chunkWriters.delete(writer)) this.#options.changed(false);
  }

  /**
   * Records durably that a worker has verified a snapshot. Rejects with SNAPSHOT_REFUSED if the snapshot is
   * inconsistent with the log.
   */
  async markVerified(id: ObjectId, verification: Verification): Promise<void> {
    const { labels, changed } = this.#options;
    this.#check(labels.find(id)?.snapshot ?? null);
    await labels.markVerified(id, verification);
    changed(false);
  }

  /**
   * Resolves with the number of bytes that this disk can still take for out-of-line values.
   * @param bytes The size of the values that are waiting at the leader, or 0. If they do not fit, the disk counts as
   * full.
   */
  async spaceForOutOfLineValues(bytes: number): Promise<number> {
    const isAtLimit = this.#dataBlobs.count >= MAX_DATA_BLOBS;
    const headroom = isAtLimit ? 0 : (await this.#options.headroomBytes()) - this.#promisedBytes;
    this.#lastSize = Math.max(this.#lastSize, bytes);
    if (bytes > 0) this.#dataBlobs.isFull = headroom < this.#lastSize;
    return Math.floor(Math.min(Math.max(0, headroom), Number.MAX_SAFE_INTEGER));
  }

  /**
   * Returns the data blobs to `rewrite` next, in order to free one kept segment; none if no segment is worth it. A
   * segment is skipped if one of its data blobs is incomplete or damaged: that data blob gets its own file when it is
   * repaired. A segment is skipped too unless all its data blobs fit on the disk, because copying only some frees nothing.
   *
   * The room for the copies is put into the reserve file. If it were merely left free, other scribes on the same disk
   * would count on it too. Each could then use a part of it, and none could finish.
   */
  async nextToRewrite(): Promise<readonly number[]> {
    const files = this.#files;
    const victims = files.kept
      .victims(this.#dataBlobs.isNearlyFull)
      .filter((ids) => ids.every((id) => files.find(id)?.isWhole));
    if (victims.length === 0) return [];
    const freeBytes = await this.#options.freeBytes();
    const next = victims.find((ids) => this.#sizeOf(ids) <= freeBytes) ?? [];
    const isHeld = this.isReserveInUse || this.#sizeOf(next) <= files.folder.reservedBytes;
    return isHeld || (await files.folder.reserve(this.#sizeOf(next))) ? next : [];
  }

  /**
   * Copies a data blob whose bytes are in kept journal segments into a file of its own, so that the segments can be
   * deleted. Resolves with false if that is not possible now.
   */
  async rewrite(id: number, pieces: (bytes: number) => Pieces): Promise<boolean> {
    const files = this.#files;
    const size = this.#sizeOf([id]);
    if ((await this.#options.freeBytes()) < size) return false;
    try {
      await this.#withReserve(size, () => files.folder.evenIfFull(() => files.store(id, pieces(size), size)));
    } catch (error) {
      if (['RANGE_GONE', 'CORRUPT', 'NO_SPACE', 'CLOSED'].includes(codeOf(error))) return false;
      throw error;
    }
    this.#dataBlobs.stored(id);
    return true;
  }

  /** Resolves when no blob is arriving. The caller must first end the uploads that feed `store`. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#arriving.values());
  }

  get #arrivingObjects(): number {
    return [...this.#arriving.keys()].filter(({ kind }) => kind !== 'dataBlob').length;
  }

  /** Throws unless this scribe can take an object or a chunk now. */
  #admitObject(arrival: NewObject | NewChunk): void {
    const { labels, hasSpaceFor } = this.#options;
    if (this.#arrivingObjects >= MAX_ARRIVING_OBJECTS)
      throw new ScriptoriumError('OVERLOADED', `this scribe is already receiving ${MAX_ARRIVING_OBJECTS} objects`);
    const { newest } = labels;
    // The size of a worker's upload of an object is unknown, so assume that of the newest snapshot's own blob.
    const ownBytes = arrival.kind === 'chunk' ? arrival.chunk.bytes : newest === null ? 0 : ownBlobOf(newest).bytes;
    const bytes = arrival.known?.bytes ?? ownBytes;
    if (hasSpaceFor(bytes)) return;
    this.#makeSpace(arrival);
    // Do not refuse a worker's upload, because it may be smaller than expected, and may be what frees the disk.
    if (arrival.known !== undefined)
      throw new ScriptoriumError('NO_SPACE', `this disk has no room for ${bytes} more bytes`);
  }

  #write(arrival: Arrival, pieces: Pieces): Promise<void> {
    const { labels } = this.#options;
    switch (arrival.kind) {
      case 'dataBlob':
        return this.#writeDataBlob(arrival, pieces);
      case 'chunk':
        this.#chunkWriters.add(arrival.writer);
        return labels.storeChunk(arrival.chunk, pieces);
      default:
        return labels.store(arrival.kind, pieces, () => {
          this.#check(manifestOf(arrival.labelOf().descriptor));
          return arrival.labelOf();
        });
    }
  }

  /** Reacts to a blob that does not fit on the disk. */
  #makeSpace(arrival: Arrival): void {
    if (arrival.kind === 'dataBlob') {
      this.#dataBlobs.isFull = true;
      return;
    }
    // Drop unverified snapshots. They may never be verified, because the worker that uploaded them may have died.
    this.#options.labels.discardThrough(arrival.known?.covers);
    this.#options.changed(true);
  }

  async #writeDataBlob({ id, size, isExact, isCompacted = false }: NewDataBlob, pieces: Pieces): Promise<void> {
    let left = size;
    const written = (bytes: number): void => {
      left -= bytes;
      this.#promisedBytes -= bytes;
    };
    async function* counted(): AsyncGenerator<Piece, void> {
      for await (const piece of pieces) {
        yield piece;
        written(Math.min(left, piece.data.length));
      }
    }
    if (!isCompacted) this.#lastSize = size;
    this.#promisedBytes += size;
    try {
      const roomBytes = await (isCompacted ? this.#roomForCompaction() : this.#options.headroomBytes());
      if (roomBytes < this.#promisedBytes || this.#dataBlobs.count >= MAX_DATA_BLOBS)
        throw new ScriptoriumError('NO_SPACE', this.#whyNoRoom(size, isCompacted));
      const write = (): Promise<void> => this.#files.store(id, counted(), isExact === true ? size : undefined);
      await (isCompacted ? this.#withReserve(size, write) : write());
    } finally {
      written(left);
    }
    this.#dataBlobs.isFull &&= isCompacted;
    this.#dataBlobs.stored(id);
  }

  #whyNoRoom(size: number, isCompacted: boolean): string {
    const quota = isCompacted ? null : this.#options.describeQuota();
    if (quota === null) return `this disk has no room for both its log and a ${size}-byte data blob`;
    return `a ${size}-byte data blob does not fit: ${quota}; delete data, or see \`scriptorium machines quota\``;
  }

  /**
   * Measures the room for the leader's compaction. Emptying a data blob of out-of-line values frees nothing until this
   * scribe has rewritten the other data blobs in the same kept segments. So that rewriting gets its room first.
   */
  async #roomForCompaction(): Promise<number> {
    const rewriteBytes = this.#sizeOf(await this.nextToRewrite());
    return (await this.#options.compactionBytes()) - rewriteBytes;
  }

  /** Shrinks the reserve file until the file system has room for `size` more bytes, and then runs `write`. */
  async #withReserve(size: number, write: () => Promise<void>): Promise<void> {
    const { folder } = this.#files;
    let isBorrowed = false;
    this.#compactingBytes += size;
    try {
      const leftBytes = (await this.#options.freeBytes()) - this.#compactingBytes - FILE_OVERHEAD_BYTES;
      isBorrowed = leftBytes < folder.reservedBytes;
      if (isBorrowed) await folder.reserve(Math.max(BLOB_BLOCK_BYTES, leftBytes));
      await write();
    } finally {
      this.#compactingBytes -= size;
      assert(this.#compactingBytes >= 0, 'every compacted data blob that is being written is counted');
      if (isBorrowed) this.#options.borrowed();
    }
  }

  #sizeOf(ids: readonly number[]): number {
    return ids.reduce((sum, id) => sum + (this.#files.find(id)?.bytes ?? 0), 0);
  }

  #check(snapshot: Snapshot | null): void {
    if (snapshot === null || this.#options.acceptsSnapshot(snapshot)) return;
    throw new ScriptoriumError(
      'SNAPSHOT_REFUSED',
      'the snapshot contradicts the log of this scribe, or is older than the start of that log',
    );
  }
}
