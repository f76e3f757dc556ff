/** Writes objects of an archive again, from what the scribes still have. It deletes nothing. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { type EntryId, type Index, lastIndex, ORIGIN } from '../../../core/types.ts';
import type { StoredHistory } from '../../../node/worker/built-in-service.ts';
import { sizeOf } from '../../../wire/blob.ts';
import { MAX_LATER_DATA_BLOBS } from '../../../wire/data-blob.ts';
import type { Archive } from '../archive.ts';
import { MAX_CONTENT_BYTES, nameOfSnapshot, type SnapshotDataBlobs } from '../format/contents.ts';
import { type SegmentName, type SnapshotName, snapshotKey } from '../format/names.ts';
import { firstOf } from '../lister.ts';
import type { Hole } from '../plan/spans.ts';
import { isFault, orFault } from '../reading.ts';

/** A hole may be of any length, so it is filled with segments of about this size. */
const FILL_BYTES = 16 * 1024 * 1024;

const gone = (what: string): ScriptoriumError => new ScriptoriumError('RANGE_GONE', `no scribe has ${what}`);

/** Each method rejects with RANGE_GONE if the scribes lack what it takes, and with their errors or the store's. */
export class ArchiveRepair {
  readonly #archive: Archive;
  readonly #scribes: StoredHistory;
  /** They are named where they belong, even if the archive has lost them too. */
  readonly #liveDataBlobs: () => readonly number[];
  readonly #signal: AbortSignal;

  constructor(archive: Archive, scribes: StoredHistory, liveDataBlobs: () => readonly number[], signal: AbortSignal) {
    this.#archive = archive;
    this.#scribes = scribes;
    this.#liveDataBlobs = liveDataBlobs;
    this.#signal = signal;
  }

  /**
   * A scribe that has missed the end of a data blob cannot tell, and the others may have deleted theirs. So a copy must have the `bytes`
   * that the state needs, if they are known.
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

  async snapshot(name: SnapshotName): Promise<void> {
    const held = await this.#scribes.snapshots();
    const snapshot = held.find((one) => snapshotKey(nameOfSnapshot(one)) === snapshotKey(name));
    if (snapshot === undefined) throw gone('this snapshot any more');
    const dataBlobs = await this.#dataBlobsAt(name.index);
    await this.#archive.putSnapshot(
      { snapshot, dataBlobs },
      this.#scribes.blocks(snapshot, this.#signal),
      this.#signal,
    );
  }

  /** The snapshot of this entry, of which not even the name is left; for 0, the log before the first segment, up to `end` at most. */
  async start(index: Index, end: Index): Promise<void> {
    if (index === 0) {
      const next = await firstOf(this.#archive.lister(this.#signal).segments());
      return await this.hole({ firstIndex: 1, lastIndex: Math.min(end, (next?.firstIndex ?? Infinity) - 1) });
    }
    const snapshot = (await this.#scribes.snapshots()).find(({ id }) => id.index === index);
    if (snapshot === undefined) throw gone('this snapshot any more');
    await this.snapshot(nameOfSnapshot(snapshot));
  }

  /** The same entries get the same name, so this replaces the object. */
  segment(name: SegmentName): Promise<void> {
    return this.#log(name, MAX_CONTENT_BYTES.segment);
  }

  hole(hole: Hole): Promise<void> {
    return this.#log(hole, FILL_BYTES);
  }

  async #log(range: Hole, maxBytes: number): Promise<void> {
    for (let after = await this.#entryAt(range.firstIndex - 1); after.index < range.lastIndex; ) {
      const batches = await this.#scribes.log(after, range.lastIndex, maxBytes, this.#signal);
      const first = after.index + 1;
      const last = batches.at(-1)!;
      after = { index: lastIndex(last), term: last.term };
      // Which data blobs these entries commit was lost with them, so all are named that they may.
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

  /** At least the data blobs that the states from `index` to `until` need: those of the last readable snapshot, and all since. */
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
