/** Has a running cluster take a snapshot, and finds the snapshots that its scribes have. */

import { membersOf } from '../../core/quorum.ts';
import { ScriptoriumError } from '../../errors.ts';
import { versionOf } from '../../machine/code.ts';
import { decodeBundle, MAX_BUNDLE_BYTES, type StoredBundle } from '../../machine/programs/stored-bundle.ts';
import type { Access } from '../../net/security.ts';
import { readBundles } from '../../rpc/objects.ts';
import { listSnapshots, readSnapshot, requestSnapshot } from '../../rpc/snapshots.ts';
import { type Asked, askEach, connectTo } from '../../rpc/status-queries.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { writeSnapshotFile } from '../files/snapshot-file.ts';
import { type Contacts, findLeader, newestConfiguration } from './members.ts';

/**
 * Resolves when a quorum has a proven snapshot with every write that was acknowledged before. The leader chooses the
 * worker that takes it. Rejects like `findLeader` and `WorkerNode.takeSnapshot`.
 */
export async function takeSnapshot(contacts: Contacts): Promise<Snapshot> {
  const leader = await connectTo((await findLeader(contacts)).address, contacts);
  return await requestSnapshot(leader).finally(() => leader.close());
}

/** Asks every scribe. If none answers, rejects with a refusal or UNREACHABLE. */
export async function findSnapshots(contacts: Contacts): Promise<readonly Asked[]> {
  const configuration = await newestConfiguration(contacts.scribes, contacts);
  if (configuration === null)
    throw new ScriptoriumError('UNREACHABLE', `no scribe answers at ${contacts.scribes.join(', ')}`);
  return await askEach(
    membersOf(configuration).map(({ address }) => address),
    contacts,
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
    bundle: await bundleOf(snapshot, contacts, scribes),
    blocks: () => readSnapshot(contacts, scribes, snapshot),
  });
  return snapshot;
}

/** If the scribes have lost the bundle, the backup is still good for workers that are started with that code. */
async function bundleOf(
  { code }: Snapshot,
  access: Access,
  scribes: readonly string[],
): Promise<StoredBundle | undefined> {
  if (code === null || versionOf(code) !== null) return undefined;
  for await (const stored of readBundles(access, scribes, code.hash, MAX_BUNDLE_BYTES))
    if (decodeBundle(stored, code.hash) !== null) return stored;
  return undefined;
}
