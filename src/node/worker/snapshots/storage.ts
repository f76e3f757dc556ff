/** Snapshot storage: the requests to the scribes during one attempt at a snapshot. What was stored and not verified is discarded. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { keepOutOfLineValues } from '../../../net/rpc/data-blobs.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import { withPeers } from '../../../net/rpc/peers.ts';
import { type Described, discardSnapshot, markVerified, storeSnapshot } from '../../../net/rpc/snapshots.ts';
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

  /** Marks the snapshot with which `verify` resolves. From then on, the scribes may drop what it replaces. */
  static async marking(
    worker: RunningWorker,
    verify: (storage: SnapshotStorage) => Promise<Snapshot>,
  ): Promise<Snapshot> {
    const { options, driver, signal } = worker;
    const storage = new SnapshotStorage(worker);
    try {
      const snapshot = await verify(storage);
      if (driver.applier.isDiscarded)
        throw new ScriptoriumError('SNAPSHOT_REFUSED', 'an entry is skipped from now on; take the snapshot again');
      const { scribes, quorum } = storage.#members;
      // The snapshot may name out-of-line values that are only in the log. Those from before this worker's start were kept for an earlier one.
      const { lastOutOfLineEntry } = driver.tally;
      if (lastOutOfLineEntry !== null)
        await withPeers(options.access, scribes, signal, (links) =>
          keepOutOfLineValues(links, quorum, lastOutOfLineEntry),
        );
      await markVerified(options.access, scribes, quorum, snapshot, retentionOf(options), signal);
      return snapshot;
    } catch (error) {
      signal.throwIfAborted(); // the scribes discard it by themselves, though later
      if (storage.#stored !== null) await discardSnapshot(options.access, storage.#members.scribes, storage.#stored);
      throw error;
    }
  }

  /** Resolves when a quorum has the snapshot. */
  async store(described: Described, blocks: Blocks): Promise<Snapshot> {
    const { options, signal } = this.#worker;
    const { scribes, quorum } = this.#members;
    this.#stored = await storeSnapshot(options.access, scribes, quorum, described, blocks, undefined, signal);
    return this.#stored;
  }

  get #members(): ReturnType<typeof storageOf> {
    const { driver, members } = this.#worker;
    return { ...storageOf(driver.core.configuration.configuration), scribes: [...members.voterAddresses] };
  }
}
