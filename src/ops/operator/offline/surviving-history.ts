/**
 * Merges the surviving disks and the archive of a cluster that has lost its quorum into the longest possible history.
 * unsafe-recovery.ts copies this history into a new cluster.
 *
 * The history starts at the newest snapshot from either source. Every archived entry is committed, so the archive takes
 * precedence. The disks supply the entries that are missing from the archive, including those after the archive's end.
 * A disk's log is used only if it contains the last entry of the history so far. A log that has a different entry at
 * that index has diverged, and its later entries were never committed.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import {
  type Batch,
  type EntryId,
  type Index,
  type LoggedConfiguration,
  lastIndex,
  ORIGIN,
} from '../../../core/types.ts';
import { ownDisk } from '../../../net/rpc/blobs.ts';
import { type FoundDataBlob, findDataBlobs, newestCatalog } from '../../../net/rpc/data-blobs.ts';
import { deadBy, NO_CATALOG } from '../../../wire/data-blob.ts';
import type { SurvivingArchive } from './surviving-archive.ts';
import type { SurvivingLog, SurvivingSnapshot } from './surviving-log.ts';

const firstOf = ({ firstIndex, term }: Batch): EntryId => ({ index: firstIndex, term });

export class SurvivingHistory {
  /** The snapshot that the history starts from. Null if the history starts at entry 1. */
  readonly start: SurvivingSnapshot | null;
  readonly archive: SurvivingArchive | null;
  /** The last entry that `read` has reached. */
  last: EntryId;
  /** The timestamp of `last`. */
  millis: number;
  /** The newest configuration up to `last`, or null if none has been read yet. */
  configuration: LoggedConfiguration | null;
  /** The last entry that came from a snapshot or the archive, and is therefore known to be committed. */
  committed: Index;
  readonly #logs: readonly SurvivingLog[];
  /** For each term in the history so far, the index of its last entry. */
  readonly #termEnds = new Map<number, Index>();
  /** The ids of the data blobs that a scribe can rebuild from the out-of-line values in the history. */
  readonly #loggedDataBlobs = new Set<number>();

  /**
   * @param logs The logs of the surviving disks, in order of preference.
   * @param onDisks The newest snapshot on those disks from which the preferred log, `logs[0]`, can continue.
   */
  constructor(logs: readonly SurvivingLog[], onDisks: SurvivingSnapshot | null, archive: SurvivingArchive | null) {
    const archived = archive?.snapshot ? { directory: archive.url, ...archive.snapshot } : null;
    this.start = (archived?.snapshot.id.index ?? 0) > (onDisks?.snapshot.id.index ?? 0) ? archived : onDisks;
    this.archive = archive;
    this.last = this.start?.snapshot.id ?? ORIGIN;
    this.millis = this.start?.snapshot.timestampMillis ?? 0;
    this.configuration = this.start?.snapshot.configuration ?? null;
    this.committed = this.last.index;
    this.#logs = logs;
    this.#termEnds.set(this.last.term, this.last.index);
  }

  /**
   * Yields the entries after `start`. Call it only once. Throws WRONG_CLUSTER if a disk and the archive have different
   * histories.
   */
  async *read(): AsyncGenerator<readonly Batch[], void> {
    if (this.archive?.snapshot) this.#assertAgrees(this.archive.snapshot.snapshot.id);
    for await (const { batches } of this.archive?.segments() ?? []) {
      await this.#compare(batches);
      yield* this.#fromDisks(batches[0]!.firstIndex - 1);
      const fresh = batches.filter((batch) => lastIndex(batch) > this.last.index);
      if (fresh.length === 0) continue;
      if (!this.#leadsTo(firstOf(fresh[0]!))) break;
      yield this.#advance(fresh);
      this.committed = this.last.index;
    }
    yield* this.#fromDisks(Number.POSITIVE_INFINITY);
  }

  /**
   * Returns the data blobs that the history may need, by id. Each id maps to the blob's copies on the disks, or to null
   * if no disk has a copy. Call this after `read` has finished.
   */
  async dataBlobs(): Promise<ReadonlyMap<number, FoundDataBlob | null>> {
    const { index } = this.last;
    const committed = this.#logs.map(({ scribe }) => scribe.log.logStart);
    const ends = [
      this.start?.snapshot.id ?? ORIGIN,
      ...[...this.#termEnds].map(([term, end]) => ({ index: end, term })),
    ];
    const lists = await Promise.all(
      this.#logs.map(async ({ scribe }) => {
        const files = await scribe.dataBlobs(index, [...committed, ...ends]);
        return { holder: ownDisk(scribe.directory, files), catalog: files.catalog, dataBlobs: files.dataBlobs };
      }),
    );
    const catalog = newestCatalog(lists.filter((list) => list.catalog.index <= index));
    const isDead = deadBy(catalog);
    const isDeadInArchive = deadBy(this.archive?.snapshot?.dataBlobs ?? NO_CATALOG);
    const found = new Map(findDataBlobs(lists, catalog).found.map((dataBlob) => [dataBlob.id, dataBlob]));
    const named = [...lists.flatMap((list) => list.catalog.live), ...((await this.archive?.dataBlobIds(index)) ?? [])];
    const ids = [...found.keys(), ...named].filter((id) => id <= index && !isDead(id) && !isDeadInArchive(id));
    return new Map(ids.sort((candidate, other) => candidate - other).map((id) => [id, found.get(id) ?? null]));
  }

  /** Returns whether a scribe can rebuild this data blob from the recovered log alone. Call this after `read`. */
  hasInLog(dataBlob: number): boolean {
    return this.#loggedDataBlobs.has(dataBlob);
  }

  async *#fromDisks(through: Index): AsyncGenerator<readonly Batch[], void> {
    while (this.last.index < through) {
      const log = this.#logs.find((candidate) => candidate.has(this.last));
      const batches = (await log?.read(this.last.index + 1))?.filter((batch) => lastIndex(batch) <= through) ?? [];
      if (batches.length === 0) return;
      yield this.#advance(batches);
    }
  }

  /**
   * Returns whether the archived entry `next` continues the history so far. The answer can be no even if the index
   * fits, because the preceding entries may come from a disk and may never have been committed.
   */
  #leadsTo(next: EntryId): boolean {
    const { last } = this;
    if (next.index !== last.index + 1 || next.term < last.term) return false;
    if (last.index === this.committed || last.term === next.term) return true;
    // The term changes here, and `last` came from a disk. Some disk must show that `next` follows `last`, or that
    // `last` is committed.
    return this.#logs.some((log) => log.has(last) && (log.has(next) || log.commit.index >= last.index));
  }

  #advance(batches: readonly Batch[]): readonly Batch[] {
    for (const batch of batches) {
      const { term, configuration, place } = batch;
      this.last = { index: lastIndex(batch), term };
      this.millis = batch.timestampMillis;
      this.#termEnds.set(term, this.last.index);
      if (configuration !== undefined) this.configuration = { id: firstOf(batch), configuration };
      if (place?.offset === 0) this.#loggedDataBlobs.add(place.dataBlob);
    }
    return batches;
  }

  /**
   * Throws if a disk contradicts these archived batches. Indexes and terms are not enough, because a cluster that was
   * cloned from this one can have a different entry with the same index and term. So for each disk, the bytes of the
   * last batch that it has in common with `archived` are compared too.
   */
  async #compare(archived: readonly Batch[]): Promise<void> {
    for (const batch of archived) this.#assertAgrees(firstOf(batch));
    for (const log of this.#logs) {
      const shared = archived.findLast((batch) => log.has(firstOf(batch)));
      if (shared === undefined) continue;
      const [own] = await log.read(shared.firstIndex, 1);
      if (own !== undefined && Buffer.compare(own.bytes, shared.bytes) !== 0)
        throw this.#differs(log, shared.firstIndex);
    }
  }

  #assertAgrees(archived: EntryId): void {
    const other = this.#logs.find((log) => archived.index <= log.commit.index && !log.holds(archived));
    if (other !== undefined) throw this.#differs(other, archived.index);
  }

  #differs({ scribe }: SurvivingLog, index: Index): ScriptoriumError {
    return new ScriptoriumError(
      'WRONG_CLUSTER',
      `${scribe.directory} and ${this.archive?.url} differ at entry ${index}, ` +
        'so one of them may belong to a copy of the cluster; nothing was created; ' +
        'leave out that directory, add --without-archive, or restore with `scriptorium init --from`',
    );
  }
}
