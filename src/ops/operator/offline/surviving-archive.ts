/** What the archive of a lost cluster adds to its disks. Unlike a restore, a recovery goes on without what is damaged or missing. */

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

/** All calls reject with STORE_FAILED, WRONG_KEY or UNSUPPORTED_FORMAT: none of these shows that anything is lost. */
export class SurvivingArchive {
  /** The newest that can be read to its end. */
  snapshot: ArchivedSnapshot | null = null;
  /** The last entry of which it has any trace. */
  end: Point = { index: 0, millis: 0 };
  /** What is wrong with the snapshots and segments that were passed over. */
  readonly faults = new Set<string>();
  readonly #archive: Archive;
  readonly #progress: Progress;
  readonly #segments: SegmentName[] = [];
  readonly #namedDataBlobs = new Set<number>();

  private constructor(archive: Archive, progress: Progress) {
    this.#archive = archive;
    this.#progress = progress;
  }

  /** Rejects with RANGE_GONE if it is empty, as a share is that is not mounted, and with CORRUPT if it has two histories. */
  static async of(archive: Archive, progress: Progress): Promise<SurvivingArchive> {
    const surviving = new SurvivingArchive(archive, progress);
    await surviving.#list();
    return surviving;
  }

  get url(): string {
    return this.#archive.url;
  }

  /** Those that can be read, from the snapshot on, in the order of their first entries. They may overlap, and have holes. */
  async *segments(): AsyncGenerator<Segment, void> {
    let done = 0;
    // Faults are noted in order, and not as they are read ahead: a plan must come out the same each time.
    for await (const [, read] of readAhead(this.#segments, (name) => orFault(this.#archive.getSegment(name)))) {
      this.#progress("reading the archive's log", ++done / this.#segments.length);
      const segment = unlessLost(read, this.faults);
      if (segment === null) continue;
      for (const id of segment.dataBlobs) this.#namedDataBlobs.add(id);
      yield segment;
    }
  }

  /** The data blobs that its snapshot and the segments read so far name, and later ones up to `through`, whose segment it may lack. */
  async dataBlobIds(through: Index): Promise<number[]> {
    const { live = [], through: known = 0 } = this.snapshot?.dataBlobs ?? {};
    const ids = [...live, ...this.#namedDataBlobs];
    for await (const { id } of this.#archive.lister().dataBlobs(known + 1)) {
      if (id > through) break;
      ids.push(id);
    }
    return ids;
  }

  /** Null if it is damaged or missing. */
  async dataBlob(id: number): Promise<Uint8Array | null> {
    return unlessLost(await orFault(this.#archive.getDataBlob(id)));
  }

  /** Null if it is damaged or missing. */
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
