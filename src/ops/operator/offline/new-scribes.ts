/**
 * Writes the history of an old cluster into the directories of a new cluster's first scribes, before these scribes
 * start. Every directory gets the same snapshot, log and blobs. Restores and unsafe recovery both use this.
 */
import type { Batch, ScribeId } from '../../../core/types.ts';
import type { StoredBundle } from '../../../node/machine/programs/stored-bundle.ts';
import { Journal } from '../../../storage/journal.ts';
import { assertFinished, markUnfinished } from '../../../storage/unfinished-restore.ts';
import type { SnapshotSource } from '../../../wire/checked-blocks.ts';
import type { DataBlobSource } from '../../../wire/data-blob.ts';
import { type ClusterFile, type FormatOptions, memberOf } from '../files/cluster-file.ts';
import { emptyDirectory, makeDirectory } from '../files/directories.ts';
import { OfflineJournal } from './offline-journal.ts';
import { StoppedScribe } from './stopped-scribe.ts';

/**
 * When this many bytes or batches are unsynced, `append` pauses until they are durable. The limits are well below the
 * point at which a journal would refuse further writes.
 */
const MAX_UNSYNCED = { bytes: 8 * 1024 * 1024, batches: 2048 };

/** One of the new cluster's first scribes, and its data directory. */
export interface ScribeLocation {
  readonly scribeId: ScribeId;
  readonly directory: string;
}

export class NewScribes {
  readonly #journals: readonly OfflineJournal[];
  #writeSequences: readonly number[] = [];
  #unsynced = { bytes: 0, batches: 0 };

  private constructor(journals: readonly OfflineJournal[]) {
    this.#journals = journals;
  }

  /**
   * Formats the directories and calls `fill` to write to them. Resolves when everything is durable. After any error the
   * directories are left blank. If the process is killed midway, a marker file prevents scribes from starting on the
   * directories. Rejects with NOT_EMPTY, or with the error of `fill`.
   */
  static async make<T>(
    cluster: ClusterFile,
    locations: readonly ScribeLocation[],
    options: FormatOptions,
    fill: (scribes: NewScribes) => Promise<T>,
  ): Promise<T> {
    const { clusterId } = cluster;
    const formatted: string[] = [];
    try {
      for (const { scribeId, directory } of locations) {
        const { storageUuid } = memberOf(cluster, scribeId);
        makeDirectory(directory);
        assertFinished(directory);
        await Journal.format({ directory, identity: { clusterId, scribeId, storageUuid }, ...options });
        formatted.push(directory);
        await markUnfinished(directory, true);
      }
      const result = await OfflineJournal.withAll(formatted, options.allowBuffered === true, async (journals) => {
        const scribes = new NewScribes(journals);
        const filled = await fill(scribes);
        await scribes.#sync();
        return filled;
      });
      for (const directory of formatted) await markUnfinished(directory, false);
      return result;
    } catch (error) {
      for (const directory of formatted) await emptyDirectory(directory);
      throw error;
    }
  }

  /** Calls `fill` to write the log and the blobs of another shard, and resolves when they are durable. */
  async inShard<T>(shard: number, fill: (scribes: NewScribes) => Promise<T>): Promise<T> {
    await this.#sync();
    const scribes = new NewScribes(this.#journals.map((journal) => journal.forShard(shard)));
    const filled = await fill(scribes);
    await scribes.#sync();
    return filled;
  }

  /** Saves `term` as each scribe's current term. Call this before appending entries of that term. */
  enterTerm(term: number): void {
    this.#writeSequences = this.#journals.map(({ journal, shard }) =>
      journal.saveHardState(shard, { term, votedFor: null }),
    );
  }

  /**
   * Stores the snapshot at which the log starts. `source` is read only once, into the first scribe's directory. The
   * other directories get their copies from there.
   */
  async beginWith(source: SnapshotSource): Promise<void> {
    const [first, ...others] = this.#journals;
    await first!.beginWith(source);
    const [stored] = (await StoppedScribe.of(first!)).snapshots;
    for (const other of others) await other.beginWith(stored!);
  }

  async storeBundle(bundle: StoredBundle): Promise<void> {
    for (const journal of this.#journals) await journal.storeBundle(bundle);
  }

  async storeDataBlob(dataBlob: DataBlobSource): Promise<void> {
    for (const journal of this.#journals)
      await (await journal.objects()).files.store(dataBlob.id, dataBlob.pieces(), dataBlob.size);
  }

  async append(batches: Iterable<Batch>): Promise<void> {
    for (const { bytes } of batches) {
      this.#writeSequences = this.#journals.map(({ journal, shard }) => journal.append(bytes, shard));
      this.#unsynced.bytes += bytes.length;
      if (++this.#unsynced.batches >= MAX_UNSYNCED.batches || this.#unsynced.bytes >= MAX_UNSYNCED.bytes)
        await this.#sync();
    }
  }

  async #sync(): Promise<void> {
    for (const [position, writeSequence] of this.#writeSequences.entries())
      await this.#journals[position]!.durable(writeSequence);
    this.#unsynced = { bytes: 0, batches: 0 };
  }
}
