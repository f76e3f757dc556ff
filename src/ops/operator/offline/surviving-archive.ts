/**
 * Reads the archive of a cluster that has lost its quorum. An unsafe recovery (unsafe-recovery.ts) takes from the
 * archive what the surviving disks lack. In this file, a segment is an archive object with consecutive log entries.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';
import type { StoredBundle } from '../../../node/machine/programs/stored-bundle.ts';
import type { Archive, ArchivedSnapshot } from '../../archive/archive.ts';
import type { Segment } from '../../archive/format/contents.ts';
import type { SegmentName, SnapshotName } from '../../archive/format/names.ts';
import { firstOf } from '../../archive/lister.ts';
import { endOf, type Point } from '../../archive/plan/spans.ts';
import { checkedBundle, orFault, readAhead } from '../../archive/reading.ts';
import { disagreementsIn } from '../archive/overlaps.ts';

export type Progress = (step: string, share: number) => void;

/**
 * Reads what can still be read of an archive. Unlike a restore, it skips objects that are damaged or missing. Other
 * errors, such as STORE_FAILED, WRONG_KEY or UNSUPPORTED_FORMAT, do not mean that data is lost, so the methods reject.
 */
export class SurvivingArchive {
  /** The newest archived snapshot that can be read in full, or null. */
  snapshot: ArchivedSnapshot | null = null;
  /** The last entry that any listed snapshot or segment covers, whether or not that object is readable. */
  end: Point = { index: 0, millis: 0 };
  /** The error messages of the snapshots and segments that were skipped. */
  readonly faults = new Set<string>();
  readonly #archive: Archive;
  readonly #progress: Progress;
  readonly #segments: SegmentName[] = [];
  readonly #namedDataBlobs = new Set<number>();

  private constructor(archive: Archive, progress: Progress) {
    this.#archive = archive;
    this.#progress = progress;
  }

  /**
   * Lists the archive and finds its newest readable snapshot. Rejects with RANGE_GONE if the archive is empty, which
   * may just mean that a network share is not mounted. Rejects with CORRUPT if it holds two conflicting histories.
   */
  static async of(archive: Archive, progress: Progress): Promise<SurvivingArchive> {
    const surviving = new SurvivingArchive(archive, progress);
    await surviving.#list();
    return surviving;
  }

  get url(): string {
    return this.#archive.url;
  }

  /** Yields the readable segments that follow `snapshot`, sorted by first index. They may overlap, or leave holes. */
  async *segments(): AsyncGenerator<Segment, void> {
    let done = 0;
    // Record faults in the order of the segments, not in the order in which the reads finish. The faults become part of
    // the recovery plan. A plan is identified by its hash, so every run must produce exactly the same plan.
    for await (const [, read] of readAhead(this.#segments, (name) => orFault(this.#archive.getSegment(name)))) {
      this.#progress("reading the archive's log", ++done / this.#segments.length);
      const segment = unlessLost(read, this.faults);
      if (segment === null) continue;
      for (const id of segment.dataBlobs) this.#namedDataBlobs.add(id);
      yield segment;
    }
  }

  /**
   * Returns the ids of the data blobs that the recovery may need:
   * - Those that `snapshot` refers to.
   * - Those that a segment refers to, if `segments` has already yielded that segment.
   * - All archived data blobs that are newer than `snapshot`, up to the id `through`. They are included because the
   *   segment that refers to one of them may be missing from the archive.
   */
  async dataBlobIds(through: Index): Promise<number[]> {
    const { live = [], through: known = 0 } = this.snapshot?.dataBlobs ?? {};
    const ids = [...live, ...this.#namedDataBlobs];
    for await (const { id } of this.#archive.lister().dataBlobs(known + 1)) {
      if (id > through) break;
      ids.push(id);
    }
    return ids;
  }

  /** Reads a data blob. Returns null if it is damaged or missing. */
  async dataBlob(id: number): Promise<Uint8Array | null> {
    return unlessLost(await orFault(this.#archive.getDataBlob(id)));
  }

  /** Reads a bundle. Returns null if it is damaged or missing. */
  async bundle(hash: string): Promise<StoredBundle | null> {
    return unlessLost(await orFault(checkedBundle(this.#archive, hash)));
  }

  async #list(): Promise<void> {
    const lister = this.#archive.lister();
    const snapshots: SnapshotName[] = [];
    for await (const name of lister.snapshotsUntil()) {
      snapshots.push(name);
      this.snapshot = unlessLost(await orFault(this.#readSnapshot(name)), this.faults);
      if (this.snapshot !== null) break;
    }
    const segments = this.#segments;
    for await (const name of lister.segments(this.snapshot?.snapshot.id.index)) segments.push(name);
    for (const point of [...snapshots, ...segments.slice(-1).map(endOf)])
      if (point.index > this.end.index) this.end = point;
    if (this.end.index === 0 && (await firstOf(lister.dataBlobs())) === undefined)
      throw new ScriptoriumError('RANGE_GONE', `there is nothing at ${this.url}`);
    const [disagreement] = await disagreementsIn(this.#archive, { segments, snapshots });
    if (disagreement !== undefined) throw disagreement.error;
    segments.sort((one, other) => one.firstIndex - other.firstIndex);
  }

  async #readSnapshot(name: SnapshotName): Promise<ArchivedSnapshot> {
    const source = await this.#archive.getSnapshot(name);
    let done = 0;
    for await (const _ of source.blocks())
      this.#progress("checking the archive's snapshot", ++done / source.snapshot.blocks);
    return source;
  }
}

function unlessLost<T>(read: T | ScriptoriumError, faults?: Set<string>): T | null {
  if (!isScriptoriumError(read)) return read;
  if (!['CORRUPT', 'RANGE_GONE'].includes(read.code)) throw read;
  faults?.add(read.message);
  return null;
}
