/**
 * Finds out which named logs have lost records in a restore with `init --without-lost-data-blobs`. That flag lets a
 * restore go on although some data blobs are lost.
 */

import { FLUSHED_QUERY, FLUSHED_RANGES, type FlushedRange } from '../../../apps/logs/format/queries.ts';
import { NAMED_LOGS } from '../../../apps/logs/module.ts';
import type { Archive } from '../../../ops/archive/archive.ts';
import type { Restored } from '../../../ops/operator/archive/restore.ts';
import { withRestoredState } from '../../../ops/operator/archive/restored-state.ts';
import { note } from '../../output.ts';

/**
 * Returns warnings that name the affected logs. Only the state machine of the named logs knows which records a data
 * blob holds, so this first rebuilds its state from the restored log. If that fails, the failure is returned as a
 * warning, because the restore itself has succeeded.
 */
export async function describeLostRecords(archive: Archive, restored: Restored): Promise<readonly string[]> {
  const dataBlobs = restored.lostDataBlobs;
  if (dataBlobs.length === 0) return [];
  note('applying the restored log, to find the records that were in the lost data blobs');
  const found: FlushedRange[] = [];
  try {
    await withRestoredState(archive, restored, NAMED_LOGS, async (read) => {
      for (let after: string | null = ''; after !== null; ) {
        const { ranges, last } = FLUSHED_RANGES.decode(await read(FLUSHED_QUERY.encode({ dataBlobs, after })));
        found.push(...ranges);
        after = last === '' ? null : last;
      }
    });
  } catch (error) {
    return [
      `could not find out which logs have records in the lost data blobs (${(error as Error).message}); ` +
        'reads of those records will fail',
    ];
  }
  if (found.length === 0) return ['no log still needs the records in the lost data blobs'];
  return [
    ...found.map(
      ({ log, firstIndex, lastIndex }) =>
        `log ${log} has records in lost data blobs, between ${firstIndex} and ${lastIndex}`,
    ),
    'if reads of these records fail, trim the log past them; until you do, the new cluster cannot be archived or ' +
      'exported',
  ];
}
