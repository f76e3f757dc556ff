/**
 * Decides which data blobs a scribe stores, and when it deletes them. A data blob is deleted for one of two reasons:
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
 *
 * A data blob that is only partly dead is freed by compaction, which first needs room for a copy of the live part. So
 * new data must leave a reserve (retention/log-start.ts), and only the output of compaction may use that reserve.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import { BLOB_BLOCK_BYTES, type Piece, type Pieces } from '../../../wire/blob.ts';
import { type DataBlobCatalog, deadBy, MAX_DATA_BLOBS } from '../../../wire/data-blob.ts';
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
/** A file takes at most this much more space than its data blob, for checksums and the file system's metadata. */
const FILE_OVERHEAD_BYTES = 1024 * 1024;

export interface KeeperOptions {
  readonly files: BlobFiles;
  readonly log: Logger;
  readonly alarms: Alarms;
  readonly archive: Unarchived;
  /** Throws if this scribe must store nothing, because it is stopping or is not a member of the cluster. */
  checkMember(): void;
  /** The index up to which the log on this disk is durable and known to be committed. */
  reached(): number;
  /** Data blobs up to this id are cold, according to the newest configuration that this scribe knows of. */
  coldThrough(): number;
  /** Like `coldThrough`, but according to the newest configuration in this disk's own log. */
  loggedColdThrough(): number;
  hasTiering(): boolean;
  /** With tiering: the total size of data blobs above which eviction begins, even if the disk has more room. */
  readonly maxLocalBytes?: number | undefined;
  /** Measures how many bytes data blobs may still take. Negative if the journal is short of space. */
  headroomBytes(): Promise<number>;
  /** Measures how many bytes the leader's compaction may write. Unlike `headroomBytes`, this includes the reserve. */
  compactionBytes(): Promise<number>;
  /** Measures the free bytes of the file system, including the reserve file. */
  freeBytes(): Promise<number>;
  /** Called after compaction has taken space out of the reserve file. */
  borrowed(): void;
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

export class DataBlobKeeper {
  readonly files: BlobFiles;
  readonly #options: KeeperOptions;
  /** For each backup that holds off deletions: the time at which its hold expires. */
  readonly #holds = new Map<object, number>();
  /** The data blobs that are being stored now, by id. */
  readonly #arriving = new Map<number, Promise<void>>();
  /** The bytes of the arriving data blobs that are not written yet. They count as used space. */
  #promisedBytes = 0;
  readonly #waiting = new WaitingCatalogs();
  #newest: DataBlobCatalog;
  #isDead: (id: number) => boolean;
  /** Deletions and evictions run one at a time, chained on this promise. It resolves when the last one has ended. */
  #pruning: Promise<void> = Promise.resolve();
  #cancelRetry = (): void => {};
  #isStopped = false;
  #isFull = false;
  /** Size in bytes of the data blob that this scribe was last asked to store, as an estimate for the next. */
  #lastSize = 0;
  /** The total space for data blobs in bytes, used or not; undefined before the first measurement. */
  #spaceBytes: number | undefined;
  /** True if the last measurement found no room for another data blob of the largest size. */
  #isNearlyFull = false;
  /** The total size of the compacted data blobs being written now. The reserve file must not grow meanwhile. */
  compactingBytes = 0;
  /** The size of the largest data blob on this disk, and of all together, as of the last call of `measured`. */
  sizes = { largestBytes: 0, totalBytes: 0 };

  constructor(options: KeeperOptions) {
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

  /** True if the last data blob was refused for lack of space, and none was deleted since. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** How many bytes of cold data blobs this scribe would like to evict. */
  get excessBytes(): number {
    return this.#mayEvict && this.#bytesAbove(SHARE.evictAbove) > 0 ? this.#bytesAbove(SHARE.evictDownTo) : 0;
  }

  /** How many bytes of cold data blobs this scribe has room to fetch again. */
  get spareBytes(): number {
    return Math.max(0, -this.#bytesAbove(this.#options.hasTiering() ? SHARE.takeBackUpTo : SHARE_WITHOUT_TIERING));
  }

  /** An estimate of the free bytes that the next two data blobs will need. */
  get wantedBytes(): number {
    return 2 * this.#lastSize;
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

  isArriving(id: number): boolean {
    return this.#arriving.has(id);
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

  /**
   * Stores a data blob from pieces whose checksums have been checked. Rejects with NO_SPACE if the data blob would take
   * space that the log needs, with the errors of `checkMember`, and with those of `pieces` and of the file system.
   * @param isCompacted - True if the data blob is the output of the leader's compaction, and so may use the reserve.
   */
  async store(id: number, size: number, pieces: AsyncIterable<Piece>, isCompacted = false): Promise<void> {
    this.#options.checkMember();
    if (!isCompacted) this.#lastSize = size;
    const stored = this.#store(id, size, pieces, isCompacted);
    this.#arriving.set(id, stored);
    try {
      await stored;
      this.#isFull &&= isCompacted;
    } catch (error) {
      this.#isFull ||= codeOf(error) === 'NO_SPACE';
      throw error;
    } finally {
      if (this.#arriving.get(id) === stored) this.#arriving.delete(id);
    }
    if (this.#isDead(id)) this.#prune();
  }

  /**
   * Returns the data blobs to `rewrite` next, in order to free one kept segment; none if no segment is worth it. A
   * segment is skipped if one of its data blobs is incomplete or damaged: that data blob gets its own file when it is
   * repaired. A segment whose data blobs all fit on the disk is preferred, because copying only some may free nothing.
   */
  async nextToRewrite(): Promise<readonly number[]> {
    const { files } = this;
    const victims = files.kept
      .victims(this.#isFull || this.#isNearlyFull)
      .filter((ids) => ids.every((id) => files.find(id)?.isWhole));
    if (victims.length === 0) return [];
    const freeBytes = await this.#options.freeBytes();
    return victims.find((ids) => this.#sizeOf(ids) <= freeBytes) ?? victims[0]!;
  }

  /**
   * Copies a data blob whose bytes are in kept journal segments into a file of its own, so that the segments can be
   * deleted. Resolves with false if that is not possible now.
   */
  async rewrite(id: number, pieces: () => Pieces): Promise<boolean> {
    const { files } = this;
    const size = this.#sizeOf([id]);
    if ((await this.#options.freeBytes()) < size) return false;
    try {
      await this.#withReserve(size, () => files.folder.evenIfFull(() => files.store(id, pieces())));
    } catch (error) {
      if (['RANGE_GONE', 'CORRUPT', 'NO_SPACE', 'CLOSED'].includes(codeOf(error))) return false;
      throw error;
    }
    if (!this.wants(id)) this.#prune();
    return true;
  }

  /**
   * Resolves with the number of bytes that this disk can still take for out-of-line values.
   * @param bytes The size of the values that are waiting at the leader, or 0. If they do not fit, `isFull` is set.
   */
  async spaceForOutOfLineValues(bytes: number): Promise<number> {
    const headroom = this.#count >= MAX_DATA_BLOBS ? 0 : (await this.#options.headroomBytes()) - this.#promisedBytes;
    this.#lastSize = Math.max(this.#lastSize, bytes);
    if (bytes > 0) this.#isFull = headroom < this.#lastSize;
    return Math.floor(Math.min(Math.max(0, headroom), Number.MAX_SAFE_INTEGER));
  }

  /** Resolves when all writes and deletions have ended. The caller must first end the uploads that feed `store`. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelRetry();
    await Promise.allSettled([this.#pruning, ...this.#arriving.values()]);
  }

  async #store(id: number, size: number, pieces: AsyncIterable<Piece>, isCompacted: boolean): Promise<void> {
    let left = size;
    const written = (bytes: number): void => {
      left -= bytes;
      this.#promisedBytes -= bytes;
    };
    async function* counted(): AsyncGenerator<Piece, void> {
      for await (const piece of pieces) {
        yield piece;
        written(piece.data.length);
      }
    }
    this.#promisedBytes += size;
    try {
      const roomBytes = await (isCompacted ? this.#roomForCompaction() : this.#options.headroomBytes());
      if (roomBytes < this.#promisedBytes || this.#count >= MAX_DATA_BLOBS)
        throw new ScriptoriumError('NO_SPACE', `this disk has no room for both its log and a ${size}-byte data blob`);
      const write = (): Promise<void> => this.files.store(id, counted());
      await (isCompacted ? this.#withReserve(size, write) : write());
    } finally {
      written(left);
    }
  }

  /**
   * Measures the room for the leader's compaction. Emptying a data blob of out-of-line values frees nothing until this
   * scribe has rewritten the other data blobs in the same kept segments. So that rewriting gets its room first.
   */
  async #roomForCompaction(): Promise<number> {
    const rewriteBytes = this.#sizeOf(await this.nextToRewrite());
    const roomBytes = await this.#options.compactionBytes();
    return rewriteBytes <= (await this.#options.freeBytes()) ? roomBytes - rewriteBytes : roomBytes;
  }

  /** Shrinks the reserve file until the file system has room for `size` more bytes, and then runs `write`. */
  async #withReserve(size: number, write: () => Promise<void>): Promise<void> {
    const { folder } = this.files;
    let isBorrowed = false;
    this.compactingBytes += size;
    try {
      const leftBytes = (await this.#options.freeBytes()) - this.compactingBytes - FILE_OVERHEAD_BYTES;
      isBorrowed = leftBytes < folder.reservedBytes;
      if (isBorrowed) await folder.reserve(Math.max(BLOB_BLOCK_BYTES, leftBytes));
      await write();
    } finally {
      this.compactingBytes -= size;
      if (isBorrowed) this.#options.borrowed();
    }
  }

  #sizeOf(ids: readonly number[]): number {
    return ids.reduce((sum, id) => sum + (this.files.find(id)?.blocks ?? 0) * BLOB_BLOCK_BYTES, 0);
  }

  /**
   * The count that MAX_DATA_BLOBS limits: the blobs on this disk, plus the live data blobs that are absent from it. The
   * absent ones count because a catalog must list them too.
   */
  get #count(): number {
    return this.#newest.live.reduce(
      (sum, id) => sum + Number(this.files.find(id) === undefined),
      this.files.ids.length,
    );
  }

  get #isHeld(): boolean {
    return [...this.#holds.values()].some((until) => until > systemClock.now());
  }

  get #mayEvict(): boolean {
    return !this.#isStopped && this.#options.hasTiering() && (this.#isFull || !this.#isHeld);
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
      bytes -= (this.files.find(id)?.blocks ?? 0) * BLOB_BLOCK_BYTES;
      await this.files.remove(id);
      this.#isFull = false;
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
    const isShortOfSpace = this.#isFull || (await this.#options.headroomBytes()) < 0;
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
    const mustWait = catalog !== this.files.catalog && (this.#isHeld || this.#options.reached() < catalog.index);
    if (mustWait && !this.#isFull && (await this.#options.headroomBytes()) >= 0) {
      this.#pruneLater();
      return;
    }
    const before = this.files.ids.length;
    await this.files.retain(catalog);
    this.#isFull &&= this.files.ids.length >= before;
  }
}

/** True if two catalogs say the same about all data blobs, whatever their indexes. */
const isSame = (one: DataBlobCatalog, other: DataBlobCatalog): boolean =>
  one.through === other.through &&
  one.open.join() === other.open.join() &&
  one.live.length === other.live.length &&
  one.live.every((id, at) => id === other.live[at]);
