/** Opens the journal (the log storage) of a scribe that is not running, to read or write a shard's log. */

import { systemClock } from '../../../base/clock.ts';
import type { ScriptoriumError } from '../../../base/errors.ts';
import { manifestFor } from '../../../net/rpc/snapshots.ts';
import { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { ObjectStore } from '../../../storage/blobs/object-store.ts';
import { Journal } from '../../../storage/journal.ts';
import { CLUSTER_SUBLOG } from '../../../storage/journal-types.ts';
import { type Piece, pieceIn } from '../../../wire/blob.ts';
import {
  BlockSums,
  type Blocks,
  checkedBlocks,
  encodeObject,
  type SnapshotSource,
} from '../../../wire/checked-blocks.ts';
import { descriptorOf, type Label, type ObjectKind, type Totals } from '../../../wire/objects.ts';

export class OfflineJournal {
  readonly journal: Journal;
  readonly directory: string;
  /** The shard whose log and blobs the methods use. */
  readonly shard: number;
  readonly #progress: Progress;
  #objects: Promise<ObjectStore> | undefined;

  private constructor(journal: Journal, directory: string, progress: Progress, shard = CLUSTER_SUBLOG) {
    this.shard = shard;
    this.journal = journal;
    this.directory = directory;
    this.#progress = progress;
  }

  static async open(directory: string, allowBuffered: boolean, scribeId?: string): Promise<OfflineJournal> {
    const progress = new Progress();
    const journal = await Journal.open({
      directory,
      allowBuffered,
      ...(scribeId !== undefined && { identity: { scribeId } }),
      scrubBytesPerSecond: 0,
      onDurable: (writeSequence) => progress.moveTo(writeSequence),
      onFailure: (error) => progress.end(error),
    });
    return new OfflineJournal(journal, directory, progress);
  }

  /** Opens the journals in all `directories`, calls `use` with them, and closes them afterwards. */
  static async withAll<T>(
    directories: readonly string[],
    allowBuffered: boolean,
    use: (opened: readonly OfflineJournal[]) => Promise<T>,
  ): Promise<T> {
    const opened: OfflineJournal[] = [];
    try {
      for (const directory of directories) opened.push(await OfflineJournal.open(directory, allowBuffered));
      return await use(opened);
    } finally {
      for (const { journal } of opened) await journal.close();
    }
  }

  /** Returns the same open journal, for the log and the blobs of another shard. */
  forShard(shard: number): OfflineJournal {
    return shard === this.shard ? this : new OfflineJournal(this.journal, this.directory, this.#progress, shard);
  }

  /** Returns this journal once for each shard that has a log in it, beginning with shard 0. */
  allShards(): OfflineJournal[] {
    return [...new Set([CLUSTER_SUBLOG, ...this.journal.sublogs()])].map((shard) => this.forShard(shard));
  }

  /** Resolves when all writes up to this write sequence number are durable. Rejects if the journal has failed. */
  durable(writeSequence: number): Promise<void> {
    return this.#progress.reach(writeSequence);
  }

  /**
   * Stores a snapshot, marked as verified, and makes the log begin after it. Resolves when both are durable. Rejects
   * with BAD_SNAPSHOT, CORRUPT, NO_SPACE or JOURNAL_FAILED, or with an error from reading `blocks`.
   *
   * A chunked snapshot is stored as one blob, which leaves the dead pieces in its chunks behind.
   */
  async beginWith({ snapshot, blocks }: SnapshotSource): Promise<void> {
    const verification = { verifiedMillis: systemClock.wallMillis(), retention: { bytes: 0, millis: 0 } };
    // The digest of a chunked snapshot is that of its index. The source compares each piece with its hash in the index.
    const checked = snapshot.chunked === undefined ? checkedBlocks(snapshot, 'the snapshot', blocks()) : blocks();
    await this.#store('snapshot', checked, (totals) => ({
      descriptor: descriptorOf(manifestFor(snapshot, totals)),
      verification,
    }));
    const { index, term } = snapshot.id;
    await this.durable(this.journal.truncatePrefix(this.shard, index, term));
  }

  /** Resolves when the bundle is durable. Rejects with BAD_SNAPSHOT, CORRUPT, NO_SPACE or JOURNAL_FAILED. */
  storeBundle({ meta, bytes }: { readonly meta: Uint8Array; readonly bytes: Uint8Array }): Promise<void> {
    return this.#store('bundle', [bytes], (totals) => ({
      descriptor: { kind: 'bundle', ...totals, meta },
      verification: null,
    }));
  }

  /** Returns the shard's store of snapshots and bundles. Rejects with UNSUPPORTED_FORMAT or IO_ERROR. */
  objects(): Promise<ObjectStore> {
    this.#objects ??= BlobFiles.open(this.directory, this.journal.identity.clusterId, this.shard).then(
      ObjectStore.open,
    );
    return this.#objects;
  }

  async #store(kind: ObjectKind, blocks: Blocks, label: (totals: Totals) => Label): Promise<void> {
    const sums = new BlockSums();
    async function* pieces(): AsyncGenerator<Piece, void> {
      for await (const bytes of encodeObject(blocks, sums)) yield pieceIn(bytes);
    }
    await (await this.objects()).store(kind, pieces(), () => label(sums.totals));
  }
}

/** Tracks the write sequence number of the last durable journal write. Only one caller can wait at a time. */
class Progress {
  #reached = 0;
  #failure: ScriptoriumError | null = null;
  #wake = (): void => {};

  moveTo(writeSequence: number): void {
    this.#reached = writeSequence;
    this.#wake();
  }

  end(failure: ScriptoriumError): void {
    this.#failure = failure;
    this.#wake();
  }

  async reach(writeSequence: number): Promise<void> {
    while (this.#reached < writeSequence && this.#failure === null)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.#failure !== null) throw this.#failure;
  }
}
