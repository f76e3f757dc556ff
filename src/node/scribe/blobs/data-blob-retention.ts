/**
 * Decides which data blobs a scribe needs, and deletes the others. A data blob is deleted for one of two reasons:
 * - It is dead: the state will never need it again. The scribe learns that from a catalog (wire/data-blob.ts), which
 *   lists the data blobs that are needed as of one log index. The leader sends catalogs, and other scribes pass them
 *   on.
 * - It is cold: the archive has a verified copy, and tiering is on. The leader then lets a scribe evict its own copy.
 *
 * A catalog goes through three stages:
 * 1. The scribe receives it.
 * 2. It takes effect, once the archive has the log up to the catalog's index.
 * 3. Its dead data blobs are deleted ("pruned"), once this disk's log has reached that index and no backup is reading.
 * A scribe that is short of disk space skips the waits in stages 2 and 3.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { type DataBlobCatalog, deadBy } from '../../../wire/data-blob.ts';
import type { Unarchived } from '../retention/plan.ts';

/**
 * A running backup blocks deletions by taking a hold. The hold expires after this time unless it is renewed, even if
 * the backup's link stays open.
 */
const HOLD_MILLIS = 60_000;
/** The pause before a catalog that has to wait is checked again. */
const RETRY_MILLIS = 250;
/**
 * Thresholds for tiering, as fractions of the space that data blobs may use:
 * - `evictAbove`: eviction begins above this. The rest of the space is for new data during an outage of the archive.
 * - `evictDownTo`: eviction ends here.
 * - `takeBackUpTo`: evicted data blobs are fetched again only up to this.
 *
 * The distance between the thresholds keeps data blobs from being evicted and fetched over and over.
 */
const SHARE = { evictAbove: 0.5, evictDownTo: 0.4, takeBackUpTo: 0.3 };
/** With tiering off, cold data blobs are fetched again up to this fraction of the space. The rest is for new data. */
const SHARE_WITHOUT_TIERING = 0.9;

export interface DataBlobRetentionOptions {
  readonly files: BlobFiles;
  readonly log: Logger;
  readonly alarms: Alarms;
  readonly archive: Unarchived;
  /** Throws if this scribe must store nothing, because it is stopping or is not a member of the cluster. */
  checkMember(): void;
  /** The index up to which the log on this disk is durable and known to be committed. */
  committedOnDisk(): number;
  /** Data blobs up to this id are cold, according to the newest configuration that this scribe knows of. */
  coldThrough(): number;
  /** Like `coldThrough`, but according to the newest configuration in this disk's own log. */
  loggedColdThrough(): number;
  hasTiering(): boolean;
  /** With tiering: the total size of data blobs above which eviction begins, even if the disk has more room. */
  readonly maxLocalBytes?: number | undefined;
  /** Measures how many bytes data blobs may still take. Negative if the journal is short of space. */
  headroomBytes(): Promise<number>;
}

interface WaitingFacts extends Unarchived {
  /** Total size of the data blobs on this disk that the newest waiting catalog declares dead. */
  readonly deadBytes: number;
  readonly isShortOfSpace: boolean;
}

/**
 * Delays each catalog until the archive has the log up to the catalog's index. The delay lets the archive copy dead
 * data blobs before the scribe deletes them. The delay ends early in two cases:
 * - The dead data blobs on this disk take more than `maxUnarchivedBytes`.
 * - This disk is short of space, and has at least one dead data blob.
 */
export class WaitingCatalogs {
  /**
   * Two waiting catalogs are kept: the oldest and the newest. If each catalog replaced the previous one, an archive
   * that always lags a little might never reach the waiting catalog's index, and no catalog would take effect.
   */
  #oldest: DataBlobCatalog | null = null;
  #newest: DataBlobCatalog | null = null;

  get newest(): DataBlobCatalog | null {
    return this.#newest;
  }

  /** Adds a catalog. Returns false, and ignores the catalog, unless it is newer than all waiting catalogs. */
  add(catalog: DataBlobCatalog): boolean {
    if (catalog.index <= (this.#newest?.index ?? 0)) return false;
    this.#oldest ??= catalog;
    this.#newest = catalog;
    return true;
  }

  /** Removes and returns the newest catalog that may take effect now; null if there is none. */
  takeDue({ archived, maxUnarchivedBytes, deadBytes, isShortOfSpace }: WaitingFacts): DataBlobCatalog | null {
    const through: Index = deadBytes > (isShortOfSpace ? 0 : maxUnarchivedBytes) ? Number.POSITIVE_INFINITY : archived;
    const due = [this.#newest, this.#oldest].find((catalog) => catalog !== null && catalog.index <= through) ?? null;
    if (due === this.#newest) this.#newest = null;
    if (due !== null) this.#oldest = this.#newest;
    assert((this.#oldest === null) === (this.#newest === null), 'waiting catalogs have both an oldest and a newest');
    assert((this.#oldest?.index ?? 0) <= (this.#newest?.index ?? 0), 'waiting catalogs are in the order of the log');
    return due;
  }
}

export class DataBlobRetention {
  readonly files: BlobFiles;
  readonly #options: DataBlobRetentionOptions;
  /** For each backup that holds off deletions: the time at which its hold expires. */
  readonly #holds = new Map<object, number>();
  readonly #waiting = new WaitingCatalogs();
  #newest: DataBlobCatalog;
  #isDead: (id: number) => boolean;
  /** Deletions and evictions run one at a time, chained on this promise. It resolves when the last one has ended. */
  #pruning: Promise<void> = Promise.resolve();
  #cancelRetry = (): void => {};
  #isStopped = false;
  /** True if the last data blob was refused for lack of space, and none was deleted since. keeper.ts sets it. */
  isFull = false;
  /** The total space for data blobs in bytes, used or not; undefined before the first measurement. */
  #spaceBytes: number | undefined;
  /** True if the last measurement found no room for another data blob of the largest size. */
  #isNearlyFull = false;
  /** The size of the largest data blob on this disk, and of all together, as of the last call of `measured`. */
  sizes = { largestBytes: 0, totalBytes: 0 };

  constructor(options: DataBlobRetentionOptions) {
    this.files = options.files;
    this.#options = options;
    this.#newest = this.files.catalog;
    this.#isDead = deadBy(this.#newest);
    this.#prune();
  }

  /** The newest catalog that has taken effect on this scribe. Its dead data blobs may not have been deleted yet. */
  get catalog(): DataBlobCatalog {
    return this.#newest;
  }

  /** The newest catalog that this scribe has received, even if it still waits for the archive. */
  get receivedCatalog(): DataBlobCatalog {
    const waiting = this.#waiting.newest;
    return waiting !== null && waiting.index > this.#newest.index ? waiting : this.#newest;
  }

  /** True if the disk is full, or has no room for another data blob of the largest size. */
  get isNearlyFull(): boolean {
    return this.isFull || this.#isNearlyFull;
  }

  /**
   * The count that MAX_DATA_BLOBS limits: the blobs on this disk, plus the live data blobs that are absent from it. The
   * absent ones count because a catalog must list them too.
   */
  get count(): number {
    return this.#newest.live.reduce(
      (sum, id) => sum + Number(this.files.find(id) === undefined),
      this.files.ids.length,
    );
  }

  /** How many bytes of cold data blobs this scribe would like to evict. */
  get excessBytes(): number {
    return this.#mayEvict && this.#bytesAbove(SHARE.evictAbove) > 0 ? this.#bytesAbove(SHARE.evictDownTo) : 0;
  }

  /** How many bytes of cold data blobs this scribe has room to fetch again. */
  get spareBytes(): number {
    return Math.max(0, -this.#bytesAbove(this.#options.hasTiering() ? SHARE.takeBackUpTo : SHARE_WITHOUT_TIERING));
  }

  /** Records a new measurement of how many more bytes data blobs may take. */
  measured(headroomBytes: number): void {
    const { dataBlobs } = this.files;
    const largestBytes = dataBlobs.reduce((largest, { size }) => Math.max(largest, size), 0);
    const totalBytes = dataBlobs.reduce((sum, { size }) => sum + size, 0);
    this.sizes = { largestBytes, totalBytes };
    this.#isNearlyFull = headroomBytes < largestBytes;
    this.#spaceBytes = Math.min(Math.max(0, totalBytes + headroomBytes), Number.MAX_SAFE_INTEGER);
  }

  /**
   * Deletes cold data blobs from `ids`, in order, until enough space is free. The leader, which sends the list, has
   * just verified the archive's copies.
   */
  evict(ids: readonly number[]): Promise<void> {
    const evicting = this.#pruning.then(() => this.#evict(ids));
    this.#pruning = evicting.catch(() => {}); // the caller gets the error through `evicting`
    return evicting;
  }

  isCold(id: number): boolean {
    return id <= this.#options.coldThrough();
  }

  /** Returns true if this scribe should have the data blob. False if it is dead, or if it is both cold and absent. */
  wants(id: number): boolean {
    return !this.#isDead(id) && (!this.isCold(id) || this.files.find(id) !== undefined);
  }

  /**
   * Receives a catalog, and returns true if it has new information. Even an old catalog is safe to accept, because a
   * dead data blob never becomes live again.
   */
  hear(catalog: DataBlobCatalog): boolean {
    this.#options.checkMember();
    if (catalog.index <= this.#newest.index || isSame(catalog, this.#newest)) return false;
    if (catalog.index <= this.#options.archive.archived) this.#heed(catalog);
    else if (!this.#waiting.add(catalog)) return false;
    this.#prune();
    return true;
  }

  /** Holds off deletions for HOLD_MILLIS, or until `release`, so that the backup `holder` can read the data blobs. */
  hold(holder: object): void {
    this.#holds.set(holder, systemClock.now() + HOLD_MILLIS);
  }

  release(holder: object): void {
    if (this.#holds.delete(holder)) this.#prune();
  }

  /** Call this when a data blob has got a file. A catalog may have declared it dead while it was being written. */
  stored(id: number): void {
    if (this.#isDead(id)) this.#prune();
  }

  /** Resolves when all deletions have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelRetry();
    await this.#pruning;
  }

  get #isHeld(): boolean {
    return [...this.#holds.values()].some((until) => until > systemClock.now());
  }

  get #mayEvict(): boolean {
    return !this.#isStopped && this.#options.hasTiering() && (this.isFull || !this.#isHeld);
  }

  /** By how many bytes the data blobs exceed the fraction `share` of their space. Negative if they are below it. */
  #bytesAbove(share: number): number {
    if (this.#spaceBytes === undefined) return 0;
    const { maxLocalBytes = Number.POSITIVE_INFINITY, hasTiering } = this.#options;
    // With tiering, cap the space so that the fraction `evictAbove` of it is at most `maxLocalBytes`.
    const spaceBytes = hasTiering() ? Math.min(this.#spaceBytes, maxLocalBytes / SHARE.evictAbove) : this.#spaceBytes;
    return this.files.dataBlobs.reduce((sum, { size }) => sum + size, -Math.floor(share * spaceBytes));
  }

  async #evict(ids: readonly number[]): Promise<void> {
    let bytes = this.#bytesAbove(SHARE.evictDownTo);
    for (const id of ids) {
      if (bytes <= 0 || !this.#mayEvict) return;
      // Evict a data blob only if this disk's own log says that it is cold, and the catalog saved on this disk lists it
      // as live. A tool that reads this disk alone can then tell which data blobs are absent, and why.
      if (!this.isCold(id) || id > this.#options.loggedColdThrough() || !this.files.catalog.live.includes(id)) continue;
      bytes -= this.files.find(id)?.bytes ?? 0;
      await this.files.remove(id);
      this.isFull = false;
    }
  }

  /** Lets `catalog` take effect, unless a newer catalog already has. */
  #heed(catalog: DataBlobCatalog | null): void {
    if (catalog === null || catalog.index <= this.#newest.index) return;
    this.#newest = catalog;
    this.#isDead = deadBy(catalog);
  }

  async #heedWaiting(): Promise<void> {
    const { newest } = this.#waiting;
    if (newest === null) return;
    const isShortOfSpace = this.isFull || (await this.#options.headroomBytes()) < 0;
    const isDead = deadBy(newest);
    const deadBytes = this.files.dataBlobs.reduce((sum, { id, size }) => (isDead(id) ? sum + size : sum), 0);
    const { archived, maxUnarchivedBytes } = this.#options.archive;
    this.#heed(this.#waiting.takeDue({ archived, maxUnarchivedBytes, deadBytes, isShortOfSpace }));
  }

  #pruneLater(): void {
    this.#cancelRetry();
    if (!this.#isStopped) this.#cancelRetry = systemClock.setTimer(RETRY_MILLIS, () => this.#prune());
  }

  #prune(): void {
    const { alarms } = this.#options;
    const key = 'data blobs could not be deleted';
    this.#pruning = this.#pruning
      .then(() => this.#pruneIfDue())
      .then(
        () => alarms.clear(FAILING_JOB, key),
        (cause: unknown) => alarms.raise(FAILING_JOB, key, { key, cause }),
      );
  }

  /**
   * Deletes the data blobs that the catalog in effect declares dead. The deletion waits for two things:
   * - No backup is reading.
   * - This disk's log has reached the catalog's index. Until then, the log may refer to dead data blobs, which would be
   *   needed if only this disk survived.
   *
   * A disk that is short of space skips both waits, because without more space its log might never reach that index.
   */
  async #pruneIfDue(): Promise<void> {
    this.#cancelRetry();
    if (this.#isStopped) return;
    await this.#heedWaiting();
    if (this.#waiting.newest !== null) this.#pruneLater();
    const catalog = this.#newest;
    assert(catalog.index >= this.files.catalog.index, 'the catalog on the disk is never replaced by an older one');
    const mustWait =
      catalog !== this.files.catalog && (this.#isHeld || this.#options.committedOnDisk() < catalog.index);
    if (mustWait && !this.isFull && (await this.#options.headroomBytes()) >= 0) {
      this.#pruneLater();
      return;
    }
    const before = this.files.ids.length;
    await this.files.retain(catalog);
    this.isFull &&= this.files.ids.length >= before;
  }
}

/** True if two catalogs say the same about all data blobs, whatever their indexes. */
const isSame = (one: DataBlobCatalog, other: DataBlobCatalog): boolean =>
  one.through === other.through &&
  one.open.join() === other.open.join() &&
  one.live.length === other.live.length &&
  one.live.every((id, at) => id === other.live[at]);
