/**
 * Upload validation: what a scribe checks before an object or a proof reaches its disk, whether a worker sends it or a
 * peer has it.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { ScribeCore } from '../../../core/scribe/core.ts';
import type { History } from '../../../net/status/event-history.ts';
import type { ObjectStore, Upload } from '../../../storage/objects/object-store.ts';
import { type Label, manifestOf, type ObjectId, type Proof } from '../../../wire/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { LogStart } from '../retention/log-start.ts';

export interface UploadValidationOptions {
  readonly store: ObjectStore;
  readonly driver: { readonly core: Pick<ScribeCore, 'mayStore' | 'takes'> };
  readonly logStart: Pick<LogStart, 'hasSpaceFor' | 'moveUp'>;
  readonly history: Pick<History, 'note'>;
}

export class UploadValidation {
  readonly store: ObjectStore;
  readonly #options: UploadValidationOptions;
  #newest: ObjectId | undefined;

  constructor(options: UploadValidationOptions) {
    this.store = options.store;
    this.#options = options;
    this.#newest = this.store.proven.at(-1)?.id;
  }

  /** False if the snapshot contradicts the log, or is older than its start. */
  takes(snapshot: Snapshot): boolean {
    return this.#options.driver.core.takes(snapshot);
  }

  /**
   * Begins an object of `bytes`; null if that is not known yet. Throws SNAPSHOT_REFUSED on a disk that is no member's, which
   * must store nothing, NO_SPACE if it cannot fit, and OVERLOADED if too many uploads are under way.
   * No unproven snapshot beyond the index `covers` is dropped to make room.
   */
  begin(bytes: number | null, covers?: number): Upload {
    const { driver, logStart } = this.#options;
    if (!driver.core.mayStore) throw refused('this disk belongs to no member of the cluster');
    const expected = bytes ?? this.store.newest?.bytes ?? 0;
    if (!logStart.hasSpaceFor(expected)) {
      this.store.discardThrough(covers); // the worker that stored them may have died
      logStart.moveUp();
      // An unknown size is tried anyway: the state may have been made smaller so that it fits.
      if (bytes !== null) throw new ScriptoriumError('NO_SPACE', `this disk has no room for ${bytes} more bytes`);
    }
    return this.store.begin();
  }

  /**
   * Resolves when the object is durable. Rejects with SNAPSHOT_REFUSED, BAD_SNAPSHOT, CORRUPT, OVERLOADED, NO_SPACE,
   * JOURNAL_FAILED or CLOSED.
   */
  async complete(upload: Upload, label: Label): Promise<void> {
    try {
      this.#check(manifestOf(label.descriptor));
      await this.store.complete(upload, label);
    } finally {
      this.store.abandon(upload);
    }
    this.#changed();
  }

  /**
   * Resolves when the proof is durable. Rejects with SNAPSHOT_REFUSED, RANGE_GONE, OVERLOADED, NO_SPACE, JOURNAL_FAILED or
   * CLOSED.
   */
  async prove(id: ObjectId, proof: Proof): Promise<void> {
    this.#check(this.store.find(id)?.snapshot ?? null);
    await this.store.prove(id, proof);
    this.#changed();
  }

  /** Replaces a damaged block or page by a copy that the caller has checked. */
  async repair(id: ObjectId, part: number, bytes: Uint8Array): Promise<void> {
    await this.store.repair(id, part, bytes);
    this.#changed();
  }

  #check(snapshot: Snapshot | null): void {
    if (snapshot !== null && !this.takes(snapshot))
      throw refused('the snapshot contradicts the log of this scribe, or is older than its start');
  }

  #changed(): void {
    const newest = this.store.proven.at(-1);
    if (newest !== undefined && newest.id !== this.#newest)
      this.#options.history.note('snapshot', { detail: `up to entry ${newest.snapshot.id.index}` });
    this.#newest = newest?.id;
    this.#options.logStart.moveUp();
  }
}

const refused = (why: string): ScriptoriumError => new ScriptoriumError('SNAPSHOT_REFUSED', why);
