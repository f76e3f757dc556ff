/** Checks the blobs in the directory of a scribe. */
import { isScriptoriumError } from '../../../base/errors.ts';
import { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { ObjectStore } from '../../../storage/blobs/object-store.ts';
import type { BlobId } from '../../../wire/blob.ts';

/** Reads every blob. The scribe may be running. Resolves with their number, and the ids of the damaged ones. */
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
  const now = await ObjectStore.open(await BlobFiles.open(directory, clusterId)); // what was deleted or moved meanwhile is not damaged
  return { held: files.ids.length, damaged: [...(await damagedOf(now.files, suspects)), ...now.unknown] };
}
