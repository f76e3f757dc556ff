/**
 * Large values are kept beside the log, in files called data blobs. A missing file need not mean a loss. Its newest blocks
 * may still lie in the log, or it may have moved to the archive, and is then called cold. Only the log tells these cases
 * from a loss. This file reads it for that purpose, without a lock, so the scribe may be running.
 */
import { resolve } from 'node:path';
import { addon } from '../../../base/addon/addon.ts';
import { lastIndex } from '../../../core/types.ts';
import type { LoggedRange } from '../../../storage/blobs/runs.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import { translateErrorsAsync } from '../../../storage/journal-errors.ts';
import { decodeBatches } from '../../../wire/batch/batch.ts';

const READ_BYTES = 4 * 1024 * 1024;
const ATTEMPTS = 5;

export interface LoggedBlobs {
  /** The parts of data blobs that lie in the log. Their places on the disk are left out, so they cannot be read. */
  readonly ranges: readonly LoggedRange[];
  /** The highest id of a cold data blob that a configuration in the log names, or 0. */
  readonly coldThrough: number;
}

/**
 * Reads one shard's log. Resolves with null if the log is damaged. Rejects with RANGE_GONE if a running scribe drops
 * entries during every attempt.
 */
export async function readLoggedBlobs(directory: string, scribeId: string, shard: number): Promise<LoggedBlobs | null> {
  for (let attempt = 1; ; attempt++)
    try {
      return await readOnce(directory, scribeId, shard);
    } catch (error) {
      if (['CORRUPT', 'UNCERTAIN_TAIL', 'NOT_FORMATTED'].includes(codeOf(error))) return null;
      if (codeOf(error) !== 'RANGE_GONE' || attempt === ATTEMPTS) throw error;
    }
}

function readOnce(directory: string, scribeId: string, shard: number): Promise<LoggedBlobs> {
  const view = new (addon().NativeView)();
  const read = async (): Promise<LoggedBlobs> => {
    const log = (await view.open(resolve(directory), scribeId)).sublogs.find(({ sublog }) => sublog === shard);
    const ranges: LoggedRange[] = [];
    let coldThrough = 0;
    for (let next = (log?.logStart.index ?? 0) + 1; next <= (log?.tail.index ?? 0); )
      for (const batch of decodeBatches(await view.read(shard, next, READ_BYTES, undefined, true))) {
        const { place, configuration } = batch;
        coldThrough = Math.max(coldThrough, configuration?.coldThrough ?? 0);
        if (place !== undefined && place.length > 0)
          ranges.push({ ...place, index: lastIndex(batch), segment: 0, position: 0 });
        next = lastIndex(batch) + 1;
      }
    return { ranges, coldThrough };
  };
  return translateErrorsAsync(read).finally(() => view.close());
}
