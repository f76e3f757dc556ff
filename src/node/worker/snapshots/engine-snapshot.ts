/** Stores a snapshot of an engine, and reads it back. The engine checks that it can load what it gives out. */
import { listSnapshots, readSnapshot } from '../../../net/rpc/snapshots.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { EngineHost, StateCopy } from '../apply/engine.ts';
import type { RunningWorker } from '../running-worker.ts';
import type { SnapshotStorage } from './storage.ts';

export async function takeEngineSnapshot(
  worker: RunningWorker,
  engine: EngineHost,
  storage: SnapshotStorage,
): Promise<Snapshot> {
  const { options, members, signal } = worker;
  const copy = await copyUnlessAborted(engine, signal);
  const end = (): void => copy.close();
  signal.addEventListener('abort', end);
  try {
    const proven = await listSnapshots(options.access, members.scribeAddresses, signal);
    const covering = proven.find(({ snapshot, isWhole }) => isWhole && snapshot.id.index >= copy.base.id.index);
    if (covering !== undefined) return covering.snapshot;
    const snapshot = await storage.store({ ...copy.base, machine: engine.machineName, code: null }, copy.blocks());
    for await (const _ of readSnapshot(options.access, members.scribeAddresses, snapshot, signal)) {
      // Reading checks each block against the checksum that it had here.
    }
    return snapshot;
  } finally {
    signal.removeEventListener('abort', end);
    end();
  }
}

/** A leader's copy waits for a commit, which may never come. */
function copyUnlessAborted(engine: EngineHost, signal: AbortSignal): Promise<StateCopy> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort);
    engine
      .copy()
      .then((copy) => (signal.aborted ? copy.close() : resolve(copy)), reject)
      .finally(() => signal.removeEventListener('abort', abort));
  });
}
