/**
 * Prevents `init` from formatting a scribe again when its cluster already runs. The scribe would forget its votes, but
 * keep its identity, which comes from the cluster file. So it could vote twice in one term (R26).
 */

import type { ScribeId } from '../../core/types.ts';
import { ScriptoriumError } from '../../errors.ts';
import type { Access } from '../../net/security.ts';
import { scribeStatus } from '../../rpc/status-queries.ts';
import { type ClusterFile, contactsOf, firstEntry } from '../files/cluster-file.ts';

/**
 * Rejects with CHANGE_REFUSED if a scribe reports a newer term or more log entries than a new cluster has. If no scribe
 * answers, it resolves: nothing then tells whether the cluster was in use.
 */
export async function assertNotStarted(file: ClusterFile, scribeId: ScribeId, access: Access): Promise<void> {
  const told = await Promise.all(contactsOf(file).map((address) => scribeStatus(address, access)));
  const { index, term } = firstEntry(file);
  const living = told.find((status) => status !== null && (status.term > term || status.tail.index > index));
  if (living === undefined || living === null) return;
  throw new ScriptoriumError(
    'CHANGE_REFUSED',
    `the cluster lives (${living.scribeId} at ${living.address} is in term ${living.term}), and ${scribeId} on a blank disk would ` +
      `have forgotten what it promised; start it as a non-voter, scribe --join, and then members replace --id ${scribeId}`,
  );
}
