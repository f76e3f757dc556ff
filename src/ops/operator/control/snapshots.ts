/** Makes a running cluster take a snapshot, and finds the snapshots and data blobs that a backup has to copy. */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { PeriodicTask } from '../../../base/periodic-task.ts';
import { membersOf } from '../../../core/quorum.ts';
import type { Configuration } from '../../../core/types.ts';
import { type FoundDataBlob, findDataBlobs, listDataBlobs, newestCatalog } from '../../../net/rpc/data-blobs.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import { ask, askQuorum, failure, type Peer, withPeers } from '../../../net/rpc/peers.ts';
import { listSnapshots, requestSnapshot } from '../../../net/rpc/snapshots.ts';
import { type Asked, askEach, withConnection } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { deadBy } from '../../../wire/data-blob.ts';
import { newBytesOf } from '../../../wire/objects.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { type Contacts, findLeader, newestConfiguration } from './members.ts';

/**
 * Takes a snapshot that includes every write acknowledged before this call, and resolves when it is verified and stored
 * on a quorum. The leader chooses the worker that takes it. Rejects with SNAPSHOT_REFUSED, NO_LEADER or UNREACHABLE,
 * with a scribe's error, or with the error of a server that refuses the caller.
 */
export async function takeSnapshot(contacts: Contacts): Promise<Snapshot> {
  return await withConnection((await findLeader(contacts)).address, contacts, requestSnapshot);
}

/**
 * Like `takeSnapshot`, and also tells how much of the snapshot is new. `writtenBytes` is the size of the snapshot's
 * blobs that the scribes did not have before this call. It is null if too few scribes have told what they had.
 */
export async function takeMeasuredSnapshot(
  contacts: Contacts,
): Promise<{ readonly snapshot: Snapshot; readonly writtenBytes: number | null }> {
  const { address, status } = await findLeader(contacts);
  const earlier = await listSnapshots(contacts, storageOf(status.configuration).scribes).then(
    (listed) => listed.map(({ snapshot }) => snapshot),
    (error: unknown) => (isScriptoriumError(error) ? null : Promise.reject(error)),
  );
  const snapshot = await withConnection(address, contacts, requestSnapshot);
  return { snapshot, writtenBytes: earlier && newBytesOf(snapshot, earlier) };
}

/**
 * Returns the newest configuration that the scribes know. Rejects with UNREACHABLE if none answers, or with their error
 * if they refuse the caller.
 */
export async function configurationOf(contacts: Contacts): Promise<Configuration> {
  const configuration = await newestConfiguration(contacts.scribes, contacts);
  if (configuration === null)
    throw new ScriptoriumError('UNREACHABLE', `no scribe answers at ${contacts.scribes.join(', ')}`);
  return configuration;
}

/** Returns the status of every member, which includes its snapshot. Rejects as `configurationOf` does. */
export async function findSnapshots(contacts: Contacts): Promise<readonly Asked[]> {
  return await askEach(
    membersOf(await configurationOf(contacts)).map(({ address }) => address),
    contacts,
  );
}

/**
 * How often a backup renews its request that the scribes delete no data blobs. A scribe honours each request for a
 * minute.
 */
const RENEW_MILLIS = 5000;

/** Maps each data blob's id, in ascending order, to where it can be read, or to null if no answering scribe has it. */
export type NeededDataBlobs = ReadonlyMap<number, FoundDataBlob | null>;

/**
 * Finds the data blobs that a snapshot at the entry `index` may refer to. Resolves to null if some of them may have
 * been deleted since that entry. Rejects if too few scribes answer.
 */
export type DataBlobsAt = (index: number) => Promise<NeededDataBlobs | null>;

/**
 * Calls `use` while the scribes hold back the deletion of data blobs, so that a backup can read them.
 * @param voters - The result of `storageOf` (net/rpc/objects.ts). Each data blob is on at least `voters.quorum` of
 * `voters.scribes`.
 * @param use - Gets a function that finds the data blobs of a snapshot.
 */
export function withHeldDataBlobs<T>(
  access: Access,
  voters: { readonly scribes: readonly string[]; readonly quorum: number },
  use: (dataBlobsAt: DataBlobsAt) => Promise<T>,
): Promise<T> {
  // Any `enough` scribes overlap with every quorum, so between them they have every data blob.
  const enough = voters.scribes.length - voters.quorum + 1;
  return withPeers(access, voters.scribes, undefined, async (links) => {
    const hold = async (): Promise<void> =>
      void (await askQuorum(links, enough, (link) => ask(link, { kind: 'holdDataBlobs' }, 'noted')));
    await hold();
    const renewal = new PeriodicTask(RENEW_MILLIS, hold, () => {});
    return await use((index) => dataBlobsAt(links, enough, index)).finally(() => renewal.stop());
  });
}

/**
 * Implements `DataBlobsAt`. Each scribe reports its data blobs and its catalog. A catalog lists the data blobs that the
 * state needed after the entry `catalog.index`, and allows the scribe to delete the others.
 */
async function dataBlobsAt(links: readonly Peer[], enough: number, index: number): ReturnType<DataBlobsAt> {
  const { answers, failed } = await listDataBlobs(links, enough);
  // If the cluster has never used data blobs, one scribe's answer is enough. Such a cluster can therefore be backed up
  // even from its last surviving scribe.
  if (answers.length > 0 && answers.every(({ catalog, dataBlobs }) => catalog.index === 0 && dataBlobs.length === 0))
    return new Map();
  if (answers.length < enough)
    throw failure(`${enough} of ${links.length} scribes must answer to find all data blobs`, failed, 'not-executed');
  // A scribe whose catalog is newer than the snapshot may have deleted data blobs that the snapshot needs.
  const complete = answers.filter(({ catalog }) => catalog.index <= index);
  if (complete.length < enough) return null;
  const { found, lost } = findDataBlobs(answers, newestCatalog(complete));
  // Give up if a needed data blob is missing and a newer catalog calls it dead. It was then deleted on purpose, and must
  // not be reported as lost. Other missing data blobs are normal with tiering, where only the archive has the old ones.
  if (lost.some(deadBy(newestCatalog(answers)))) return null;
  const all = [...found.map((dataBlob) => [dataBlob.id, dataBlob] as const), ...lost.map((id) => [id, null] as const)];
  // A data blob's id is the index of the entry that opened it, so blobs with higher ids are newer than the snapshot.
  return new Map(all.filter(([id]) => id <= index).sort(([one], [other]) => one - other));
}
