/** Has a running cluster take a snapshot, and finds the snapshots that its scribes have. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { PeriodicTask } from '../../../base/periodic-task.ts';
import { membersOf } from '../../../core/quorum.ts';
import type { Configuration } from '../../../core/types.ts';
import { type FoundDataBlob, findDataBlobs, listDataBlobs, newestCatalog } from '../../../net/rpc/data-blobs.ts';
import { ask, askQuorum, failure, type Peer, withPeers } from '../../../net/rpc/peers.ts';
import { requestSnapshot } from '../../../net/rpc/snapshots.ts';
import { type Asked, askEach, withConnection } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { type Contacts, findLeader, newestConfiguration } from './members.ts';

/**
 * Resolves when a quorum has a verified snapshot with every write that was acknowledged before. The leader chooses the
 * worker that takes it. Rejects with SNAPSHOT_REFUSED, a scribe's error, NO_LEADER, UNREACHABLE or a server's refusal.
 */
export async function takeSnapshot(contacts: Contacts): Promise<Snapshot> {
  return await withConnection((await findLeader(contacts)).address, contacts, requestSnapshot);
}

/** If no scribe answers, rejects with a refusal or UNREACHABLE. */
export async function configurationOf(contacts: Contacts): Promise<Configuration> {
  const configuration = await newestConfiguration(contacts.scribes, contacts);
  if (configuration === null)
    throw new ScriptoriumError('UNREACHABLE', `no scribe answers at ${contacts.scribes.join(', ')}`);
  return configuration;
}

/** Asks every scribe. If none answers, rejects with a refusal or UNREACHABLE. */
export async function findSnapshots(contacts: Contacts): Promise<readonly Asked[]> {
  return await askEach(
    membersOf(await configurationOf(contacts)).map(({ address }) => address),
    contacts,
  );
}

/** A hold lasts a minute. */
const RENEW_MILLIS = 5000;

/** In the order of their ids. Null: no scribe that answers has that data blob. */
export type NeededDataBlobs = ReadonlyMap<number, FoundDataBlob | null>;

/**
 * Finds the data blobs that a snapshot of the entries up to `index` may name; null if some may have been deleted since. Rejects if
 * too few scribes answer.
 */
export type DataBlobsAt = (index: number) => Promise<NeededDataBlobs | null>;

/**
 * The data blobs for a backup. The scribes are asked to delete none while it is made, and it is checked that they have not.
 * `voters` is where data blobs are stored, as by `storageOf`. The data blobs can be read until `use` has ended.
 */
export function withHeldDataBlobs<T>(
  access: Access,
  voters: { readonly scribes: readonly string[]; readonly quorum: number },
  use: (dataBlobsAt: DataBlobsAt) => Promise<T>,
): Promise<T> {
  // So many scribes include one of each quorum.
  const enough = voters.scribes.length - voters.quorum + 1;
  return withPeers(access, voters.scribes, undefined, async (links) => {
    const hold = async (): Promise<void> =>
      void (await askQuorum(links, enough, (link) => ask(link, { kind: 'holdDataBlobs' }, 'noted')));
    await hold();
    const renewal = new PeriodicTask(RENEW_MILLIS, hold, () => {});
    return await use((index) => dataBlobsAt(links, enough, index)).finally(() => renewal.stop());
  });
}

async function dataBlobsAt(links: readonly Peer[], enough: number, index: number): ReturnType<DataBlobsAt> {
  const { answers, failed } = await listDataBlobs(links, enough);
  // A cluster without data blobs can be backed up from its last scribe.
  if (answers.length > 0 && answers.every(({ catalog, dataBlobs }) => catalog.index === 0 && dataBlobs.length === 0))
    return new Map();
  if (answers.length < enough)
    throw failure(`it takes ${enough} of ${links.length} scribes to find all data blobs`, failed, 'not-executed');
  const complete = answers.filter(({ catalog }) => catalog.index <= index);
  if (complete.length < enough) return null;
  const { found, lost } = findDataBlobs(answers, newestCatalog(complete));
  if (lost.length > 0 && complete.length < answers.length) return null;
  const all = [...found.map((dataBlob) => [dataBlob.id, dataBlob] as const), ...lost.map((id) => [id, null] as const)];
  // A data blob's id is the index of the entry that opened it.
  return new Map(all.filter(([id]) => id <= index).sort(([one], [other]) => one - other));
}
