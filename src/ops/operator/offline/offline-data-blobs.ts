/** Verifies the checksums of the blobs (data blobs, snapshots and bundles) in a scribe's directory. */
import { isScriptoriumError } from '../../../base/errors.ts';
import { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { ObjectStore } from '../../../storage/blobs/object-store.ts';
import type { BlobId } from '../../../wire/blob.ts';

/**
 * Reads every blob, and resolves with the number of blobs and the ids of the damaged ones. The scribe may be running.
 */
export async function verifyBlobs(directory: string, clusterId: string): Promise<{ held: number; damaged: BlobId[] }> {
  const damagedOf = async (files: BlobFiles, ids: readonly BlobId[]): Promise<BlobId[]> => {
    for (const id of ids)
      await files.verify(id).catch((error: unknown) => {
        if (!isScriptoriumError(error) || !['CORRUPT', 'RANGE_GONE'].includes(error.code)) throw error;
      });
    return ids.filter((id) => files.find(id)?.isDamaged);
  };
  const files = await BlobFiles.open(directory, clusterId);
  const suspects = await damagedOf(files, files.ids);
  // A running scribe may have deleted or moved a blob during the check, which can make the blob look damaged. So reopen
  // the directory, and check the suspects again.
  const now = await ObjectStore.open(await BlobFiles.open(directory, clusterId));
  // `now.unknown` lists the snapshots and bundles whose label (metadata file) is damaged.
  return { held: files.ids.length, damaged: [...(await damagedOf(now.files, suspects)), ...now.unknown] };
}
