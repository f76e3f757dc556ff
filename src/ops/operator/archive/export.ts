/**
 * Implements `snapshot export`, which backs up one moment of a running cluster. An export is an archive that has one
 * snapshot, with its code and data blobs, and no log. The snapshot is written last, so an interrupted export cannot be
 * mistaken for a complete one.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { membersOf } from '../../../core/quorum.ts';
import type { ArchiveSetting, Configuration } from '../../../core/types.ts';
import { readDataBlob } from '../../../net/rpc/blobs.ts';
import type { FoundDataBlob } from '../../../net/rpc/data-blobs.ts';
import { withHeldHistory } from '../../../net/rpc/log-reader.ts';
import { answersForAbsence, readBundles, storageOf } from '../../../net/rpc/objects.ts';
import { listSnapshots, readSnapshotBlobs } from '../../../net/rpc/snapshots.ts';
import { decodeBundle, MAX_BUNDLE_BYTES } from '../../../node/machine/programs/stored-bundle.ts';
import { sizeOf } from '../../../wire/blob.ts';
import { ownBlobOf, totalsOf } from '../../../wire/objects.ts';
import type { Chunk, Snapshot } from '../../../wire/snapshot.ts';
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
  /**
   * The file with the key that encrypts the export. If data blobs must be read from the cluster's own archive, and that
   * archive is encrypted, the same key must decrypt it.
   */
  readonly keyFile?: string | undefined;
  readonly progress?: (step: string, share: number) => void;
}

export interface Exported extends Snapshot {
  readonly dataBlobBytes: number;
  /** Messages about objects that the export lacks but that a restore does not strictly need, such as a bundle. */
  readonly warnings: readonly string[];
}

/**
 * Writes the scribes' newest snapshot to `url`, and verifies the export by reading it back. If the scribes may already
 * have deleted data blobs that this snapshot needs, a new snapshot is taken and exported instead.
 *
 * Rejects with NOT_EMPTY if there is an archive at `url`, and with SNAPSHOT_REFUSED if no scribe has a snapshot, or if
 * the scribes have had to delete its data blobs. The export can then be repeated at the same `url`.
 * Rejects with RANGE_GONE, CORRUPT or WRONG_KEY if a data blob cannot be read. May also reject with STORE_FAILED,
 * NO_LEADER, UNREACHABLE or an error from a server.
 */
export async function exportSnapshot(contacts: Contacts, url: string, options: ExportOptions = {}): Promise<Exported> {
  const { keyFile, progress = () => {} } = options;
  const key = keyFile === undefined ? null : await readKeyFile(keyFile);
  const configuration = await configurationOf(contacts);
  const { archive: setting, machines } = configuration;
  if (machines !== undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'an export holds only one shard, but this cluster has named machines; to back up all shards, use ' +
        '`scriptorium archive set`; to export one shard as a cluster of its own, give --shard',
    );
  const scribes = membersOf(configuration).map(({ address }) => address);
  const minAnswers = answersForAbsence(configuration);
  const target = openOwnArchive(url, contacts.clusterId, key);
  const archive =
    setting &&
    openOwnArchive(setting.url, contacts.clusterId, setting.keyId === undefined ? null : key).forShard(
      contacts.shard ?? 0,
    );
  try {
    await assertUnused(checkStoreUrl(url), target, setting);
    const exported = await withHeldDataBlobs(contacts, storageOf(configuration), async (dataBlobsAt) => {
      const { snapshot, dataBlobs } = await chooseSnapshot(contacts, scribes, minAnswers, dataBlobsAt);
      return await withHeldHistory(contacts, scribes, snapshot.id, async () => {
        let dataBlobBytes = 0;
        let done = 0;
        for (const [id, found] of dataBlobs) {
          const parts = await readForBackup(id, found, archive, contacts, configuration).catch(
            async (cause: unknown) => {
              // A scribe that runs out of space ends the hold, also in the middle of an export.
              throw (await dataBlobsAt(snapshot.id.index).catch(() => {})) === null ? holdHasEnded({ cause }) : cause;
            },
          );
          await target.putDataBlob(id, parts);
          dataBlobBytes += sizeOf(parts);
          progress('writing the data blobs of named logs', ++done / dataBlobs.size);
        }
        await putBundle(target, snapshot, contacts, scribes, minAnswers);
        async function* blocks(chunks: readonly Chunk[]): AsyncGenerator<Uint8Array, void> {
          const total = chunks.reduce((sum, chunk) => sum + totalsOf(chunk).blocks, ownBlobOf(snapshot).blocks);
          let read = 0;
          for await (const block of readSnapshotBlobs(contacts, scribes, snapshot, chunks)) {
            yield block;
            progress('writing the snapshot', ++read / total);
          }
        }
        await target.putSnapshot(
          { snapshot, dataBlobs: { through: snapshot.id.index, live: [...dataBlobs.keys()] } },
          blocks,
        );
        return { ...snapshot, dataBlobBytes };
      });
    });
    const { spans, faults } = await verifyArchive(target, { progress });
    if (spans.length > 0) return { ...exported, warnings: faults };
    const why = faults[0] ?? 'the snapshot is not there';
    throw new ScriptoriumError(
      'CORRUPT',
      `the export at ${url} could not be read back (${why}); export to another location`,
    );
  } finally {
    target.close();
    archive?.close();
  }
}

/**
 * Rejects with NOT_EMPTY if `url` holds an archive. Leftovers of an interrupted export of this cluster do not count.
 */
async function assertUnused(url: string, target: Archive, setting: ArchiveSetting | undefined): Promise<void> {
  const isUsed =
    url === setting?.url ||
    (await clustersAt(url)).some((clusterId) => clusterId !== target.clusterId) ||
    lastListed(await target.lister().generationAt()) > 0;
  if (isUsed)
    throw new ScriptoriumError('NOT_EMPTY', `${url} already holds an archive; use a new location for each export`);
}

async function chooseSnapshot(
  contacts: Contacts,
  scribes: readonly string[],
  minAnswers: number,
  dataBlobsAt: DataBlobsAt,
): Promise<{ readonly snapshot: Snapshot; readonly dataBlobs: NeededDataBlobs }> {
  let snapshot = (await listSnapshots(contacts, scribes, undefined, minAnswers))[0]?.snapshot;
  if (snapshot === undefined)
    throw new ScriptoriumError('SNAPSHOT_REFUSED', 'no scribe has a snapshot yet; run `snapshot take` first');
  let dataBlobs = await dataBlobsAt(snapshot.id.index);
  if (dataBlobs === null) {
    snapshot = await takeSnapshot(contacts);
    dataBlobs = await dataBlobsAt(snapshot.id.index);
  }
  if (dataBlobs !== null) return { snapshot, dataBlobs };
  throw holdHasEnded();
}

function holdHasEnded(options?: { readonly cause: unknown }): ScriptoriumError {
  const why = 'scribes that restarted or ran out of space have deleted data blobs that the snapshot needs; try again';
  return new ScriptoriumError('SNAPSHOT_REFUSED', why, options);
}

/**
 * Reads a data blob from the scribes or from the cluster's archive, and falls back to the other source if that is safe.
 *
 * A cold data blob is read from the archive first, because scribes may delete their copies. The scribes are a safe
 * fallback only if enough of them have a copy:
 * 1. A scribe's copy may lack the last bytes. Only a quorum of scribes is sure to have stored the whole blob.
 * 2. The read takes the blob's size from the largest copy, so at least one copy must come from that quorum.
 * 3. So the copies must outnumber the scribes outside the quorum. With 3 scribes and a quorum of 2, 2 copies suffice.
 *
 * A data blob that is not cold is read from the scribes first. The archive is a safe fallback only if this cluster's
 * leader holds the archive's writer lock. Otherwise a clone of this cluster may be writing to the archive, and may have
 * stored a different data blob under the same id.
 */
async function readForBackup(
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
    return await readDataBlob(found.sources, id, found.size);
  };
  if (archive === undefined) return await fromScribes();
  const fromArchive = async (): Promise<Uint8Array[]> => [await archive.getDataBlob(id)];
  const { scribes, quorum } = storageOf(configuration);
  const isCold = id <= (configuration.coldThrough ?? 0);
  const mayFallBack = async (): Promise<boolean> =>
    isCold
      ? (found?.sources.length ?? 0) > scribes.length - quorum
      : await isLockedBy(archive, (await findLeader(contacts)).status.incarnation);
  const [first, second] = isCold ? [fromArchive, fromScribes] : [fromScribes, fromArchive];
  return await first().catch(async (error: unknown) => {
    if (!(await mayFallBack().catch(() => false))) throw error;
    return await second().catch(() => Promise.reject(error));
  });
}

/**
 * Copies the snapshot's bundle, if a scribe has it. If the export has no bundle, a restore needs a worker that is
 * started with the same code.
 */
async function putBundle(
  target: Archive,
  { code }: Snapshot,
  contacts: Contacts,
  scribes: readonly string[],
  minAnswers: number,
): Promise<void> {
  if (!hasBundle(code)) return;
  for await (const stored of readBundles(contacts, scribes, code.hash, MAX_BUNDLE_BYTES, undefined, minAnswers))
    if (decodeBundle(stored, code.hash) !== null) return await target.putBundle(code.hash, stored);
}

/** Opens the newest complete snapshot. Rejects with BAD_OPTION if there is none, or like `Archive.getSnapshot`. */
export async function newestSnapshot(archive: Archive): Promise<ArchivedSnapshot> {
  const name = await archive.lister().startFor();
  if (name === null) throw new ScriptoriumError('BAD_OPTION', `${archive.url} has no complete snapshot`);
  return await archive.getSnapshot(name);
}
