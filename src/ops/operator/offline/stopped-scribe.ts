/**
 * A read-only view of the directory of a scribe that is not running. It shows one shard's log, snapshots, bundles and
 * data blobs as the scribe would find them at its next start. Unsafe recovery reads the surviving disks through this class.
 */

import { isScriptoriumError } from '../../../base/errors.ts';
import { MAX_INTEGER } from '../../../core/limits.ts';
import type { EntryId } from '../../../core/types.ts';
import { type BlobSource, ownDisk } from '../../../net/rpc/blobs.ts';
import { chunksOn, loadIndex } from '../../../net/rpc/chunks.ts';
import { blocksOf } from '../../../net/rpc/objects.ts';
import { bodyAt, readRangeAt } from '../../../node/scribe/blobs/bulk-scanner.ts';
import { JournalStore } from '../../../node/scribe/log-store.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { ObjectStore, StoredObject } from '../../../storage/blobs/object-store.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import type { JournalIdentity, SublogState } from '../../../storage/journal-types.ts';
import { type SnapshotSource, WrongHash } from '../../../wire/checked-blocks.ts';
import { joinChunks } from '../../../wire/chunked-snapshot.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { OfflineJournal } from './offline-journal.ts';

export class StoppedScribe {
  readonly directory: string;
  readonly log: SublogState;
  readonly #opened: OfflineJournal;
  readonly #objects: ObjectStore;

  private constructor(opened: OfflineJournal, objects: ObjectStore) {
    this.directory = opened.directory;
    this.#opened = opened;
    this.#objects = objects;
    this.log = logAfter(opened.journal.sublog(opened.shard), this.snapshots[0]?.snapshot);
  }

  /**
   * Rejects with UNSUPPORTED_FORMAT if a stored object has a format that this version cannot read, or with IO_ERROR.
   */
  static async of(opened: OfflineJournal): Promise<StoppedScribe> {
    return new StoppedScribe(opened, await opened.objects());
  }

  get identity(): JournalIdentity {
    return this.#opened.journal.identity;
  }

  /** The ranges of log entries that are known to be unreadable on this disk. */
  get damage(): readonly { readonly from: number; readonly to: number }[] {
    return this.#opened.journal.damage().filter(({ sublog }) => sublog === this.#opened.shard);
  }

  /** The verified snapshots on this disk that have no known damage, newest first. */
  get snapshots(): readonly SnapshotSource[] {
    return this.#sources(
      this.#objects.all.filter((object) => this.#objects.isWhole(object)),
      [],
    );
  }

  /** Like `snapshots`, but includes damaged snapshots. Blocks that this disk cannot read are taken from `others`. */
  snapshotsWith(others: readonly StoppedScribe[]): readonly SnapshotSource[] {
    return this.#sources(this.#objects.all, others);
  }

  /**
   * Reads the bundles on this disk, taking unreadable blocks from `others`. Omits a bundle that even then cannot be
   * read in full.
   */
  async bundles(others: readonly StoppedScribe[] = []): Promise<{ meta: Uint8Array; bytes: Uint8Array }[]> {
    const bundles = [];
    for (const object of this.#objects.all.filter(({ snapshot }) => snapshot === null)) {
      const blocks: Uint8Array[] = [];
      try {
        for await (const block of this.#blocks(object, others)) blocks.push(block);
        bundles.push({ meta: object.descriptor.meta, bytes: Buffer.concat(blocks) });
      } catch (error) {
        if (!isScriptoriumError(error) || error.code !== 'CORRUPT') throw error;
      }
    }
    return bundles;
  }

  /**
   * Returns this scribe's data blobs, including the out-of-line values that are still only in the log. A value from the
   * log is included only if its entry is known to survive the recovery.
   * @param through The index of the last entry whose value may be included.
   * @param kept Some entries that are known to survive the recovery.
   */
  async dataBlobs(through: number, kept: readonly EntryId[]): Promise<BlobFiles> {
    const { files } = this.#objects;
    const entries = new JournalStore(this.#opened.journal, this.#opened.shard);
    const own = entries.state();
    const known = [own.commitHint, ...this.snapshots.map(({ snapshot }) => snapshot.id), ...kept];
    // Given a surviving entry, returns an index up to which this log survives too, or 0 if none is known.
    // 1. One leader writes all entries of a term. So if an entry survives, the earlier entries of its term survive too.
    // 2. If this log holds a surviving entry, all earlier entries of this log survive too.
    const lastShared = ({ index, term }: EntryId): number => {
      const next = own.termRuns.find((run) => run.term > term)?.firstIndex ?? own.tail.index + 1;
      const shared = { index: Math.min(index, next - 1), term };
      return holds(own, shared) ? shared.index : 0;
    };
    const end = Math.min(through, Math.max(...known.map(lastShared)));
    for (const location of entries.findBulk(1, end, MAX_INTEGER)) {
      const range = bodyAt(location) ?? (await readRangeAt(entries, location.lastIndex));
      if (typeof range !== 'string' && range.length > 0) files.addRange(range);
    }
    return files;
  }

  /**
   * Reads whole batches, starting with the batch that holds the entry `index`. Rejects with RANGE_GONE, BEYOND_TAIL,
   * CORRUPT or IO_ERROR.
   */
  read(index: number, maxBytes: number): Promise<Uint8Array> {
    return this.#opened.journal.readUnstamped(this.#opened.shard, index, maxBytes);
  }

  #sources(objects: readonly StoredObject[], others: readonly StoppedScribe[]): readonly SnapshotSource[] {
    return objects
      .flatMap((object) => {
        const { snapshot, verification } = object;
        return snapshot === null || verification === null
          ? []
          : [{ snapshot, blocks: () => this.#blocks(object, others) }];
      })
      .sort((one, other) => other.snapshot.id.index - one.snapshot.id.index);
  }

  async *#blocks(object: StoredObject, others: readonly StoppedScribe[]): AsyncGenerator<Uint8Array, void> {
    const disks = [...new Set([this, ...others])].map((scribe) => ownDisk(scribe.directory, scribe.#objects.files));
    const trusted = disks.length === 1 ? disks : await trustedOf(disks, object);
    const { id, descriptor, snapshot } = object;
    if (snapshot?.chunked === undefined) yield* blocksOf(trusted, id, descriptor);
    else yield* joinChunks(snapshot, await loadIndex(trusted, snapshot), chunksOn(disks));
  }
}

/**
 * Chooses the disks to read an object from. A copy can be readable and still have wrong content, which only the hash of
 * the whole object reveals. So each disk's copy is first read in full. Returns, in order of preference:
 * - one disk with an intact copy;
 * - the disks whose copies are partly unreadable, because their readable blocks may add up to the object;
 * - all disks.
 */
async function trustedOf(
  disks: readonly BlobSource[],
  { id, descriptor }: StoredObject,
): Promise<readonly BlobSource[]> {
  const damaged: BlobSource[] = [];
  for (const disk of disks) {
    try {
      for await (const _block of blocksOf([disk], id, descriptor));
      return [disk];
    } catch (error) {
      if (!(error instanceof WrongHash) && codeOf(error) !== 'RANGE_GONE') damaged.push(disk);
    }
  }
  return damaged.length > 0 ? damaged : disks;
}

/** Returns the term of the entry at `index`. Undefined unless the log holds the entry or starts directly after it. */
export function termAt({ logStart, termRuns, tail }: SublogState, index: number): number | undefined {
  if (index === logStart.index) return logStart.term;
  return index > tail.index ? undefined : termRuns.findLast(({ firstIndex }) => firstIndex <= index)?.term;
}

const holds = (log: SublogState, id: EntryId): boolean => termAt(log, id.index) === id.term;

/**
 * Returns the log as it will be after the scribe's next start. A scribe may receive a snapshot whose last entry is
 * missing from the log. It then stores the snapshot first, and drops the whole log second. A scribe that stopped
 * between these two steps drops the log when it starts.
 */
function logAfter(log: SublogState, newest: Snapshot | undefined): SublogState {
  if (newest === undefined || newest.id.index <= log.logStart.index || holds(log, newest.id)) return log;
  const { id } = newest;
  return { ...log, logStart: id, tail: id, commitHint: id, termRuns: [], configurations: [], batches: 0, bytes: 0 };
}
