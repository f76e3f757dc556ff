/**
 * A backup of one moment: an archive that has one snapshot, with its code and data blobs, and no log. The snapshot is put last, so
 * an export that was interrupted holds nothing to restore.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { membersOf } from '../../../core/quorum.ts';
import type { ArchiveSetting, Configuration } from '../../../core/types.ts';
import { readBlob } from '../../../net/rpc/blobs.ts';
import type { FoundDataBlob } from '../../../net/rpc/data-blobs.ts';
import { readBundles, storageOf } from '../../../net/rpc/objects.ts';
import { listSnapshots, readSnapshot } from '../../../net/rpc/snapshots.ts';
import { decodeBundle, MAX_BUNDLE_BYTES } from '../../../node/machine/programs/stored-bundle.ts';
import { sizeOf } from '../../../wire/blob.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Archive, ArchivedSnapshot } from '../../archive/archive.ts';
import { readKeyFile } from '../../archive/key-file.ts';
import { hasBundle } from '../../archive/reading.ts';
import { isLockedBy } from '../../archive/service/writer-lock.ts';
import { checkStoreUrl } from '../../archive/store/open.ts';
import { type Contacts, findLeader } from '../control/members.ts';
import {
  configurationOf,
  type DataBlobsAt,
  type NeededDataBlobs,
  takeSnapshot,
  withHeldDataBlobs,
} from '../control/snapshots.ts';
import { clustersAt, openOwnArchive } from './open.ts';
import { lastListed } from './route.ts';
import { verifyArchive } from './verify.ts';

export interface ExportOptions {
  /** Encrypts the export, and opens the cluster's archive if that is encrypted. */
  readonly keyFile?: string | undefined;
  readonly progress?: (step: string, share: number) => void;
}

export interface Exported extends Snapshot {
  readonly dataBlobBytes: number;
  /** What the export lacks, and a restore can do without. */
  readonly warnings: readonly string[];
}

/**
 * Writes the newest snapshot on any scribe to `url`, and reads it back. If data blobs may have been deleted since, it has a new one
 * taken. Rejects with NOT_EMPTY if there is an archive at `url`, with SNAPSHOT_REFUSED if no scribe has a snapshot, with
 * RANGE_GONE, CORRUPT or WRONG_KEY if a data blob cannot be had, and with STORE_FAILED, NO_LEADER, UNREACHABLE or a server's refusal.
 */
export async function exportSnapshot(contacts: Contacts, url: string, options: ExportOptions = {}): Promise<Exported> {
  const { keyFile, progress = () => {} } = options;
  const key = keyFile === undefined ? null : await readKeyFile(keyFile);
  const configuration = await configurationOf(contacts);
  const { archive: setting } = configuration;
  const scribes = membersOf(configuration).map(({ address }) => address);
  const target = openOwnArchive(url, contacts.clusterId, key);
  const archive = setting && openOwnArchive(setting.url, contacts.clusterId, setting.keyId === undefined ? null : key);
  try {
    await assertUnused(checkStoreUrl(url), target, setting);
    const exported = await withHeldDataBlobs(contacts, storageOf(configuration), async (dataBlobsAt) => {
      const { snapshot, dataBlobs } = await chooseSnapshot(contacts, scribes, dataBlobsAt);
      let dataBlobBytes = 0;
      let done = 0;
      for (const [id, found] of dataBlobs) {
        const parts = await readDataBlob(id, found, archive, contacts, configuration);
        await target.putDataBlob(id, parts);
        dataBlobBytes += sizeOf(parts);
        progress('writing the data blobs of named logs', ++done / dataBlobs.size);
      }
      await putBundle(target, snapshot, contacts, scribes);
      async function* blocks(): AsyncGenerator<Uint8Array, void> {
        let read = 0;
        for await (const block of readSnapshot(contacts, scribes, snapshot)) {
          yield block;
          progress('writing the snapshot', ++read / snapshot.blocks);
        }
      }
      await target.putSnapshot(
        { snapshot, dataBlobs: { through: snapshot.id.index, live: [...dataBlobs.keys()] } },
        blocks(),
      );
      return { ...snapshot, dataBlobBytes };
    });
    const { spans, faults } = await verifyArchive(target, { progress });
    if (spans.length > 0) return { ...exported, warnings: faults };
    const why = faults[0] ?? 'the snapshot is not there';
    throw new ScriptoriumError(
      'CORRUPT',
      `${url} does not give back what was written (${why}); export to another place`,
    );
  } finally {
    target.close();
    archive?.close();
  }
}

/** What an interrupted export of the same cluster has left is no obstacle. */
async function assertUnused(url: string, target: Archive, setting: ArchiveSetting | undefined): Promise<void> {
  const isUsed =
    url === setting?.url ||
    (await clustersAt(url)).some((clusterId) => clusterId !== target.clusterId) ||
    lastListed(await target.lister().generationAt()) > 0;
  if (isUsed)
    throw new ScriptoriumError('NOT_EMPTY', `${url} has an archive already; give each export a place of its own`);
}

async function chooseSnapshot(
  contacts: Contacts,
  scribes: readonly string[],
  dataBlobsAt: DataBlobsAt,
): Promise<{ readonly snapshot: Snapshot; readonly dataBlobs: NeededDataBlobs }> {
  let snapshot = (await listSnapshots(contacts, scribes))[0]?.snapshot;
  if (snapshot === undefined)
    throw new ScriptoriumError('SNAPSHOT_REFUSED', 'no scribe has a snapshot yet; `snapshot take` makes one');
  let dataBlobs = await dataBlobsAt(snapshot.id.index);
  if (dataBlobs === null) {
    snapshot = await takeSnapshot(contacts);
    dataBlobs = await dataBlobsAt(snapshot.id.index);
  }
  if (dataBlobs !== null) return { snapshot, dataBlobs };
  const why = 'scribes that were restarted or are full have deleted data blobs meanwhile; try again';
  throw new ScriptoriumError('SNAPSHOT_REFUSED', why);
}

/**
 * Of a cold data blob, the scribes that had all of it may have given it up, and one that has missed its end cannot tell. So the archive
 * is asked for that one first, and the scribes stand in only if one of each quorum still has it.
 */
async function readDataBlob(
  id: number,
  found: FoundDataBlob | null,
  archive: Archive | undefined,
  contacts: Contacts,
  configuration: Configuration,
): Promise<readonly Uint8Array[]> {
  const fromScribes = async (): Promise<Uint8Array[]> => {
    if (found === null)
      throw new ScriptoriumError(
        'RANGE_GONE',
        `no scribe that answers has data blob ${id}; a backup would lack its records`,
      );
    const parts: Uint8Array[] = [];
    for await (const { data } of readBlob(found.sources, id, found.size)) parts.push(Buffer.from(data));
    return parts;
  };
  if (archive === undefined) return await fromScribes();
  const fromArchive = async (): Promise<Uint8Array[]> => [await archive.getDataBlob(id)];
  const { scribes, quorum } = storageOf(configuration);
  const isCold = id <= (configuration.coldThrough ?? 0);
  const mayStandIn = async (): Promise<boolean> =>
    isCold
      ? (found?.sources.length ?? 0) > scribes.length - quorum
      : await isLockedBy(archive, (await findLeader(contacts)).status.incarnation);
  const [first, second] = isCold ? [fromArchive, fromScribes] : [fromScribes, fromArchive];
  return await first().catch(async (error: unknown) => {
    if (!(await mayStandIn().catch(() => false))) throw error;
    return await second().catch(() => Promise.reject(error));
  });
}

/** If the scribes have lost the bundle, the backup is still good for workers that are started with that code. */
async function putBundle(
  target: Archive,
  { code }: Snapshot,
  contacts: Contacts,
  scribes: readonly string[],
): Promise<void> {
  if (!hasBundle(code)) return;
  for await (const stored of readBundles(contacts, scribes, code.hash, MAX_BUNDLE_BYTES))
    if (decodeBundle(stored, code.hash) !== null) return await target.putBundle(code.hash, stored);
}

/** Rejects with BAD_OPTION if the archive has no snapshot, and as `Archive.getSnapshot` does. */
export async function newestSnapshot(archive: Archive): Promise<ArchivedSnapshot> {
  const name = await archive.lister().startFor();
  if (name === null) throw new ScriptoriumError('BAD_OPTION', `${archive.url} has no whole snapshot`);
  return await archive.getSnapshot(name);
}
