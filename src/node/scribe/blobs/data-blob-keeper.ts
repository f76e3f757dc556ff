/** Decides which data blobs a scribe takes, and when it deletes those that are dead or cold. */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { Index } from '../../../core/types.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import { BLOB_BLOCK_BYTES, type Piece, type Pieces } from '../../../wire/blob.ts';
import { type DataBlobCatalog, deadBy, MAX_DATA_BLOBS } from '../../../wire/data-blob.ts';
import type { Unarchived } from '../retention/plan.ts';

/** A backup that has not renewed its hold for this long is taken for dead, even if its link stays. */
const HOLD_MILLIS = 60_000;
/** How often a catalog that has to wait is tried again. */
const RETRY_MILLIS = 250;
/**
 * Shares of the space for data blobs, with tiering. What is above the first takes the appends while the archive is away. They lie
 * apart, so that data blobs do not go back and forth as the log grows and shrinks.
 */
const SHARE = { evictAbove: 0.5, evictDownTo: 0.4, takeBackUpTo: 0.3 };
/** Without tiering all cold data blobs should come back, but not at the price of refused appends. */
const SHARE_WITHOUT_TIERING = 0.9;

export interface KeeperOptions {
  readonly files: BlobFiles;
  readonly log: Logger;
  readonly alarms: Alarms;
  readonly archive: Unarchived;
  /** Throws on a disk that must store nothing. */
  checkMember(): void;
  /** The index up to which the log on this disk is durable and known to be committed. */
  reached(): number;
  /** The data blobs up to this id may be left to the archive, by the newest configuration that this scribe has heard of. */
  coldThrough(): number;
  /** The same by the log on this disk. */
  loggedColdThrough(): number;
  hasTiering(): boolean;
  /** See `ScribeNodeOptions`. */
  readonly maxLocalBytes?: number | undefined;
  /** Measures how many bytes data blobs may still take. Negative if the journal is short of space. */
  headroomBytes(): Promise<number>;
  /** Measures how many bytes the file system has free, with the reserve. */
  freeBytes(): Promise<number>;
}

interface WaitingFacts extends Unarchived {
  /** Size of the data blobs on this disk that are dead by the newest catalog. */
  readonly deadBytes: number;
  readonly isShortOfSpace: boolean;
}

/**
 * Decides when a catalog takes effect: once the archive has the log up to it, and so every data blob that is dead by it. Like the
 * log, dead data blobs are kept only up to a bound, and never on a disk that is short of space.
 */
export class WaitingCatalogs {
  /** Kept beside the newest, which an archive that lags a little would never reach. */
  #oldest: DataBlobCatalog | null = null;
  #newest: DataBlobCatalog | null = null;

  get newest(): DataBlobCatalog | null {
    return this.#newest;
  }

  /** Returns false for a catalog that is not the newest. */
  add(catalog: DataBlobCatalog): boolean {
    if (catalog.index <= (this.#newest?.index ?? 0)) return false;
    this.#oldest ??= catalog;
    this.#newest = catalog;
    return true;
  }

  /** Takes out the newest catalog that may take effect; null if all must wait. */
  takeDue({ archived, maxUnarchivedBytes, deadBytes, isShortOfSpace }: WaitingFacts): DataBlobCatalog | null {
    const through: Index = deadBytes > (isShortOfSpace ? 0 : maxUnarchivedBytes) ? Number.POSITIVE_INFINITY : archived;
    const due = [this.#newest, this.#oldest].find((it) => it !== null && it.index <= through) ?? null;
    if (due === this.#newest) this.#newest = null;
    if (due !== null) this.#oldest = this.#newest;
    return due;
  }
}

export class DataBlobKeeper {
  readonly files: BlobFiles;
  readonly #options: KeeperOptions;
  /** When each hold ends. */
  readonly #holds = new Map<object, number>();
  /** The data blobs that are being stored. */
  readonly #arriving = new Map<number, Promise<void>>();
  /** Space that was promised to them and is not written yet. */
  #promisedBytes = 0;
  readonly #waiting = new WaitingCatalogs();
  #newest: DataBlobCatalog;
  #isDead: (id: number) => boolean;
  #pruning: Promise<void> = Promise.resolve();
  #cancelRetry = (): void => {};
  #isStopped = false;
  #isFull = false;
  #lastSize = 0;
  /** How many bytes of data blobs fit in all, as last measured. */
  #spaceBytes: number | undefined;

  constructor(options: KeeperOptions) {
    this.files = options.files;
    this.#options = options;
    this.#newest = this.files.catalog;
    this.#isDead = deadBy(this.#newest);
    this.#prune();
  }

  /** The newest catalog that has taken effect on this scribe. It may not have deleted by it yet. */
  get catalog(): DataBlobCatalog {
    return this.#newest;
  }

  /** The newest catalog that was heard, even if it waits for the archive. */
  get heard(): DataBlobCatalog {
    const waiting = this.#waiting.newest;
    return waiting !== null && waiting.index > this.#newest.index ? waiting : this.#newest;
  }

  /** True if the last data blob was refused for lack of space, and none was deleted since. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** So many bytes of data blobs should leave this disk for the archive. */
  get excessBytes(): number {
    return this.#mayEvict && this.#bytesAbove(SHARE.evictAbove) > 0 ? this.#bytesAbove(SHARE.evictDownTo) : 0;
  }

  /** So many bytes of cold data blobs may come back. */
  get spareBytes(): number {
    return Math.max(0, -this.#bytesAbove(this.#options.hasTiering() ? SHARE.takeBackUpTo : SHARE_WITHOUT_TIERING));
  }

  /** Free space without which the next data blobs would be refused. */
  get wantedBytes(): number {
    return 2 * this.#lastSize;
  }

  /** Call this when the free space was just measured. */
  measured(headroomBytes: number): void {
    const spaceBytes = this.files.dataBlobs.reduce((sum, { size }) => sum + size, headroomBytes);
    this.#spaceBytes = Math.min(Math.max(0, spaceBytes), Number.MAX_SAFE_INTEGER);
  }

  /** Deletes as many of these data blobs as this disk needs to. The caller has just verified the archive's copies. */
  evict(ids: readonly number[]): Promise<void> {
    const evicting = this.#pruning.then(() => this.#evict(ids));
    this.#pruning = evicting.catch(() => {}); // the caller is told
    return evicting;
  }

  isArriving(id: number): boolean {
    return this.#arriving.has(id);
  }

  isCold(id: number): boolean {
    return id <= this.#options.coldThrough();
  }

  /** False for a data blob that is dead, or that this scribe has left to the archive. */
  wants(id: number): boolean {
    return !this.#isDead(id) && (!this.isCold(id) || this.files.find(id) !== undefined);
  }

  /** Any committed catalog is safe, however old: what is dead stays dead. Returns whether this one tells something new. */
  hear(catalog: DataBlobCatalog): boolean {
    this.#options.checkMember();
    if (catalog.index <= this.#newest.index || isSame(catalog, this.#newest)) return false;
    if (catalog.index <= this.#options.archive.archived) this.#heed(catalog);
    else if (!this.#waiting.add(catalog)) return false;
    this.#prune();
    return true;
  }

  hold(holder: object): void {
    this.#holds.set(holder, systemClock.now() + HOLD_MILLIS);
  }

  release(holder: object): void {
    if (this.#holds.delete(holder)) this.#prune();
  }

  /**
   * Stores a data blob from its checked pieces. Rejects with the errors of `pieces` and of the file system, with NO_SPACE
   * before the journal's headroom is touched, and with SNAPSHOT_REFUSED.
   */
  async store(id: number, size: number, pieces: AsyncIterable<Piece>): Promise<void> {
    this.#options.checkMember();
    this.#lastSize = size;
    const stored = this.#store(id, size, pieces);
    this.#arriving.set(id, stored);
    try {
      await stored;
      this.#isFull = false;
    } catch (error) {
      this.#isFull ||= codeOf(error) === 'NO_SPACE';
      throw error;
    } finally {
      if (this.#arriving.get(id) === stored) this.#arriving.delete(id);
    }
    if (this.#isDead(id)) this.#prune();
  }

  /** Gives a data blob a file of its own, which frees segments. Resolves with false if that cannot be done now. */
  async rewrite(id: number, pieces: () => Pieces): Promise<boolean> {
    const { files } = this;
    if ((await this.#options.freeBytes()) < (files.find(id)?.blocks ?? 0) * BLOB_BLOCK_BYTES) return false;
    try {
      await files.folder.evenIfFull(() => files.store(id, pieces()));
    } catch (error) {
      if (['RANGE_GONE', 'CORRUPT', 'NO_SPACE', 'CLOSED'].includes(codeOf(error))) return false;
      throw error;
    }
    if (!this.wants(id)) this.#prune();
    return true;
  }

  /** Measures how many bytes of out-of-line values the log may still bring. A leader has `bytes` waiting; 0 if it only wants to know. */
  async spaceForOutOfLineValues(bytes: number): Promise<number> {
    const headroom = this.#count >= MAX_DATA_BLOBS ? 0 : (await this.#options.headroomBytes()) - this.#promisedBytes;
    this.#lastSize = Math.max(this.#lastSize, bytes);
    if (bytes > 0) this.#isFull = headroom < this.#lastSize;
    return Math.floor(Math.min(Math.max(0, headroom), Number.MAX_SAFE_INTEGER));
  }

  /** Resolves when nothing writes to the folder any more. Whatever feeds `store` must have been ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#cancelRetry();
    await Promise.allSettled([this.#pruning, ...this.#arriving.values()]);
  }

  async #store(id: number, size: number, pieces: AsyncIterable<Piece>): Promise<void> {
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
      if ((await this.#options.headroomBytes()) < this.#promisedBytes || this.#count >= MAX_DATA_BLOBS)
        throw new ScriptoriumError('NO_SPACE', `this disk has no room for a data blob of ${size} bytes beside its log`);
      await this.files.store(id, counted());
    } finally {
      written(left);
    }
  }

  /** Cold data blobs take no space here, but a catalog must be able to list them. */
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

  #bytesAbove(share: number): number {
    if (this.#spaceBytes === undefined) return 0;
    const { maxLocalBytes = Number.POSITIVE_INFINITY, hasTiering } = this.#options;
    const spaceBytes = hasTiering() ? Math.min(this.#spaceBytes, maxLocalBytes / SHARE.evictAbove) : this.#spaceBytes;
    return this.files.dataBlobs.reduce((sum, { size }) => sum + size, -Math.floor(share * spaceBytes));
  }

  async #evict(ids: readonly number[]): Promise<void> {
    let bytes = this.#bytesAbove(SHARE.evictDownTo);
    for (const id of ids) {
      if (bytes <= 0 || !this.#mayEvict) return;
      // Only data blobs that this disk's own log and catalog know of go: whoever reads the disk can then tell what is absent, and why.
      if (!this.isCold(id) || id > this.#options.loggedColdThrough() || !this.files.catalog.live.includes(id)) continue;
      bytes -= (this.files.find(id)?.blocks ?? 0) * BLOB_BLOCK_BYTES;
      await this.files.remove(id);
      this.#isFull = false;
    }
  }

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
   * Deleting waits for backups, and for this disk's own log: should it be the last one, it must have the data blobs that its log
   * names. A disk that is short of space waits for neither, or its log might never get there.
   */
  async #pruneIfDue(): Promise<void> {
    this.#cancelRetry();
    if (this.#isStopped) return;
    await this.#heedWaiting();
    if (this.#waiting.newest !== null) this.#pruneLater();
    const catalog = this.#newest;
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

const isSame = (one: DataBlobCatalog, other: DataBlobCatalog): boolean =>
  one.through === other.through &&
  one.open.join() === other.open.join() &&
  one.live.length === other.live.length &&
  one.live.every((id, at) => id === other.live[at]);
