/** Decides which objects and verifications reach a scribe's disk, whether a worker sends them or a peer has them. */
import { ScriptoriumError } from '../../../base/errors.ts';
import type { ObjectStore } from '../../../storage/blobs/object-store.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import type { Pieces } from '../../../wire/blob.ts';
import { type Label, manifestOf, type ObjectId, type ObjectKind, type Verification } from '../../../wire/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';

const MAX_UPLOADS = 8;

export interface ObjectKeeperOptions {
  readonly labels: ObjectStore;
  /** Throws on a disk that must store nothing. */
  checkMember(): void;
  /** False if the snapshot contradicts the log, or is older than its start. */
  takes(snapshot: Snapshot): boolean;
  hasSpaceFor(bytes: number): boolean;
  /** The snapshots may have changed. `isFull`: one has found no room. */
  changed(isFull: boolean): void;
}

export class ObjectKeeper {
  readonly arriving = new Set<Promise<void>>();
  readonly #options: ObjectKeeperOptions;

  constructor(options: ObjectKeeperOptions) {
    this.#options = options;
  }

  /**
   * See `ObjectStore.store`. Also rejects with SNAPSHOT_REFUSED and OVERLOADED. `known` describes an object that a peer has: it
   * is refused at once if it cannot fit, and no later snapshot is dropped for it.
   */
  async store(
    kind: ObjectKind,
    pieces: Pieces,
    labelOf: () => Label,
    known?: { bytes: number; covers: number },
  ): Promise<void> {
    const { labels, checkMember, hasSpaceFor, changed } = this.#options;
    const makeSpace = (): void => {
      labels.discardThrough(known?.covers); // the worker that stored them may have died
      changed(true);
    };
    checkMember();
    if (this.arriving.size >= MAX_UPLOADS)
      throw new ScriptoriumError('OVERLOADED', `this scribe is already receiving ${MAX_UPLOADS} objects`);
    if (!hasSpaceFor(known?.bytes ?? labels.newest?.bytes ?? 0)) {
      makeSpace();
      // An unknown size is tried anyway: the state may have been made smaller so that it fits.
      if (known !== undefined)
        throw new ScriptoriumError('NO_SPACE', `this disk has no room for ${known.bytes} more bytes`);
    }
    const stored = labels.store(kind, pieces, () => {
      this.#check(manifestOf(labelOf().descriptor));
      return labelOf();
    });
    this.arriving.add(stored);
    try {
      await stored.finally(() => this.arriving.delete(stored));
    } catch (error) {
      if (codeOf(error) === 'NO_SPACE') makeSpace();
      throw error;
    } finally {
      changed(false);
    }
  }

  /** See `ObjectStore.markVerified`. */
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
      'the snapshot contradicts the log of this scribe, or is older than its start',
    );
  }
}
