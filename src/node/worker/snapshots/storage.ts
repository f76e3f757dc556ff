/**
 * Stores a snapshot on the scribes. One instance serves one attempt to take a snapshot. A stored snapshot has no effect
 * until it is marked as verified. If the attempt fails, the snapshot is discarded.
 */
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { keepOutOfLineValues } from '../../../net/rpc/data-blobs.ts';
import { readClusterLog } from '../../../net/rpc/log-reader.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import { withPeers } from '../../../net/rpc/peers.ts';
import { SnapshotWriter } from '../../../net/rpc/snapshot-writer.ts';
import { type Described, discardSnapshot, markVerifiedOn, storeSnapshot } from '../../../net/rpc/snapshots.ts';
import type { Blocks } from '../../../wire/checked-blocks.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { retentionOf } from '../options.ts';
import type { RunningWorker } from '../running-worker.ts';

export class SnapshotStorage {
  readonly #worker: RunningWorker;
  #stored: Snapshot | null = null;

  private constructor(worker: RunningWorker) {
    this.#worker = worker;
  }

  /**
   * Makes one attempt. The callback `verify` must store a snapshot and verify it. This method then marks that snapshot
   * as verified on the scribes. From then on, the scribes may drop the entries that the snapshot covers.
   */
  static async marking(
    worker: RunningWorker,
    verify: (storage: SnapshotStorage) => Promise<Snapshot>,
  ): Promise<Snapshot> {
    const { options, driver, signal } = worker;
    const storage = new SnapshotStorage(worker);
    try {
      const snapshot = await verify(storage);
      assert(
        storage.#stored === null || storage.#stored === snapshot,
        'the snapshot that was stored is the one marked',
      );
      if ((await hasMissedSkip(worker, snapshot)) || driver.applier.isDiscarded)
        throw new ScriptoriumError('SNAPSHOT_REFUSED', 'an operator has just skipped an entry; take a new snapshot');
      const { scribes, quorum } = storage.#members;
      // Tell the scribes to keep the out-of-line values before `markVerified` lets the scribes drop the log. The new
      // snapshot may refer to values that exist only in the log.
      // Null means that this worker has seen no out-of-line value in the log. The scribes already keep older values.
      const { lastOutOfLineEntry } = driver.tally;
      await withPeers(options.access, scribes, signal, async (links) => {
        if (lastOutOfLineEntry !== null) await keepOutOfLineValues(links, quorum, lastOutOfLineEntry);
        await markVerifiedOn(links, quorum, snapshot, retentionOf(options));
      });
      return snapshot;
    } catch (error) {
      signal.throwIfAborted(); // the worker is stopping; the scribes will discard the unverified snapshot automatically
      if (storage.#stored !== null) await discardSnapshot(options.access, storage.#members.scribes, storage.#stored);
      throw error;
    }
  }

  /** Stores a snapshot, not yet marked as verified. Resolves when a quorum has it. */
  async store(described: Described, blocks: Blocks): Promise<Snapshot> {
    assert(this.#stored === null, 'an attempt stores at most one snapshot');
    const { options, signal } = this.#worker;
    const { scribes, quorum } = this.#members;
    this.#stored = await storeSnapshot(options.access, scribes, quorum, described, blocks, undefined, signal);
    return this.#stored;
  }

  /** Opens a writer for a snapshot in pieces, which reuses the pieces of the last snapshot. The caller must close it. */
  openWriter(): Promise<SnapshotWriter> {
    const { options, signal } = this.#worker;
    const { scribes, quorum } = this.#members;
    return SnapshotWriter.open(options.access, scribes, quorum, signal);
  }

  /** Like `store`, for the pieces that `writer` has been given. */
  async finish(writer: SnapshotWriter, described: Described): Promise<Snapshot> {
    assert(this.#stored === null, 'an attempt stores at most one snapshot');
    this.#stored = await writer.finish(described);
    return this.#stored;
  }

  get #members(): ReturnType<typeof storageOf> {
    const { driver, members } = this.#worker;
    return { ...storageOf(driver.core.configuration.configuration), scribes: [...members.voterAddresses] };
  }
}

/**
 * Whether the scribes' log has an order, unknown to this worker, to skip an entry that the snapshot includes. Workers
 * that started from such a snapshot would differ from those that have skipped the entry. A worker gets orders from the
 * leader, so the log is searched only while this worker hears no leader.
 */
async function hasMissedSkip({ driver, members, options, signal }: RunningWorker, { id }: Snapshot): Promise<boolean> {
  if (driver.clusterView.leader !== null) return false;
  try {
    for await (const { skipped } of readClusterLog(options.access, members.voterAddresses, id, { signal }))
      if (skipped !== undefined && skipped <= id.index && !options.poison.skipped.has(skipped)) return true;
  } catch (error) {
    // A log that cannot be read must not prevent the snapshot, which may be the only way to save the state.
    if (!isScriptoriumError(error)) throw error;
  }
  return false;
}
