/** Has a running cluster take a snapshot, and finds the snapshots that its scribes have. */

import { membersOf } from '../../core/quorum.ts';
import { ScriptoriumError } from '../../errors.ts';
import type { Access } from '../../net/security.ts';
import { listSnapshots, readSnapshot, requestSnapshot } from '../../rpc/snapshots.ts';
import { connectTo, scribeStatus } from '../../rpc/status-queries.ts';
import type { ScribeStatus } from '../../status/status.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { writeSnapshotFile } from '../files/snapshot-file.ts';
import { type Contacts, findLeader, newestConfiguration } from './members.ts';

/**
 * Resolves when a scribe has stored the snapshot. Asks the leader only if no other worker can take one, since that costs
 * memory and time. Rejects like `findLeader`, and with SNAPSHOT_REFUSED if the state machine has no `snapshot`.
 */
export async function takeSnapshot(contacts: Contacts): Promise<Snapshot> {
  const { address: leader, status } = await findLeader(contacts);
  for (const { address } of status.workers) {
    try {
      return await takeOn(address, contacts);
    } catch {
      // ask the next one; the leader's error tells the reason
    }
  }
  return await takeOn(leader, contacts);
}

async function takeOn(address: string, access: Access): Promise<Snapshot> {
  const worker = await connectTo(address, access);
  return await requestSnapshot(worker).finally(() => worker.close());
}

export interface SnapshotHolder {
  readonly address: string;
  /** Null if the scribe does not answer. */
  readonly status: ScribeStatus | null;
}

/** Asks every scribe. Rejects with UNREACHABLE if none answers. */
export async function findSnapshots(contacts: Contacts): Promise<readonly SnapshotHolder[]> {
  const configuration = await newestConfiguration(contacts.scribes, contacts);
  if (configuration === null)
    throw new ScriptoriumError('UNREACHABLE', `no scribe answers at ${contacts.scribes.join(', ')}`);
  return await Promise.all(
    membersOf(configuration).map(async ({ address }) => ({ address, status: await scribeStatus(address, contacts) })),
  );
}

/**
 * Writes the newest snapshot on any scribe to a new file. Rejects like `findSnapshots` and `writeSnapshotFile`, and with
 * SNAPSHOT_REFUSED if no scribe has one.
 */
export async function exportSnapshot(contacts: Contacts, path: string): Promise<Snapshot> {
  const scribes = (await findSnapshots(contacts)).map(({ address }) => address);
  const [newest] = await listSnapshots(contacts, scribes);
  if (newest === undefined)
    throw new ScriptoriumError('SNAPSHOT_REFUSED', 'no scribe has a snapshot yet; `snapshot take` makes one');
  const { snapshot } = newest;
  await writeSnapshotFile(path, contacts.clusterId, {
    snapshot,
    blocks: () => readSnapshot(contacts, scribes, snapshot),
  });
  return snapshot;
}
