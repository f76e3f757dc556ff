/**
 * The leader's part of tiering: moves data blobs between the scribes' disks and the archive.
 *
 * Each scribe reports how many bytes of data blobs it wants to delete, or how many it has room to take back. The leader
 * does the work, because scribes have neither the archive store's credentials nor the encryption key:
 *
 * - It evicts data blobs: it verifies the archive's copy, and then allows the scribe to delete its own copy. An earlier
 *   verification never counts, so the leader verifies again before every deletion.
 * - It brings data blobs back from the archive to the scribes, if no scribe has a copy.
 *
 * Terms used in this file:
 *
 * - A data blob is live while the state needs it.
 * - It is cold if its id is at most the cold mark (`coldThrough` in the configuration). Scribes need not have it.
 * - It is warm if its id is above the cold mark. Every scribe must keep it.
 * - A holder is one scribe, with its status and the list of its data blobs.
 * - A round is one pass of tiering, based on one such list from each scribe.
 *
 * Apart from the cold mark, which is in the log, nothing here has to survive a change of leader.
 */

import { allEnded, Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { isStable } from '../../../core/membership.ts';
import type { ArchiveSetting } from '../../../core/types.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import type {
  BuiltInContext,
  DataBlobHolder,
  LiveDataBlobs,
  StoredHistory,
} from '../../../node/worker/built-in-service.ts';
import { deadBy } from '../../../wire/data-blob.ts';
import type { Archive } from '../archive.ts';
import { dataBlobKey } from '../format/names.ts';
import type { Scrubber } from '../scrub/scrubber.ts';

/**
 * Limits how much one round evicts from each scribe, and how much it brings back. Small rounds free space sooner, and
 * shorten the time between the verification of a data blob and its deletion.
 */
const STEP = { dataBlobs: 64, bytes: 256 * 1024 * 1024 };
/** A verification holds two copies of a data blob in memory, so few run concurrently. */
const VERIFICATIONS_AT_ONCE = 2;
/** The most data blobs that `#checkSameStore` looks up in the store. */
const SAMPLED_DATA_BLOBS = 16;

export interface TieringParts {
  readonly worker: BuiltInContext;
  readonly setting: ArchiveSetting;
  readonly archive: Archive;
  readonly scribes: StoredHistory;
  readonly scrubber: Scrubber;
  readonly signal: AbortSignal;
  /**
   * Resolves with whether this leader holds the archive's writer lock. If a clone of this cluster holds it instead,
   * nothing may be evicted: the archive may have the clone's data blobs under the same ids, and the clone's retention
   * would delete the data blobs of this cluster.
   */
  holdsWriterLock(): Promise<boolean>;
  /** Resolves with true if every worker shares the archive. Otherwise resolves with false, or rejects to say why. */
  mayEvict(): Promise<boolean>;
}

/**
 * Counts the scribes that have an intact and complete copy of the data blob `id`.
 *
 * @param bytes - How many bytes of the data blob the state needs. A shorter copy does not count. The caller must supply
 * this size, because a scribe that missed the end of a data blob does not know that its copy is incomplete.
 */
export const wholeCopies = (holders: readonly DataBlobHolder[], id: number, bytes = 1): number =>
  holders.map(({ dataBlobs }) => dataBlobs.get(id)).filter((copy) => copy?.isWhole === true && copy.size >= bytes)
    .length;

/** One round of tiering. It acts on one listing of the scribes' data blobs, and is then discarded. */
export class TieringRound {
  readonly #parts: TieringParts;
  readonly #catalog: LiveDataBlobs;
  readonly #archived: ReadonlyMap<number, unknown>;
  readonly #holders: readonly DataBlobHolder[];
  readonly #coldThrough: number;
  /** The ids of the live data blobs, oldest first. */
  readonly #live: readonly number[];
  /** Errors are collected, so that a failing data blob or scribe does not hold up the rest of the round. */
  readonly #errors: unknown[] = [];
  #hasMoved = false;

  /** @param archived - Its keys are the ids of the live data blobs that count as archived. */
  constructor(
    parts: TieringParts,
    catalog: LiveDataBlobs,
    archived: ReadonlyMap<number, unknown>,
    holders: readonly DataBlobHolder[],
  ) {
    this.#parts = parts;
    this.#catalog = catalog;
    this.#archived = archived;
    this.#holders = holders;
    this.#coldThrough = parts.worker.configuration().coldThrough ?? 0;
    this.#live = catalog.live.toSorted((one, other) => one - other);
  }

  /**
   * Verifies the archive's copies of these data blobs, as an eviction would. Removes each verified id from `ids`, so a
   * retry can skip it. Rejects at the first failure.
   */
  async verifyAll(ids: Set<number>): Promise<void> {
    if (!(await this.#isStoreTrusted()))
      throw new ScriptoriumError(
        'STORE_FAILED',
        'the leader must be the writer of that archive, and every worker must confirm that it can read the archive',
      );
    const read = await this.#parts.scribes.dataBlobReader();
    for (const id of this.#live.filter((id) => ids.has(id))) {
      await this.#verify(id, read);
      ids.delete(id);
    }
  }

  /**
   * Runs the round. Resolves with true if data blobs were brought back, in which case another round may bring more. If
   * any step fails, finishes the other steps and then rejects with the first error.
   */
  async run(): Promise<boolean> {
    const crowded = this.#holders.filter(({ status }) => (status.dataBlobs.excessBytes ?? 0) > 0);
    await this.#attempt(crowded.length > 0 ? this.#evict(crowded) : this.#lowerColdMark());
    await this.#bringBack();
    if (this.#errors.length > 0) throw this.#errors[0];
    return this.#hasMoved;
  }

  /**
   * Frees space on the `crowded` scribes, which are those that want to delete data blobs. Verifies the archive's copies
   * of their oldest data blobs, raises the cold mark, and then allows the scribes to delete those data blobs.
   */
  async #evict(crowded: readonly DataBlobHolder[]): Promise<void> {
    const { worker, scribes } = this.#parts;
    if (!worker.configuration().archive?.tiering || this.#catalog.sizes === undefined) return;
    const isWarm = (id: number): boolean => id > this.#coldThrough;
    // A data blob may become cold only once it is archived. So the cold mark must stay below:
    // - each warm data blob that later commands may add to the state (`open` in the catalog);
    // - each live data blob that is not archived.
    const end = Math.min(
      ...this.#catalog.open.filter(isWarm),
      this.#live.find((id) => !this.#archived.has(id)) ?? Infinity,
    );
    const evictions = new Map(crowded.map((holder) => [holder, this.#oldestOn(holder, end)]));
    const evictedIds = new Set([...evictions.values()].flat());
    if (evictedIds.size === 0 || !(await this.#isStoreTrusted())) return;
    const last = Math.max(...evictedIds);
    // Raising the cold mark to `last` makes all warm data blobs up to that id cold. So verify them all, even those that
    // no crowded scribe has.
    const due = this.#live
      .filter((id) => evictedIds.has(id) || (isWarm(id) && id < last))
      .slice(0, crowded.length * STEP.dataBlobs);
    const verified = new Set<number>();
    const turns = new Semaphore(VERIFICATIONS_AT_ONCE);
    const read = await scribes.dataBlobReader();
    await allEnded(
      due.map((id) => this.#attempt(turns.run(1, () => this.#verify(id, read)).then(() => verified.add(id)))),
    );
    const unverified = due.find((id) => isWarm(id) && !verified.has(id)) ?? Infinity;
    const through = Math.max(this.#coldThrough, ...due.filter((id) => id < unverified));
    if (!(await this.#setColdMark(through))) return;
    const mayDelete = (id: number): boolean => id <= through && verified.has(id);
    await allEnded([...evictions].map(([holder, ids]) => this.#attempt(holder.release(ids.filter(mayDelete)))));
  }

  /**
   * Resolves with true if the store can be trusted with the only copy of a data blob. Otherwise resolves with false, or
   * rejects to say why.
   */
  async #isStoreTrusted(): Promise<boolean> {
    const { holdsWriterLock, mayEvict } = this.#parts;
    if (!(await holdsWriterLock()) || !(await mayEvict())) return false;
    await this.#checkSameStore();
    return true;
  }

  /**
   * Checks that this is still the store to which data blobs were evicted earlier. It looks up a sample of those data
   * blobs, and rejects if it finds none. A wrong store, such as an empty mount point or a bucket at the wrong endpoint,
   * accepts uploads and passes verification. But data blobs evicted to it would vanish as soon as the operator corrects
   * the mistake.
   */
  async #checkSameStore(): Promise<void> {
    const { archive, signal } = this.#parts;
    const left = this.#live.filter((id) => id <= this.#coldThrough && this.#copiesOf(id) === 0);
    if (left.length === 0) return;
    for (let at = 0; at < left.length; at += Math.ceil(left.length / SAMPLED_DATA_BLOBS))
      if (await archive.has(dataBlobKey(left[at]!), signal)) return;
    throw new ScriptoriumError(
      'STORE_FAILED',
      `no data blob leaves the scribes: ${archive.url} does not have the data blobs that were moved there earlier; ` +
        'bring back the store that has them, or trim the logs whose reads fail',
    );
  }

  /** Returns the oldest data blobs below the id `end` that a scribe should delete to free the space that it wants. */
  #oldestOn({ dataBlobs, live, status }: DataBlobHolder, end: number): readonly number[] {
    const ids: number[] = [];
    let bytes = Math.min(status.dataBlobs.excessBytes ?? 0, STEP.bytes);
    for (const id of this.#live) {
      if (id >= end || bytes <= 0 || ids.length === STEP.dataBlobs) break;
      if (!dataBlobs.has(id) || !live.has(id) || (id <= this.#coldThrough && this.#faultOf(id) !== undefined)) continue;
      ids.push(id);
      bytes -= dataBlobs.get(id)!.size;
    }
    return ids;
  }

  /**
   * Rejects unless the archive has a good copy of a data blob. If a scribe has a copy, the bytes of both are compared.
   * Checksums alone show that the object is intact, but not that the right content was uploaded.
   */
  async #verify(id: number, read: (id: number) => Promise<readonly Uint8Array[]>): Promise<void> {
    const stored = await this.#parts.scrubber.dataBlob(id);
    if (stored === null) throw new ScriptoriumError('CORRUPT', this.#faultOf(id) ?? `data blob ${id} is not archived`);
    if (this.#copiesOf(id) === 0) return;
    let rest = stored;
    for (const part of await read(id).catch((error: unknown) => this.#nothingIfDead(id, error))) {
      // A scribe pads its last block with zeros, so its copy may be longer than the archive's.
      if (Buffer.compare(part.subarray(0, rest.length), rest.subarray(0, part.length)) !== 0)
        throw new ScriptoriumError(
          'CORRUPT',
          `${dataBlobKey(id)} in the archive differs from the scribes' copy; ` +
            'unless a clone of this cluster needs it, delete it from the archive so that it is uploaded again',
        );
      rest = rest.subarray(part.length);
    }
  }

  /** Ignores a read error if the data blob is no longer live, as after a compaction or a trim during this round. */
  async #nothingIfDead(id: number, error: unknown): Promise<[]> {
    const { liveDataBlobs, commitIndex } = this.#parts.worker;
    const catalog = await liveDataBlobs(commitIndex());
    if (catalog === null || !deadBy(catalog)(id)) throw error;
    return [];
  }

  /**
   * Copies data blobs from the archive to the scribes, but only those of which no scribe has an intact copy. If one
   * scribe has such a copy, the others fetch it from there. The newest data blobs come first, because they are read
   * most often.
   */
  async #bringBack(): Promise<void> {
    const spare = new Map(this.#holders.map((holder) => [holder, holder.status.dataBlobs.spareBytes ?? 0]));
    let { dataBlobs, bytes } = STEP;
    for (const id of this.#live.toReversed()) {
      if (!this.#archived.has(id) || this.#copiesOf(id) > 0 || this.#faultOf(id) !== undefined) continue;
      const takers = [...spare.keys()].filter(
        (holder) => id > this.#coldThrough || holder.dataBlobs.has(id) || spare.get(holder)! >= this.#sizeOf(id),
      );
      const stored = takers.length === 0 ? null : await this.#parts.scrubber.dataBlob(id);
      if (stored === null) continue;
      const give = async (holder: DataBlobHolder): Promise<void> => {
        spare.set(holder, spare.get(holder)! - stored.length);
        if (await this.#attempt(holder.store(id, stored))) this.#hasMoved = true;
        else spare.delete(holder);
      };
      await allEnded(takers.map(give));
      bytes -= stored.length;
      if (--dataBlobs === 0 || bytes <= 0) return;
    }
  }

  /**
   * Makes the newest cold data blobs warm again if they are back on the scribes, by lowering the cold mark below them.
   * With tiering on, they must be back on all scribes, because every scribe must keep a warm data blob. With tiering
   * off, a quorum is enough.
   */
  async #lowerColdMark(): Promise<void> {
    const configuration = this.#parts.worker.configuration();
    const votes = ({ status }: DataBlobHolder) =>
      configuration.scribes.some((member) => member.storageUuid === status.storageUuid);
    if (!isStable(configuration) || !this.#holders.every(votes)) return;
    const needed = configuration.archive?.tiering ? configuration.scribes.length : storageOf(configuration).quorum;
    const cold = this.#live.filter((id) => id <= this.#coldThrough);
    const through = cold.findLast((id) => this.#copiesOf(id) < needed) ?? 0;
    if (through !== cold.at(-1)) await this.#setColdMark(through);
  }

  /**
   * Commits a new cold mark. Resolves with false if nothing was committed, for example because another change of the
   * configuration is in progress. The next round then tries again.
   */
  async #setColdMark(through: number): Promise<boolean> {
    const { worker, setting, signal } = this.#parts;
    signal.throwIfAborted();
    if (through === 0 && this.#coldThrough === 0) return false;
    // Scribes may delete data blobs only after the cold mark is committed. The current mark may still be uncommitted,
    // so call `markCold` even if `through` equals the current mark.
    return await worker.markCold(setting, through).then(
      () => true,
      (error: ScriptoriumError) => (error.code === 'CHANGE_REFUSED' ? false : Promise.reject(error)),
    );
  }

  #copiesOf(id: number): number {
    return wholeCopies(this.#holders, id, this.#sizeOf(id));
  }

  #sizeOf(id: number): number {
    return this.#catalog.sizes?.get(id) ?? 1;
  }

  #faultOf(id: number): string | undefined {
    return this.#parts.scrubber.faults.get(dataBlobKey(id))?.message;
  }

  async #attempt(work: Promise<unknown>): Promise<boolean> {
    try {
      await work;
      return true;
    } catch (error) {
      this.#errors.push(error);
      return false;
    }
  }
}
