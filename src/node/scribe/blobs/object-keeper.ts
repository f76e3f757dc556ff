/**
 * Decides whether a scribe stores an object, which is a snapshot or a bundle of code. Uploads from workers and copies
 * from other scribes both pass through here. An object is refused if the scribe is not a member, is busy or has no
 * room, or if it is a snapshot that is inconsistent with the log. storage/blobs/object-store.ts does the writing.
 */
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { ObjectStore } from '../../../storage/blobs/object-store.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import type { Pieces } from '../../../wire/blob.ts';
import { type Label, manifestOf, type ObjectId, type ObjectKind, type Verification } from '../../../wire/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';

const MAX_UPLOADS = 8;

export interface ObjectKeeperOptions {
  /** The objects on this disk. */
  readonly labels: ObjectStore;
  /** Throws if this scribe must store nothing, because it is stopping or is not a member of the cluster. */
  checkMember(): void;
  /** False if the snapshot contradicts the log, or is older than the start of the log. */
  takes(snapshot: Snapshot): boolean;
  hasSpaceFor(bytes: number): boolean;
  /** Called when the set of snapshots may have changed. `isFull` is true if an object did not fit on the disk. */
  changed(isFull: boolean): void;
}

export class ObjectKeeper {
  /** One promise for each object that is being stored now. */
  readonly arriving = new Set<Promise<void>>();
  readonly #options: ObjectKeeperOptions;

  constructor(options: ObjectKeeperOptions) {
    this.#options = options;
  }

  /**
   * Stores an object. Rejects like `ObjectStore.store`, and also with SNAPSHOT_REFUSED and OVERLOADED. If the disk is
   * full, unverified snapshots are dropped to make room.
   *
   * @param known Given only when the object is copied from another scribe.
   * @param known.bytes The object's size. The object is refused immediately if the disk has no room for it.
   * @param known.covers Protects newer snapshots: no snapshot that ends after this log index is dropped to make room.
   *   For a snapshot that is new to this scribe, pass the snapshot's last index. Otherwise pass 0, which protects all.
   */
  async store(
    kind: ObjectKind,
    pieces: Pieces,
    labelOf: () => Label,
    known?: { bytes: number; covers: number },
  ): Promise<void> {
    const { labels, checkMember, hasSpaceFor, changed } = this.#options;
    const makeSpace = (): void => {
      // Drop unverified snapshots. They may never be verified, because the worker that uploaded them may have died.
      labels.discardThrough(known?.covers);
      changed(true);
    };
    checkMember();
    if (this.arriving.size >= MAX_UPLOADS)
      throw new ScriptoriumError('OVERLOADED', `this scribe is already receiving ${MAX_UPLOADS} objects`);
    if (!hasSpaceFor(known?.bytes ?? labels.newest?.bytes ?? 0)) {
      makeSpace();
      // Do not refuse a worker's upload. Its size is unknown, so the check above assumed the size of the newest
      // snapshot, and the state may have shrunk since that snapshot.
      if (known !== undefined)
        throw new ScriptoriumError('NO_SPACE', `this disk has no room for ${known.bytes} more bytes`);
    }
    const stored = labels.store(kind, pieces, () => {
      this.#check(manifestOf(labelOf().descriptor));
      return labelOf();
    });
    this.arriving.add(stored);
    assert(this.arriving.size <= MAX_UPLOADS, 'the number of objects that arrive at once is bounded');
    try {
      await stored.finally(() => this.arriving.delete(stored));
    } catch (error) {
      if (codeOf(error) === 'NO_SPACE') makeSpace();
      throw error;
    } finally {
      changed(false);
    }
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

  #check(snapshot: Snapshot | null): void {
    if (snapshot === null || this.#options.takes(snapshot)) return;
    throw new ScriptoriumError(
      'SNAPSHOT_REFUSED',
      'the snapshot contradicts the log of this scribe, or is older than the start of that log',
    );
  }
}
