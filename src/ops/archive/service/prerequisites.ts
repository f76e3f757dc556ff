/** Uploads the data blobs and bundles that a segment or a snapshot needs. Neither may be put before this has resolved for it. */

import { pause } from '../../../base/clock.ts';
import { allEnded } from '../../../base/concurrency.ts';
import { type Batch, type Index, lastIndex, type MachineCode } from '../../../core/types.ts';
import { versionOf } from '../../../node/machine/code.ts';
import type { BuiltInContext, StoredHistory } from '../../../node/worker/built-in-service.ts';
import { type DataBlobCatalog, deadBy, MAX_LATER_DATA_BLOBS } from '../../../wire/data-blob.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Archive } from '../archive.ts';
import type { SnapshotDataBlobs } from '../format/contents.ts';
import { checkedBundle, isFault, orFault } from '../reading.ts';

/** Each is in memory as a whole. */
const DATA_BLOBS_AT_ONCE = 3;
const OPEN_DATA_BLOB_MILLIS = 250;

export interface PrerequisiteParts {
  readonly worker: BuiltInContext;
  readonly archive: Archive;
  readonly scribes: StoredHistory;
  readonly signal: AbortSignal;
  /** The data blobs that were dead by this entry are of no interest, or archived. */
  since(): Index;
}

export class Prerequisites {
  readonly #parts: PrerequisiteParts;
  readonly #table = new DataBlobTable();
  readonly #bundles = new Set<string>();
  /** The data blobs that the archive has, and that may be asked for again. */
  readonly #dataBlobs: Set<number>;
  /** Those among them that are known only by name. A crash may have cut their upload short. */
  readonly #unread: Set<number>;
  #learning: Promise<unknown> = Promise.resolve();

  constructor(parts: PrerequisiteParts, listed: readonly number[]) {
    this.#parts = parts;
    this.#unread = new Set(listed);
    this.#dataBlobs = new Set(listed);
  }

  /** Resolves with the data blobs for the segment's header. */
  async ofSegment(batches: readonly Batch[]): Promise<readonly number[]> {
    const first = batches[0]!.firstIndex;
    const last = lastIndex(batches.at(-1)!);
    const codeUpgrades = batches.filter(({ codeUpgrade }) => codeUpgrade !== undefined);
    for (const { codeUpgrade } of codeUpgrades) await this.#putBundle(codeUpgrade!.to);
    await this.#learn(codeUpgrades.at(-1)?.firstIndex ?? first - 1, last);
    const needed = this.#table.committedIn(first, last);
    const { archive, signal } = this.#parts;
    for (const id of needed.filter((one) => this.#unread.has(one))) {
      if (isFault(await orFault(archive.getDataBlob(id, signal)))) this.#dataBlobs.delete(id);
      this.#unread.delete(id);
    }
    await this.#putDataBlobs(needed);
    return needed;
  }

  async ofSnapshot({ id: { index }, code }: Snapshot): Promise<SnapshotDataBlobs> {
    if (code !== null) await this.#putBundle(code);
    // The snapshot may name out-of-line values in a data blob that still grows, and an archived object never changes.
    for (await this.#learn(index, index); this.#table.isOpenAt(index); await this.#learn(index, index)) {
      await pause(OPEN_DATA_BLOB_MILLIS);
      this.#parts.signal.throwIfAborted();
    }
    const needed = { live: this.#table.liveAt(index), through: Math.min(index, this.#table.through) };
    await this.#putDataBlobs(needed.live);
    return needed;
  }

  /** The archive has the log up to this entry, and a snapshot of it. */
  forgetBefore(index: Index): void {
    for (const id of this.#table.forgetBefore(index)) this.#dataBlobs.delete(id);
  }

  /** Learns of the data blobs that were committed up to `index`. Only the code that runs from `upgradedAt` on tells if there can be any. */
  #learn(upgradedAt: Index, index: Index): Promise<void> {
    const { worker, scribes, since } = this.#parts;
    const learn = async (): Promise<void> => {
      const catalog = await worker.liveDataBlobs(index, upgradedAt);
      if (catalog === null) return;
      const table = this.#table;
      const known = table.through;
      if (!table.hasUnnoted(catalog)) return table.learn(catalog, []);
      const found = await scribes.dataBlobIds((deleted) => deleted.index <= since() || !table.hasUnnoted(deleted));
      this.#table.learn(catalog, [...found, ...catalog.live, ...(known === 0 ? this.#dataBlobs : [])]);
    };
    const learning = this.#learning.then(learn);
    this.#learning = learning.catch(() => {});
    return learning;
  }

  /** Every upload loop has ended when this settles, so that attempts do not pile up. */
  async #putDataBlobs(ids: readonly number[]): Promise<void> {
    const { worker, archive, scribes, signal } = this.#parts;
    // Cold data blobs are the scrubber's to repair. One that is lost must not keep the log out of the archive.
    const { coldThrough = 0 } = worker.configuration();
    const wanted = ids.filter((id) => id > coldThrough && !this.#dataBlobs.has(id));
    if (wanted.length === 0) return;
    const left = wanted.values();
    const read = await scribes.dataBlobReader();
    const uploadRest = async (): Promise<void> => {
      for (const id of left) {
        await archive.putDataBlob(id, await read(id), signal);
        this.#dataBlobs.add(id);
      }
    };
    await allEnded(Array.from({ length: DATA_BLOBS_AT_ONCE }, uploadRest));
  }

  /** If the scribes have lost a bundle, the archive is still good for workers that are started with that code. */
  async #putBundle(code: MachineCode): Promise<void> {
    const { worker, archive, scribes, signal } = this.#parts;
    if (versionOf(code) !== null || this.#bundles.has(code.hash)) return;
    if (!isFault(await orFault(checkedBundle(archive, code.hash, signal)))) return void this.#bundles.add(code.hash);
    const bundle = await scribes.bundle(code.hash, signal);
    if (bundle === null)
      return worker.logger.warn(code, 'no scribe has a trusted copy of this code, so the archive lacks it too');
    await archive.putBundle(code.hash, bundle, signal);
    this.#bundles.add(code.hash);
  }
}

const NEVER = Number.POSITIVE_INFINITY;

/** A data blob's id is the index of the entry that opened it. A segment that has out-of-line values does not need their data blob. */
interface DataBlob {
  readonly id: number;
  /** No later entry has committed it. */
  committedBy: Index;
  /** No state from this entry on needs it. */
  deadFrom: Index;
}

/**
 * Decides which data blobs a segment or a snapshot needs. It sees the catalog of the named logs only now and then, so it knows a
 * data blob's commit and end only within bounds. It may name a data blob too many, and must never name one too few.
 */
export class DataBlobTable {
  /** In order of their ids. */
  #dataBlobs: DataBlob[] = [];
  #through = 0;
  #open: readonly number[] = [];

  /** Every data blob up to this id that was ever committed is known, or is open, or was needless before the table began. */
  get through(): number {
    return this.#through;
  }

  /** Whether a data blob that was opened up to this entry is still open. */
  isOpenAt(index: Index): boolean {
    return this.#open.some((id) => id <= index);
  }

  /** Whether the catalog may have closed data blobs that this table does not know. */
  hasUnnoted({ through, open }: DataBlobCatalog): boolean {
    return through > this.#through || this.#open.some((id) => id <= through && !open.includes(id));
  }

  /** `found`: the ids of data blobs that exist, looked for after `catalog` was read. Needed only if that `hasUnnoted`. */
  learn(catalog: DataBlobCatalog, found: Iterable<number>): void {
    const isNew = (id: number): boolean => (id > this.#through || this.#open.includes(id)) && id <= catalog.through;
    const added = [...new Set(found)]
      .filter((id) => isNew(id) && !catalog.open.includes(id))
      .sort((one, other) => one - other);
    for (const [position, id] of added.entries()) {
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

  /** The data blobs that these entries may have committed. Any segment with such an entry names them, whoever has cut it. */
  committedIn(first: Index, last: Index): number[] {
    return this.#dataBlobs.filter(({ id, committedBy }) => id <= last && committedBy >= first).map(({ id }) => id);
  }

  /** The data blobs that the state after this entry may need. */
  liveAt(index: Index): number[] {
    return this.#dataBlobs.filter(({ id, deadFrom }) => id <= index && index < deadFrom).map(({ id }) => id);
  }

  /** No earlier entry or state will be asked for. Returns the ids of the data blobs that only those needed. */
  forgetBefore(index: Index): number[] {
    const needless = this.#dataBlobs.filter(({ deadFrom }) => deadFrom < index);
    this.#dataBlobs = this.#dataBlobs.filter(({ deadFrom }) => deadFrom >= index);
    return needless.map(({ id }) => id);
  }
}
