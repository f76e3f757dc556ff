/**
 * Stores a scribe's objects on its disk. An object is a snapshot or a bundle of code, and consists of a blob
 * (blob-files.ts) and a label. The label is a metadata file with the object's size and hash. A snapshot's label also
 * holds its manifest and, once a worker has verified the snapshot, a record of that (the "verification"). An object
 * exists once its label is durable.
 *
 * A snapshot may be used only after its verification is durable in the label. `ObjectStore` itself drops the unverified
 * snapshots that newer snapshots have superseded. Its caller decides when to drop a verified snapshot.
 */
import { Semaphore } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import { blocksIn, type Pieces } from '../../wire/blob.ts';
import {
  idOf,
  type Label,
  manifestOf,
  OBJECT_LABEL,
  type ObjectId,
  type ObjectKind,
  type Verification,
} from '../../wire/objects.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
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
      if (label === null || idOf(label.descriptor) !== id) store.unknown.add(id);
      else store.#objects.set(id, { ...label, id, snapshot: manifestOf(label.descriptor) });
    }
    return store;
  }

  /** Deletes the files of uploads that a crash has interrupted. Call it before the first write. */
  async recover(): Promise<void> {
    await this.files.folder.recover();
    for (const id of this.files.ids)
      if (typeof id === 'string' && !this.#objects.has(id) && !this.unknown.has(id)) this.drop(id);
    await this.settled();
  }

  get all(): readonly StoredObject[] {
    return [...this.#objects.values()];
  }

  find(id: ObjectId): StoredObject | undefined {
    return this.#objects.get(id);
  }

  /** True if this disk has every block of the object, and none is known to be damaged. */
  isWhole({ id, descriptor }: StoredObject): boolean {
    const copy = this.files.find(id);
    return copy?.isWhole === true && copy.blocks === blocksIn(descriptor.bytes);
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
   * label does not match the number of blocks. Also passes on the errors of `pieces` and of the file system.
   * @param labelOf - Returns the object's label. It is called after the last piece has arrived.
   */
  store(kind: ObjectKind, pieces: Pieces, labelOf: () => Label): Promise<void> {
    return this.files.write(pieces, kind === 'snapshot', async (finish, blocks) => {
      const { descriptor, verification } = labelOf();
      if (blocks !== blocksIn(descriptor.bytes))
        throw new ScriptoriumError('BAD_SNAPSHOT', 'the number of uploaded blocks does not match the declared size');
      const object = { id: idOf(descriptor), descriptor, verification, snapshot: manifestOf(descriptor) };
      await this.#turn
        .run(1, () => finish(object.id).then(() => this.#label(object)))
        .catch((error: unknown) => {
          if (!this.#objects.has(object.id)) this.drop(object.id);
          throw error;
        });
    });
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
    this.unknown.delete(id);
    const remove = async (): Promise<void> => {
      if (!this.#objects.has(id)) await this.files.folder.remove(`${id}.label`).then(() => this.files.remove(id));
    };
    this.#turn.run(1, remove).catch((error: unknown) => this.onLeftOver(error));
  }

  /** Makes room by dropping the unverified snapshots that end at or before the log entry `index`. */
  discardThrough(index = Number.POSITIVE_INFINITY): void {
    for (const { id, snapshot } of this.unverified) if (snapshot!.id.index <= index) this.drop(id);
  }

  /** Resolves when all queued work has ended, including the deletion of dropped objects. */
  settled(): Promise<void> {
    return this.#turn.run(1, async () => {});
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
    this.#objects.set(object.id, object);
    this.unknown.delete(object.id);
    this.discardThrough((this.newest?.id.index ?? 0) - 1);
    for (const { id } of this.unverified.slice(0, -MAX_UNVERIFIED)) this.drop(id);
    assert(this.unverified.length <= MAX_UNVERIFIED, 'the number of snapshots that wait for verification is bounded');
  }
}
