/** Has a running cluster take a snapshot, and finds the snapshots that its scribes have. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { PeriodicTask } from '../../../base/periodic-task.ts';
import { membersOf } from '../../../core/quorum.ts';
import type { Configuration } from '../../../core/types.ts';
import { readBlob } from '../../../net/rpc/blobs.ts';
import { readBundles, storageOf } from '../../../net/rpc/objects.ts';
import { type FoundPack, findPacks, listPacks, newestCatalog } from '../../../net/rpc/packs.ts';
import { ask, askQuorum, failure, type Peer, withPeers } from '../../../net/rpc/peers.ts';
import { listSnapshots, readSnapshot, requestSnapshot } from '../../../net/rpc/snapshots.ts';
import { type Asked, askEach, withConnection } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { versionOf } from '../../../node/machine/code.ts';
import { decodeBundle, MAX_BUNDLE_BYTES, type StoredBundle } from '../../../node/machine/programs/stored-bundle.ts';
import type { PackProgress } from '../../../wire/pack.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { writeSnapshotFile } from '../files/snapshot-file.ts';
import { type Contacts, findLeader, newestConfiguration } from './members.ts';

/**
 * Resolves when a quorum has a proven snapshot with every write that was acknowledged before. The leader chooses the
 * worker that takes it. Rejects with SNAPSHOT_REFUSED, a scribe's error, NO_LEADER, UNREACHABLE or a server's refusal.
 */
export async function takeSnapshot(contacts: Contacts): Promise<Snapshot> {
  return await withConnection((await findLeader(contacts)).address, contacts, requestSnapshot);
}

async function configurationOf(contacts: Contacts): Promise<Configuration> {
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

/**
 * Finds the packs that a snapshot of the entries up to `index` may name; null if some may have been deleted since. Rejects if
 * too few scribes answer, with RANGE_GONE if a pack is lost, and with SNAPSHOT_REFUSED if one is only in the archive.
 */
type PacksAt = (index: number) => Promise<readonly FoundPack[] | null>;

type Cold = Pick<Configuration, 'archive' | 'coldThrough'>;

/**
 * The packs for a backup. The scribes are asked to delete none while it is made, and it is checked that they have not.
 * `voters` is where packs are stored, as by `storageOf`. The packs can be read until `use` has ended.
 */
export function withHeldPacks<T>(
  access: Access,
  voters: Cold & { readonly scribes: readonly string[]; readonly quorum: number },
  use: (packsAt: PacksAt) => Promise<T>,
): Promise<T> {
  // So many scribes include one of each quorum.
  const enough = voters.scribes.length - voters.quorum + 1;
  return withPeers(access, voters.scribes, undefined, async (links) => {
    const hold = async (): Promise<void> =>
      void (await askQuorum(links, enough, (link) => ask(link, { kind: 'holdPacks' }, 'noted')));
    await hold();
    const renewal = new PeriodicTask(RENEW_MILLIS, hold, () => {});
    return await use((index) => packsAt(links, enough, index, voters)).finally(() => renewal.stop());
  });
}

async function packsAt(
  links: readonly Peer[],
  enough: number,
  index: number,
  { archive, coldThrough = 0 }: Cold,
): ReturnType<PacksAt> {
  const { answers, failed } = await listPacks(links, enough);
  // A cluster without packs can be backed up from its last scribe.
  if (answers.length > 0 && answers.every(({ catalog, packs }) => catalog.index === 0 && packs.length === 0)) return [];
  if (answers.length < enough)
    throw failure(`it takes ${enough} of ${links.length} scribes to find all packs`, failed, 'not-executed');
  const complete = answers.filter(({ catalog }) => catalog.index <= index);
  if (complete.length < enough) return null;
  const { found, lost } = findPacks(answers, newestCatalog(complete));
  if (lost.length === 0) return found;
  if (complete.length < answers.length) return null;
  if (lost.some((id) => id <= coldThrough))
    throw new ScriptoriumError(
      'SNAPSHOT_REFUSED',
      `old records of named logs are only in the archive, so a file would lack them; the archive is the backup: copy ${archive?.url}, and restore with \`init --from\``,
    );
  throw new ScriptoriumError(
    'RANGE_GONE',
    `no scribe that answers has pack ${lost[0]}; a backup would lack its records`,
  );
}

/**
 * Writes the newest snapshot on any scribe to a new file, with its packs. If packs may have been deleted since, it has a
 * new one taken. Rejects with NOT_EMPTY if the file exists, with NO_LEADER, UNREACHABLE or a server's refusal, and with
 * SNAPSHOT_REFUSED if no scribe has one, or packs are only in the archive.
 */
export async function exportSnapshot(
  contacts: Contacts,
  path: string,
  progress?: PackProgress,
): Promise<Snapshot & { readonly packBytes: number }> {
  const configuration = await configurationOf(contacts);
  const scribes = membersOf(configuration).map(({ address }) => address);
  return await withHeldPacks(contacts, { ...configuration, ...storageOf(configuration) }, async (packsAt) => {
    let snapshot = (await listSnapshots(contacts, scribes))[0]?.snapshot;
    if (snapshot === undefined)
      throw new ScriptoriumError('SNAPSHOT_REFUSED', 'no scribe has a snapshot yet; `snapshot take` makes one');
    let found = await packsAt(snapshot.id.index);
    if (found === null) {
      snapshot = await takeSnapshot(contacts);
      found = await packsAt(snapshot.id.index);
    }
    if (found === null)
      throw new ScriptoriumError(
        'SNAPSHOT_REFUSED',
        'scribes that were restarted or are full have deleted packs meanwhile; try again',
      );
    const { clusterId } = contacts;
    const packs = found.map(({ id, size, sources }) => ({ id, size, pieces: () => readBlob(sources, id, size) }));
    const bundle = await bundleOf(snapshot, contacts, scribes);
    const blocks = readSnapshot.bind(null, contacts, scribes, snapshot);
    await writeSnapshotFile(path, clusterId, { snapshot, bundle, blocks, packs }, progress);
    return { ...snapshot, packBytes: packs.reduce((sum, { size }) => sum + size, 0) };
  });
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
