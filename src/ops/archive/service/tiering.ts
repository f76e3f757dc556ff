/**
 * The leader's part in moving data blobs between the scribes and the archive. Each scribe says how much it wants to be rid of, or would
 * take back. The leader does what scribes cannot, since they have neither credentials nor key: it verifies the archive's copy, anew
 * for each deletion, and brings back what no scribe has. It keeps nothing that matters.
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

/** A large backlog moves in steps, so that space comes back soon, and no verification is old when a scribe acts on it. */
const STEP = { dataBlobs: 64, bytes: 256 * 1024 * 1024 };
/** Each is in memory twice. */
const VERIFICATIONS_AT_ONCE = 2;
/** So many data blobs that have left the scribes are looked for, before a store counts as another. */
const SAMPLED_DATA_BLOBS = 16;

export interface TieringParts {
  readonly worker: BuiltInContext;
  readonly setting: ArchiveSetting;
  readonly archive: Archive;
  readonly scribes: StoredHistory;
  readonly scrubber: Scrubber;
  readonly signal: AbortSignal;
  /** Another cluster's archive has other data blobs under the same ids, and its retention would delete what this one leaves there. */
  holdsWriterLock(): Promise<boolean>;
  /** Whether every worker can read the archive. It may reject with the reason why not. */
  mayEvict(): Promise<boolean>;
}

/** A scribe that has missed the end of a data blob cannot tell, so a copy must also have the `bytes` that the state needs. */
export const wholeCopies = (holders: readonly DataBlobHolder[], id: number, bytes = 1): number =>
  holders.map(({ dataBlobs }) => dataBlobs.get(id)).filter((copy) => copy?.isWhole === true && copy.size >= bytes)
    .length;

/** One look at the scribes' data blobs, and what follows from it. */
export class TieringRound {
  readonly #parts: TieringParts;
  readonly #catalog: LiveDataBlobs;
  readonly #archived: ReadonlyMap<number, unknown>;
  readonly #holders: readonly DataBlobHolder[];
  readonly #coldThrough: number;
  /** Oldest first. */
  readonly #live: readonly number[];
  /** One data blob or scribe that fails must not hold up the others. */
  readonly #errors: unknown[] = [];
  #hasMoved = false;

  /** `archived`: the live data blobs that the archive should have. */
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

  /** The same verification as before an eviction. Each data blob that passes is taken out of `ids`; it rejects at the first that does not. */
  async verifyAll(ids: Set<number>): Promise<void> {
    if (!(await this.#isStoreFit()))
      throw new ScriptoriumError(
        'STORE_FAILED',
        'the leader does not write there, or not every worker is known to read it',
      );
    const read = await this.#parts.scribes.dataBlobReader();
    for (const id of this.#live.filter((one) => ids.has(one))) {
      await this.#verify(id, read);
      ids.delete(id);
    }
  }

  /** Resolves with whether data blobs have come back, so that more may. Rejects with the first error, after doing what it can. */
  async run(): Promise<boolean> {
    const crowded = this.#holders.filter(({ status }) => (status.dataBlobs.excessBytes ?? 0) > 0);
    await this.#attempt(crowded.length > 0 ? this.#evict(crowded) : this.#lowerMark());
    await this.#bringBack();
    if (this.#errors.length > 0) throw this.#errors[0];
    return this.#hasMoved;
  }

  async #evict(crowded: readonly DataBlobHolder[]): Promise<void> {
    const { worker, scribes } = this.#parts;
    if (!worker.configuration().archive?.tiering || this.#catalog.sizes === undefined) return;
    const isWarm = (id: number): boolean => id > this.#coldThrough;
    const end = Math.min(
      ...this.#catalog.open.filter(isWarm),
      this.#live.find((id) => !this.#archived.has(id)) ?? Infinity,
    );
    const wishes = new Map(crowded.map((holder) => [holder, this.#oldestOn(holder, end)]));
    const wished = new Set([...wishes.values()].flat());
    if (wished.size === 0 || !(await this.#isStoreFit())) return;
    const last = Math.max(...wished);
    // The mark speaks for all data blobs below it, also for those that these scribes lack.
    const due = this.#live
      .filter((id) => wished.has(id) || (isWarm(id) && id < last))
      .slice(0, crowded.length * STEP.dataBlobs);
    const verified = new Set<number>();
    const turns = new Semaphore(VERIFICATIONS_AT_ONCE);
    const read = await scribes.dataBlobReader();
    await allEnded(
      due.map((id) => this.#attempt(turns.run(1, () => this.#verify(id, read)).then(() => verified.add(id)))),
    );
    const unverified = due.find((id) => isWarm(id) && !verified.has(id)) ?? Infinity;
    const through = Math.max(this.#coldThrough, ...due.filter((id) => id < unverified));
    if (!(await this.#mark(through))) return;
    const mayGo = (id: number): boolean => id <= through && verified.has(id);
    await allEnded([...wishes].map(([holder, ids]) => this.#attempt(holder.release(ids.filter(mayGo)))));
  }

  /** Whether the store may have only copies. It may reject with the reason why not. */
  async #isStoreFit(): Promise<boolean> {
    const { holdsWriterLock, mayEvict } = this.#parts;
    if (!(await holdsWriterLock()) || !(await mayEvict())) return false;
    await this.#checkSameStore();
    return true;
  }

  /**
   * The folder below a share that is not mounted, or a bucket at a wrong endpoint, passes every verification. What is left there is gone
   * when that mistake is corrected.
   */
  async #checkSameStore(): Promise<void> {
    const { archive, signal } = this.#parts;
    const left = this.#live.filter((id) => id <= this.#coldThrough && this.#copiesOf(id) === 0);
    if (left.length === 0) return;
    for (let at = 0; at < left.length; at += Math.ceil(left.length / SAMPLED_DATA_BLOBS))
      if (await archive.has(dataBlobKey(left[at]!), signal)) return;
    throw new ScriptoriumError(
      'STORE_FAILED',
      `no data blob leaves the scribes: ${archive.url} lacks those that have left before; bring back the store that has them, or trim the logs whose reads fail`,
    );
  }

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

  /** Checksums show that an object is as it was written. Only comparing shows that it is this data blob. */
  async #verify(id: number, read: (id: number) => Promise<readonly Uint8Array[]>): Promise<void> {
    const stored = await this.#parts.scrubber.dataBlob(id);
    if (stored === null) throw new ScriptoriumError('CORRUPT', this.#faultOf(id) ?? `data blob ${id} is not archived`);
    if (this.#copiesOf(id) === 0) return;
    let rest = stored;
    for (const part of await read(id).catch((error: unknown) => this.#nothingIfDead(id, error))) {
      // A scribe fills its last block with zeros.
      if (Buffer.compare(part.subarray(0, rest.length), rest.subarray(0, part.length)) !== 0)
        throw new ScriptoriumError(
          'CORRUPT',
          `${dataBlobKey(id)} in the archive has other bytes than on the scribes; unless a copy of this cluster needs it, delete it there, and it is written again`,
        );
      rest = rest.subarray(part.length);
    }
  }

  /** A data blob may be merged or trimmed during a round. That the scribes have deleted it then is no error. */
  async #nothingIfDead(id: number, error: unknown): Promise<[]> {
    const { liveDataBlobs, commitIndex } = this.#parts.worker;
    const catalog = await liveDataBlobs(commitIndex());
    if (catalog === null || !deadBy(catalog)(id)) throw error;
    return [];
  }

  /** What one scribe has whole, the others fetch from it. The newest come first, since they are read most. */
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

  /** Every scribe must keep what is not cold. So with tiering the mark waits for all, and without it for a quorum. */
  async #lowerMark(): Promise<void> {
    const configuration = this.#parts.worker.configuration();
    const votes = ({ status }: DataBlobHolder) =>
      configuration.scribes.some((one) => one.storageUuid === status.storageUuid);
    if (!isStable(configuration) || !this.#holders.every(votes)) return;
    const needed = configuration.archive?.tiering ? configuration.scribes.length : storageOf(configuration).quorum;
    const cold = this.#live.filter((id) => id <= this.#coldThrough);
    const through = cold.findLast((id) => this.#copiesOf(id) < needed) ?? 0;
    if (through !== cold.at(-1)) await this.#mark(through);
  }

  /** The log takes one configuration at a time. Resolves with false if this one must wait for the next round. */
  async #mark(through: number): Promise<boolean> {
    const { worker, setting, signal } = this.#parts;
    signal.throwIfAborted();
    if (through === 0 && this.#coldThrough === 0) return false;
    // Even the same mark is asked for, since the answer shows that it is committed.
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
