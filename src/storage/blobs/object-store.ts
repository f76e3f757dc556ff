/**
 * Stores a scribe's objects on its disk. An object is a snapshot or a bundle of code, and consists of a blob
 * (blob-files.ts) and a label. The label is a metadata file with the object's size and hash. A snapshot's label also
 * holds its manifest and, once a worker has verified the snapshot, a record of that (the "verification"). An object
 * exists once its label is durable.
 *
 * A snapshot may be used only after its verification is durable in the label. `ObjectStore` itself drops the unverified
 * snapshots that newer snapshots have superseded. Its caller decides when to drop a verified snapshot.
 *
 * A snapshot's manifest may name chunks (wire/snapshot-index.ts), which several snapshots can share. A chunk is a blob
 * without a label. It stays for as long as it is *pinned*: by a label that names it, or by a caller that is about to
 * store such a label. A label is written only after all its chunks are durable, and is deleted before them. So after a
 * crash, the labels alone say which chunks to keep.
 */
import { Semaphore } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import { blocksIn, type Pieces, pieceBytesOf } from '../../wire/blob.ts';
import {
  chunksOf,
  idOf,
  type Label,
  manifestOf,
  OBJECT_LABEL,
  type ObjectId,
  type ObjectKind,
  type Verification,
} from '../../wire/objects.ts';
import type { Chunk, Snapshot } from '../../wire/snapshot.ts';
import type { BlobFiles } from './blob-files.ts';

/**
 * At most this many unverified snapshots are kept, because each may be as large as the state. The limit lets two
 * workers take snapshots concurrently. A third unverified snapshot causes the oldest to be dropped.
 */
const MAX_UNVERIFIED = 2;

export interface StoredObject extends Label {
  readonly id: ObjectId;
  /** Null for a bundle. */
  readonly snapshot: Snapshot | null;
}

export interface VerifiedSnapshot extends Verification {
  readonly id: ObjectId;
  readonly snapshot: Snapshot;
  readonly isWhole: boolean;
}

export class ObjectStore {
  /** Called when the files of a dropped object cannot be deleted. */
  onLeftOver: (error: unknown) => void = () => {};
  readonly files: BlobFiles;
  /** The objects whose label is damaged. */
  readonly unknown = new Set<ObjectId>();
  /** All objects, in the order in which they were stored or found at startup. */
  readonly #objects = new Map<ObjectId, StoredObject>();
  /** The digests of the pinned chunks, for each holder of pins. The holder for a label is the object's id. */
  readonly #pins = new Map<unknown, Set<string>>();
  /**
   * Serializes renames and deletions, because two uploads of the same object may run concurrently, and an object may be
   * stored again while it is being dropped.
   */
  readonly #turn = new Semaphore(1);

  private constructor(files: BlobFiles) {
    this.files = files;
  }

  /** Reads all labels, without changing the disk. Rejects with UNSUPPORTED_FORMAT or an error of the file system. */
  static async open(files: BlobFiles): Promise<ObjectStore> {
    const store = new ObjectStore(files);
    for (const id of (await files.folder.names()).flatMap((name) => /^([\da-f]{64})\.label$/.exec(name)?.[1] ?? [])) {
      const label = await files.folder.readMetadata(`${id}.label`, OBJECT_LABEL);
      // While a tool reads the folder, a running scribe can delete a label that the tool has listed. That is no damage.
      if (label === null && !(await files.folder.names()).includes(`${id}.label`)) continue;
      if (label === null || idOf(label.descriptor) !== id) store.unknown.add(id);
      else store.#add({ ...label, id, snapshot: manifestOf(label.descriptor) });
    }
    return store;
  }

  /** Deletes the files of uploads that a crash has interrupted. Call it before the first write. */
  async recover(): Promise<void> {
    await this.files.folder.recover();
    const unlabelled = this.files.ids.flatMap((id) => (typeof id === 'string' && !this.#objects.has(id) ? id : []));
    // A damaged label may name any of these blobs as a chunk, and this disk may have the only good copy.
    if (this.unknown.size > 0) this.#pins.set(this.unknown, new Set(unlabelled));
    this.#removeUnpinned(unlabelled);
    await this.settled();
  }

  get all(): readonly StoredObject[] {
    return [...this.#objects.values()];
  }

  find(id: ObjectId): StoredObject | undefined {
    return this.#objects.get(id);
  }

  /** True if this disk has every block of the object and of its chunks, and none is known to be damaged. */
  isWhole({ id, descriptor, snapshot }: StoredObject): boolean {
    return this.hasBlob(id, descriptor.bytes) && chunksOf(snapshot).every((chunk) => this.hasChunk(chunk));
  }

  /** True if this disk has the blob `id` with a size of `bytes`, and knows of no damage in it. */
  hasBlob(id: string, bytes: number): boolean {
    const copy = this.files.find(id);
    return copy?.isWhole === true && copy.blocks === blocksIn(bytes);
  }

  hasChunk({ digest, bytes }: Chunk): boolean {
    return this.hasBlob(digest, bytes);
  }

  /** The chunks that the snapshots on this disk name, each once. Some may be damaged or missing. */
  get chunks(): readonly Chunk[] {
    const named = this.all.flatMap(({ snapshot }) => chunksOf(snapshot));
    return [...new Map(named.map((chunk) => [chunk.digest, chunk])).values()];
  }

  /** Keeps these chunks from being deleted until `unpin(holder)` is called. They need not be on this disk yet. */
  pin(holder: unknown, chunks: readonly Chunk[]): void {
    if (chunks.length === 0) return;
    const pinned = this.#pins.get(holder) ?? new Set();
    for (const { digest } of chunks) pinned.add(digest);
    this.#pins.set(holder, pinned);
  }

  /** Ends the pins of `holder`. The chunks that nothing else pins are deleted in the background. */
  unpin(holder: unknown): void {
    const pinned = this.#pins.get(holder);
    this.#pins.delete(holder);
    if (pinned !== undefined) this.#removeUnpinned([...pinned]);
  }

  /** All verified snapshots, including damaged ones, oldest first. */
  get verified(): readonly VerifiedSnapshot[] {
    return this.all
      .flatMap((object) => {
        const { id, snapshot, verification } = object;
        return snapshot === null || verification === null
          ? []
          : [{ id, snapshot, ...verification, isWhole: this.isWhole(object) }];
      })
      .sort(
        (one, other) => one.snapshot.id.index - other.snapshot.id.index || one.verifiedMillis - other.verifiedMillis,
      );
  }

  get unverified(): readonly StoredObject[] {
    return this.all.filter(({ snapshot, verification }) => snapshot !== null && verification === null);
  }

  /** The newest snapshot that is verified and whole. */
  get newest(): Snapshot | null {
    return this.verified.findLast(({ isWhole }) => isWhole)?.snapshot ?? null;
  }

  /** Returns the manifest of the verified snapshot that ends at index `logStart`, even if its blocks are damaged. */
  atStart(logStart: number): Snapshot | null {
    return this.verified.findLast(({ snapshot }) => snapshot.id.index === logStart)?.snapshot ?? null;
  }

  /**
   * Stores an object, and resolves when it is durable. If the object already exists, its blob is replaced, but its
   * label is replaced only if the new label has a later verification. Rejects with BAD_SNAPSHOT if the size in the
   * label does not match the number of blocks, and with RANGE_GONE if a new snapshot names a chunk that is missing or
   * damaged here. Also passes on the errors of `pieces` and of the file system.
   * @param labelOf - Returns the object's label. It is called after the last piece has arrived.
   */
  store(kind: ObjectKind, pieces: Pieces, labelOf: () => Label): Promise<void> {
    return this.files.write(pieces, kind === 'snapshot', async (finish, blocks) => {
      const { descriptor, verification } = labelOf();
      if (blocks !== blocksIn(descriptor.bytes))
        throw new ScriptoriumError('BAD_SNAPSHOT', 'the number of uploaded blocks does not match the declared size');
      const object = { id: idOf(descriptor), descriptor, verification, snapshot: manifestOf(descriptor) };
      await this.#turn
        .run(1, async () => {
          // Chunks are deleted only in their own turn, so none can vanish between this check and the label's pins.
          if (!this.#objects.has(object.id)) this.#checkChunks(object.snapshot);
          await finish(object.id);
          await this.#label(object);
        })
        .catch((error: unknown) => {
          if (!this.#objects.has(object.id) && !this.unknown.has(object.id)) this.drop(object.id);
          throw error;
        });
    });
  }

  /**
   * Stores a chunk, in place of any earlier copy, and resolves when it is durable. It is deleted again unless it is
   * pinned by then. Rejects like `store`.
   */
  async storeChunk(chunk: Chunk, pieces: Pieces): Promise<void> {
    const writing = Symbol('a chunk that is being written');
    this.pin(writing, [chunk]);
    try {
      await this.files.folder.spendReserve(pieceBytesOf(blocksIn(chunk.bytes)));
      await this.files.write(pieces, false, async (finish, blocks) => {
        if (blocks !== blocksIn(chunk.bytes) || this.#objects.has(chunk.digest))
          throw new ScriptoriumError('BAD_SNAPSHOT', 'the uploaded blocks do not match the declared chunk');
        await this.#turn.run(1, () => finish(chunk.digest));
      });
    } finally {
      this.unpin(writing);
    }
  }

  /**
   * Reads an object and all its chunks from this disk, and notes every damaged blob. Rejects with the first error:
   * CORRUPT, RANGE_GONE or IO_ERROR.
   */
  async readBack({ id, snapshot }: StoredObject): Promise<void> {
    const errors: unknown[] = [];
    for (const blob of [id, ...chunksOf(snapshot).map(({ digest }) => digest)])
      await this.files.verify(blob).catch((error: unknown) => errors.push(error));
    if (errors.length > 0) throw errors[0];
  }

  /** Throws RANGE_GONE if a chunk of the snapshot is missing or damaged on this disk. */
  #checkChunks(snapshot: Snapshot | null): void {
    const lacking = chunksOf(snapshot).find((chunk) => !this.hasChunk(chunk));
    if (lacking !== undefined)
      throw new ScriptoriumError(
        'RANGE_GONE',
        `this scribe has no good copy of the snapshot's chunk ${lacking.digest}`,
      );
  }

  /**
   * Saves the verification of a snapshot durably, unless a later verification is already saved. Rejects with
   * RANGE_GONE, SNAPSHOT_REFUSED or an error of the file system.
   */
  markVerified(id: ObjectId, verification: Verification): Promise<void> {
    return this.#turn.run(1, async () => {
      const object = this.#objects.get(id);
      if (object === undefined) throw new ScriptoriumError('RANGE_GONE', `this scribe has no object ${id}`);
      if (object.snapshot === null) throw new ScriptoriumError('SNAPSHOT_REFUSED', 'this object is not a snapshot');
      await this.#label({ ...object, verification });
    });
  }

  /**
   * Forgets an object immediately, and deletes its files in the background. If the deletion fails, the files are found
   * again when the store is next opened.
   */
  drop(id: ObjectId): void {
    this.#objects.delete(id);
    this.#forgetUnknown(id);
    const remove = async (): Promise<void> => {
      if (this.#objects.has(id)) return;
      await this.files.folder.remove(`${id}.label`);
      this.unpin(id);
      await this.files.remove(id);
    };
    this.#turn.run(1, remove).catch((error: unknown) => this.onLeftOver(error));
  }

  /** Makes room by dropping the unverified snapshots that end at or before the log entry `index`. */
  discardThrough(index = Number.POSITIVE_INFINITY): void {
    for (const { id, snapshot } of this.unverified) if (snapshot!.id.index <= index) this.drop(id);
  }

  /** Resolves when all queued work has ended, including the deletion of dropped objects. */
  settled(): Promise<void> {
    return this.#turn.idle();
  }

  #add(object: StoredObject): void {
    this.#objects.set(object.id, object);
    this.pin(object.id, chunksOf(object.snapshot));
  }

  #forgetUnknown(id: ObjectId): void {
    if (this.unknown.delete(id) && this.unknown.size === 0) this.unpin(this.unknown);
  }

  /** Deletes, in the background, those of these blobs that have neither a label nor a pin when their turn comes. */
  #removeUnpinned(ids: readonly string[]): void {
    const isNeeded = (id: string): boolean =>
      this.#objects.has(id) || [...this.#pins.values()].some((pinned) => pinned.has(id));
    for (const id of ids.filter((id) => !isNeeded(id)))
      this.#turn
        .run(1, async () => (isNeeded(id) ? undefined : await this.files.remove(id)))
        .catch((error: unknown) => this.onLeftOver(error));
  }

  /**
   * Writes the object's label, and then drops the unverified snapshots that are superseded. Does nothing if a label is
   * already stored, unless `object` has a later verification than the stored label.
   */
  async #label(object: StoredObject): Promise<void> {
    const known = this.#objects.get(object.id);
    if (
      known !== undefined &&
      (object.verification?.verifiedMillis ?? -1) <= (known.verification?.verifiedMillis ?? -1)
    )
      return;
    await this.files.folder.writeMetadata(`${object.id}.label`, OBJECT_LABEL, object);
    this.#add(object);
    this.#forgetUnknown(object.id);
    this.discardThrough((this.newest?.id.index ?? 0) - 1);
    for (const { id } of this.unverified.slice(0, -MAX_UNVERIFIED)) this.drop(id);
    assert(this.unverified.length <= MAX_UNVERIFIED, 'the number of snapshots that wait for verification is bounded');
  }
}
