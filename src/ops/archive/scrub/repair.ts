/**
 * Rewrites damaged or missing objects of an archive from the copies that the scribes still have. The scrubber
 * (scrubber.ts) finds such objects and calls this class. Nothing is ever deleted here.
 *
 * A segment here is an archive segment. A data blob is _opened_ by one log entry, and takes that entry's index as its
 * id. A later entry _commits_ the data blob, which makes it part of the state.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { type EntryId, type Index, lastIndex, ORIGIN } from '../../../core/types.ts';
import type { StoredHistory } from '../../../node/worker/built-in-service.ts';
import { sizeOf } from '../../../wire/blob.ts';
import { MAX_LATER_DATA_BLOBS } from '../../../wire/data-blob.ts';
import type { Archive } from '../archive.ts';
import { type ArchivedChunk, MAX_CONTENT_BYTES, nameOfSnapshot, type SnapshotDataBlobs } from '../format/contents.ts';
import { type SegmentName, type SnapshotName, snapshotKey } from '../format/names.ts';
import { firstOf } from '../lister.ts';
import type { Hole } from '../plan/spans.ts';
import { isFault, orFault } from '../reading.ts';

/** A hole (a range of missing entries) can be of any length, so it is filled with log segments of about this size. */
const FILL_BYTES = 16 * 1024 * 1024;

const gone = (what: string): ScriptoriumError => new ScriptoriumError('RANGE_GONE', `no scribe has ${what}`);

/** Each method rejects with RANGE_GONE if the scribes no longer have the data, or with a scribe's or store's error. */
export class ArchiveRepair {
  readonly #archive: Archive;
  readonly #scribes: StoredHistory;
  /**
   * Returns the ids of the data blobs that the state needs now. Each snapshot and segment has a list of data blobs, and
   * a rewritten list must not omit a needed data blob just because the archive has lost it.
   */
  readonly #liveDataBlobs: () => readonly number[];
  readonly #signal: AbortSignal;

  constructor(archive: Archive, scribes: StoredHistory, liveDataBlobs: () => readonly number[], signal: AbortSignal) {
    this.#archive = archive;
    this.#scribes = scribes;
    this.#liveDataBlobs = liveDataBlobs;
    this.#signal = signal;
  }

  /**
   * Rewrites a data blob. The length must be checked: a scribe that missed the end of a data blob does not know that
   * its copy is incomplete, and the scribes with complete copies may have deleted theirs.
   * @param bytes The minimum size that the state needs. A shorter copy is refused. Without `bytes`, enough scribes must
   * still have the data blob to guarantee one complete copy.
   */
  async dataBlob(id: number, bytes?: number): Promise<void> {
    const parts = await (await this.#scribes.dataBlobReader())(id, bytes === undefined);
    if (sizeOf(parts) < (bytes ?? 0)) throw gone(`all of data blob ${id}`);
    await this.#archive.putDataBlob(id, parts, this.#signal);
  }

  async bundle(hash: string): Promise<void> {
    const bundle = await this.#scribes.bundle(hash, this.#signal);
    if (bundle === null) throw gone('a trusted copy of this code');
    await this.#archive.putBundle(hash, bundle, this.#signal);
  }

  /** Rewrites a chunk. The scribes have it for as long as any of their snapshots names it. */
  chunk(chunk: ArchivedChunk): Promise<void> {
    return this.#archive.putChunk(chunk, this.#scribes.chunk(chunk, this.#signal), this.#signal);
  }

  async snapshot(name: SnapshotName): Promise<void> {
    const held = await this.#scribes.snapshots();
    const snapshot = held.find((stored) => snapshotKey(nameOfSnapshot(stored)) === snapshotKey(name));
    if (snapshot === undefined) throw gone('this snapshot any more');
    const dataBlobs = await this.#dataBlobsAt(name.index);
    await this.#archive.putSnapshot(
      { snapshot, dataBlobs },
      (chunks) => this.#scribes.blocks(snapshot, chunks, this.#signal),
      this.#signal,
    );
  }

  /**
   * Rewrites a starting point for restores, after it has disappeared from the archive.
   * @param index The index of the lost snapshot, or 0 if the beginning of the log is lost. The log is then rewritten
   * from entry 1 up to the archive's first remaining segment.
   * @param end Only used if `index` is 0: the log is not rewritten beyond this entry.
   */
  async start(index: Index, end: Index): Promise<void> {
    if (index === 0) {
      const next = await firstOf(this.#archive.lister(this.#signal).segments());
      return await this.hole({ firstIndex: 1, lastIndex: Math.min(end, (next?.firstIndex ?? Infinity) - 1) });
    }
    const snapshot = (await this.#scribes.snapshots()).find(({ id }) => id.index === index);
    if (snapshot === undefined) throw gone('this snapshot any more');
    await this.snapshot(nameOfSnapshot(snapshot));
  }

  /** Rewrites a segment of the log. The same entries produce the same name, so the new object replaces the old. */
  segment(name: SegmentName): Promise<void> {
    return this.#log(name, MAX_CONTENT_BYTES.segment);
  }

  /** Writes new segments for a range of entries that the archive lacks. */
  hole(hole: Hole): Promise<void> {
    return this.#log(hole, FILL_BYTES);
  }

  async #log(range: Hole, maxBytes: number): Promise<void> {
    for (let after = await this.#entryAt(range.firstIndex - 1); after.index < range.lastIndex; ) {
      const batches = await this.#scribes.log(after, range.lastIndex, maxBytes, this.#signal);
      const first = after.index + 1;
      const last = batches.at(-1)!;
      after = { index: lastIndex(last), term: last.term };
      // A segment lists the data blobs that its entries commit. The original list is lost, so list every data blob that
      // these entries could have committed. A data blob can no longer be committed once MAX_LATER_DATA_BLOBS later ones
      // have been opened. So of those opened before `first`, only the newest MAX_LATER_DATA_BLOBS qualify.
      const { live } = await this.#dataBlobsAt(first - 1, after.index);
      const dataBlobs = [
        ...live.filter((id) => id < first).slice(-MAX_LATER_DATA_BLOBS),
        ...live.filter((id) => id >= first),
      ];
      await this.#archive.putSegment({ batches, dataBlobs }, this.#signal);
    }
  }

  async #entryAt(index: Index): Promise<EntryId> {
    if (index === 0) return ORIGIN;
    const batch = await this.#scribes.batchAt(index, this.#signal);
    const term = batch?.term ?? (await this.#scribes.snapshots()).find(({ id }) => id.index === index)?.id.term;
    if (term === undefined) throw gone('these entries any more');
    return { index, term };
  }

  /**
   * Returns a superset of the data blobs that the state needs at any entry from `index` to `until`. It starts from the
   * list in the newest readable snapshot at or before `index`, and adds the later data blobs with ids up to `until`.
   */
  async #dataBlobsAt(index: Index, until = index): Promise<SnapshotDataBlobs> {
    const lister = this.#archive.lister(this.#signal);
    let known: SnapshotDataBlobs = { through: 0, live: [] };
    for await (const name of lister.snapshotsUntil({ index })) {
      const head = await orFault(this.#archive.getSnapshot(name, this.#signal));
      if (isFault(head)) continue;
      if (name.index === until) return head.dataBlobs;
      known = head.dataBlobs;
      break;
    }
    const live = new Set([...known.live, ...this.#liveDataBlobs().filter((id) => id <= until)]);
    for await (const { id } of lister.dataBlobs(known.through + 1)) {
      if (id > until) break;
      live.add(id);
    }
    return { through: known.through, live: [...live].sort((one, other) => one - other) };
  }
}
