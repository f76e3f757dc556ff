/**
 * Uploads the prerequisites of a snapshot or an archive segment: the data blobs and bundles that it refers to. The
 * uploader writes the snapshot or segment only after its prerequisites, so everything in the archive can be restored.
 * The exception is a data blob that the scribes have lost. Waiting for it would keep all later writes out of the
 * archive. So a segment lists that data blob although the archive lacks it, and a restore reports the loss.
 *
 * The hard part is to know which data blobs are needed, because only the state machine understands the commands. A data
 * blob goes through up to three stages:
 * - Open: the data blob is still growing, or waits for the command that "commits" it. Here, to commit a data blob means
 *   to make it part of the state. A data blob that is no longer open is "closed".
 * - Live: the data blob is committed, and the state needs it.
 * - Dead: the data blob will never be needed again.
 *
 * The id of a data blob is the index of the log entry that opened it.
 *
 * The leader can ask the state machine for a catalog, which lists the open and the live data blobs. But a catalog
 * describes only the present, and the uploader works on earlier entries. So `DataBlobTable` derives from successive
 * catalogs which data blobs an earlier entry may need.
 */

import { pause } from '../../../base/clock.ts';
import { allEnded } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, type Index, lastIndex, type MachineCode } from '../../../core/types.ts';
import { isCorrupt } from '../../../net/rpc/blobs.ts';
import { versionOf } from '../../../node/machine/code.ts';
import type { BuiltInContext, StoredHistory } from '../../../node/worker/built-in-service.ts';
import { type DataBlobCatalog, deadBy, MAX_LATER_DATA_BLOBS } from '../../../wire/data-blob.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Archive } from '../archive.ts';
import type { SnapshotDataBlobs } from '../format/contents.ts';
import { checkedBundle, isFault, orFault } from '../reading.ts';
import { isGone } from './attempts.ts';

/** The number of concurrent uploads. Each upload holds a whole data blob in memory. */
const DATA_BLOBS_AT_ONCE = 3;
/** How often to check whether an open data blob has been closed. */
const OPEN_DATA_BLOB_MILLIS = 250;

export interface PrerequisiteParts {
  readonly worker: BuiltInContext;
  readonly archive: Archive;
  readonly scribes: StoredHistory;
  readonly signal: AbortSignal;
  /**
   * Returns the index up to which archiving is complete. The scribes may have deleted the data blobs that were dead at
   * that index. This does no harm, because each of them is either archived or not needed.
   */
  since(): Index;
  /** Called with the data blobs that a segment or a snapshot is about to list, although they are lost. */
  lost(ids: readonly number[]): void;
}

export class Prerequisites {
  readonly #parts: PrerequisiteParts;
  readonly #table = new DataBlobTable();
  readonly #bundles = new Set<string>();
  /** The ids of the archived data blobs that a later segment or snapshot may still need. */
  readonly #dataBlobs: Set<number>;
  /**
   * The ids in `#dataBlobs` that are known only from a listing of the archive store. A crash may have truncated these
   * objects, so each is read once before a segment relies on it.
   */
  readonly #unread: Set<number>;
  #learning: Promise<unknown> = Promise.resolve();

  constructor(parts: PrerequisiteParts, listed: readonly number[]) {
    this.#parts = parts;
    this.#unread = new Set(listed);
    this.#dataBlobs = new Set(listed);
  }

  /** Uploads what these batches need. Resolves with the ids of the data blobs that their segment must list. */
  async ofSegment(batches: readonly Batch[]): Promise<readonly number[]> {
    const first = batches[0]!.firstIndex;
    const last = lastIndex(batches.at(-1)!);
    const codeUpgrades = batches.filter(({ codeUpgrade }) => codeUpgrade !== undefined);
    for (const { codeUpgrade } of codeUpgrades) await this.#putBundle(codeUpgrade!.to);
    await this.#learn(codeUpgrades.at(-1)?.firstIndex ?? first - 1, last);
    const needed = this.#table.committedIn(first, last);
    const { archive, signal } = this.#parts;
    for (const id of needed.filter((id) => this.#unread.has(id))) {
      if (isFault(await orFault(archive.getDataBlob(id, signal)))) this.#dataBlobs.delete(id);
      this.#unread.delete(id);
    }
    const lost = await this.#putDataBlobs(needed);
    if (lost.length > 0) this.#parts.lost(lost);
    return needed;
  }

  /**
   * Uploads what a snapshot needs. Resolves with the list of data blobs to store with the snapshot. Rejects with
   * RANGE_GONE if the scribes have lost one of those data blobs, unless its id is in `mayLack`.
   */
  async ofSnapshot({ id: { index }, code }: Snapshot, mayLack?: ReadonlySet<number>): Promise<SnapshotDataBlobs> {
    if (code !== null) await this.#putBundle(code);
    // The snapshot may refer to a data blob that is still growing. An archived object cannot be changed later, so wait
    // until the data blob is closed.
    for (await this.#learn(index, index); this.#table.isOpenAt(index); await this.#learn(index, index)) {
      await pause(OPEN_DATA_BLOB_MILLIS);
      this.#parts.signal.throwIfAborted();
    }
    const needed = { live: this.#table.liveAt(index), through: Math.min(index, this.#table.through) };
    const lost = await this.#putDataBlobs(needed.live);
    const awaited = lost.find((id) => mayLack?.has(id) !== true);
    if (awaited !== undefined)
      throw new ScriptoriumError('RANGE_GONE', `the snapshot needs data blob ${awaited}, which the scribes have lost`);
    if (lost.length > 0) this.#parts.lost(lost);
    return needed;
  }

  /** Resolves with the ids of the data blobs that the present state needs. */
  async liveNow(): Promise<ReadonlySet<number>> {
    const { worker } = this.#parts;
    return new Set((await worker.liveDataBlobs(worker.commitIndex()))?.live);
  }

  /** Frees memory for dead data blobs. Call it when the archive has a snapshot at `index` and the log before it. */
  forgetBefore(index: Index): void {
    for (const id of this.#table.forgetBefore(index)) this.#dataBlobs.delete(id);
  }

  /**
   * Fetches a catalog, and updates the table with the data blobs that were committed up to `index`. Calls run one at a
   * time.
   *
   * @param upgradedAt An entry after which the code stays the same through `index`. The worker first waits until it
   *   has applied this entry, because the catalog must come from the code that is in force at `index`.
   */
  #learn(upgradedAt: Index, index: Index): Promise<void> {
    const { worker, scribes, since } = this.#parts;
    const learn = async (): Promise<void> => {
      const catalog = await worker.liveDataBlobs(index, upgradedAt);
      if (catalog === null) return;
      const table = this.#table;
      const known = table.through;
      if (!table.hasUnnoted(catalog)) return table.learn(catalog, []);
      // Ask the scribes which data blobs they hold. The catalog omits dead data blobs, but an earlier entry may still
      // need one. The callback checks that a scribe has kept all that the archive needs: `deleted` is the catalog that
      // the scribe uses to delete dead data blobs. If too few scribes pass the check, the call rejects.
      const found = await scribes.dataBlobIds((deleted) => deleted.index <= since() || !table.hasUnnoted(deleted));
      this.#table.learn(catalog, [...found, ...catalog.live, ...(known === 0 ? this.#dataBlobs : [])]);
    };
    const learning = this.#learning.then(learn);
    this.#learning = learning.catch(() => {});
    return learning;
  }

  /**
   * Uploads the data blobs that the archive lacks, and resolves with the ids of those that the scribes have lost.
   * Settles only after all uploads end, so retries do not pile up.
   */
  async #putDataBlobs(ids: readonly number[]): Promise<readonly number[]> {
    const { worker, archive, scribes, signal } = this.#parts;
    // Skip cold data blobs: the archive already has a verified copy of each. If such a copy has been lost since, the
    // archive's scrubber must repair it. That loss must not hold up the archiving of the log.
    const { coldThrough = 0 } = worker.configuration();
    const wanted = ids.filter((id) => id > coldThrough && !this.#dataBlobs.has(id));
    if (wanted.length === 0) return [];
    const left = wanted.values();
    const read = await scribes.dataBlobReader();
    const uploadRest = async (): Promise<void> => {
      for (const id of left) {
        const parts = await read(id).catch((error: unknown) => this.#nullIfLost(id, error));
        if (parts === null) continue;
        await archive.putDataBlob(id, parts, signal);
        this.#dataBlobs.add(id);
      }
    };
    await allEnded(Array.from({ length: DATA_BLOBS_AT_ONCE }, uploadRest));
    return wanted.filter((id) => !this.#dataBlobs.has(id));
  }

  /**
   * Resolves with null if `error` shows that the data blob is lost, and otherwise rejects with `error`. A data blob
   * that is absent but dead is not lost. The scribes have deleted it, and the archive can resume at a newer snapshot.
   */
  async #nullIfLost(id: number, error: unknown): Promise<null> {
    if (isCorrupt(error) || (isGone(error) && (await this.liveNow()).has(id))) return null;
    throw error;
  }

  /** Uploads a bundle. If the scribes have lost it, only warns: a worker can be started with that code instead. */
  async #putBundle(code: MachineCode): Promise<void> {
    const { worker, archive, scribes, signal } = this.#parts;
    // Code with a version number is a built-in state machine, which has no bundle.
    if (versionOf(code) !== null || this.#bundles.has(code.hash)) return;
    if (!isFault(await orFault(checkedBundle(archive, code.hash, signal)))) return void this.#bundles.add(code.hash);
    const bundle = await scribes.bundle(code.hash, signal);
    if (bundle === null)
      return worker.logger.warn(code, 'no scribe has a trusted copy of this code, so it cannot be archived');
    await archive.putBundle(code.hash, bundle, signal);
    this.#bundles.add(code.hash);
  }
}

const NEVER = Number.POSITIVE_INFINITY;

/**
 * The known lifetime of one data blob. Its id is the index of the entry that opened it.
 *
 * A segment needs the data blob only if one of its entries commits the data blob. Entries that merely add out-of-line
 * values to the data blob do not count, because their segment contains those values itself.
 */
interface DataBlob {
  readonly id: number;
  /** An upper bound on the index of the entry that committed the data blob. */
  committedBy: Index;
  /** No state at or after this index needs the data blob. `NEVER` while the data blob is not known to be dead. */
  deadFrom: Index;
}

/**
 * Decides which data blobs a segment or a snapshot needs. The table sees the catalog only now and then, so it knows
 * only bounds for when a data blob was committed and when it died. An answer may include extra data blobs, but must
 * never omit a needed one.
 */
export class DataBlobTable {
  /** The known data blobs, sorted by id. */
  #dataBlobs: DataBlob[] = [];
  #through = 0;
  #open: readonly number[] = [];

  /**
   * The id up to which the table is complete. Each committed data blob up to this id is in the table, unless it was
   * open in the latest catalog, or was already dead when the table was created.
   */
  get through(): number {
    return this.#through;
  }

  /** Returns whether any data blob that was opened at or before `index` is still open. */
  isOpenAt(index: Index): boolean {
    return this.#open.some((id) => id <= index);
  }

  /** Returns whether the catalog suggests that there are closed data blobs which this table does not know yet. */
  hasUnnoted({ through, open }: DataBlobCatalog): boolean {
    return through > this.#through || this.#open.some((id) => id <= through && !open.includes(id));
  }

  /**
   * Updates the table from a catalog.
   * @param found The ids of the data blobs that exist, from a listing that was made after the catalog was read. May be
   *   empty if `hasUnnoted(catalog)` is false.
   */
  learn(catalog: DataBlobCatalog, found: Iterable<number>): void {
    const isNew = (id: number): boolean => (id > this.#through || this.#open.includes(id)) && id <= catalog.through;
    const added = [...new Set(found)]
      .filter((id) => isNew(id) && !catalog.open.includes(id))
      .sort((one, other) => one - other);
    for (const [position, id] of added.entries()) {
      // The data blob was committed at or before `catalog.index`, or never. There may be a tighter bound: a data blob
      // can no longer be committed once MAX_LATER_DATA_BLOBS later ones were opened. The id of the last of those is the
      // index at which that happened.
      const committedBy = Math.min(catalog.index, added[position + MAX_LATER_DATA_BLOBS] ?? NEVER);
      this.#dataBlobs.push({ id, committedBy, deadFrom: NEVER });
    }
    this.#dataBlobs.sort((one, other) => one.id - other.id);
    this.#open = catalog.open;
    this.#through = Math.max(this.#through, catalog.through);
    const isDead = deadBy(catalog);
    for (const dataBlob of this.#dataBlobs)
      if (isDead(dataBlob.id)) dataBlob.deadFrom = Math.min(dataBlob.deadFrom, catalog.index);
  }

  /** Returns the data blobs that the entries `first` to `last` may have committed. Works for any range of entries. */
  committedIn(first: Index, last: Index): number[] {
    return this.#dataBlobs.filter(({ id, committedBy }) => id <= last && committedBy >= first).map(({ id }) => id);
  }

  /** Returns the data blobs that the state after the entry `index` may need. */
  liveAt(index: Index): number[] {
    return this.#dataBlobs.filter(({ id, deadFrom }) => id <= index && index < deadFrom).map(({ id }) => id);
  }

  /**
   * Removes the data blobs that died before `index`, and returns their ids. Afterwards, the table must not be asked
   * about indexes before `index`.
   */
  forgetBefore(index: Index): number[] {
    const dead = this.#dataBlobs.filter(({ deadFrom }) => deadFrom < index);
    this.#dataBlobs = this.#dataBlobs.filter(({ deadFrom }) => deadFrom >= index);
    return dead.map(({ id }) => id);
  }
}
