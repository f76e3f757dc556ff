/** Verifies the checksums of the blobs (data blobs, snapshots, chunks and bundles) in a scribe's directory. */
import { isScriptoriumError } from '../../../base/errors.ts';
import { BlobDisk, BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { ObjectStore } from '../../../storage/blobs/object-store.ts';
import type { BlobId } from '../../../wire/blob.ts';

interface Verified {
  held: number;
  damaged: BlobId[];
}

/**
 * Reads every blob of every shard, and resolves with the number of blobs and the ids of the damaged ones. The id of a
 * blob in shard N other than 0 is given as `N/ID`. A chunk that a snapshot names counts as damaged if it is missing.
 * The scribe may be running.
 */
export async function verifyBlobs(directory: string, clusterId: string): Promise<Verified> {
  const all: Verified = { held: 0, damaged: [] };
  for (const shard of await new BlobDisk(directory, clusterId).shards()) {
    const { held, damaged } = await verifyShard(directory, clusterId, shard);
    all.held += held;
    all.damaged.push(...damaged.map((id) => (shard === 0 ? id : `${shard}/${id}`)));
  }
  return all;
}

async function verifyShard(directory: string, clusterId: string, shard: number): Promise<Verified> {
  const damagedOf = async (files: BlobFiles, ids: readonly BlobId[]): Promise<BlobId[]> => {
    for (const id of ids)
      await files.verify(id).catch((error: unknown) => {
        if (!isScriptoriumError(error) || !['CORRUPT', 'RANGE_GONE'].includes(error.code)) throw error;
      });
    return ids.filter((id) => files.find(id)?.isDamaged);
  };
  const missingOf = (store: ObjectStore): string[] =>
    store.chunks.map(({ digest }) => digest).filter((digest) => store.files.find(digest) === undefined);
  const files = await BlobFiles.open(directory, clusterId, shard);
  const wereMissing = missingOf(await ObjectStore.open(files));
  const suspects = await damagedOf(files, files.ids);
  // A running scribe may have deleted or moved a blob during the check, which can make the blob look damaged. So reopen
  // the directory, and check the suspects again.
  const now = await ObjectStore.open(await BlobFiles.open(directory, clusterId, shard));
  // `now.unknown` lists the snapshots and bundles whose label (metadata file) is damaged.
  const missing = missingOf(now).filter((digest) => wereMissing.includes(digest));
  return { held: files.ids.length, damaged: [...(await damagedOf(now.files, suspects)), ...missing, ...now.unknown] };
}
