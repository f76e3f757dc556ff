/**
 * Prevents `init` from formatting a scribe again once its cluster has been in use. Formatting erases the scribe's
 * votes, but gives it the same identity as before, because the identity comes from the cluster file. The scribe could
 * then vote twice in one term.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { ScribeId } from '../../../core/types.ts';
import { askEach, refusalAmong, scribeIn } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { type ClusterFile, contactsOf, firstEntry } from '../files/cluster-file.ts';

/**
 * Asks the cluster's scribes whether the cluster has ever run, before the scribe `scribeId` is formatted. Rejects with
 * CHANGE_REFUSED in these cases:
 * 1. A scribe reports a newer term or more entries than a new cluster has.
 * 2. A server refuses to answer the question.
 * 3. Another scribe does not answer. That scribe may be the only one that knows that the cluster has run.
 * 4. The cluster has no other scribe to ask.
 * @param neverStarted The operator's assurance that `scribeId` has never run. It overrides cases 3 and 4.
 */
export async function assertNotStarted(
  file: ClusterFile,
  scribeId: ScribeId,
  access: Access,
  neverStarted = false,
): Promise<void> {
  const asked = await askEach(contactsOf(file), access);
  const { index, term } = firstEntry(file);
  const used = asked
    .map(scribeIn)
    .find((status) => status !== null && (status.term > term || status.tail.index > index));
  if (used === undefined || used === null) {
    const refusal = refusalAmong(asked);
    const others = file.scribes.filter((member) => member.scribeId !== scribeId);
    const allAnswer = others.every(({ storageUuid }) =>
      asked.some((answer) => scribeIn(answer)?.storageUuid === storageUuid),
    );
    if (refusal === null && (neverStarted || (others.length > 0 && allAnswer))) return;
    if (refusal === null)
      throw new ScriptoriumError(
        'CHANGE_REFUSED',
        'too few scribes answer to confirm that the cluster is new; nothing was formatted. ' +
          `If ${scribeId} has never run, add --never-started. If its disk was lost, that option would lose writes; ` +
          `instead, start it with \`scribe --join\`, and run \`members replace --id ${scribeId}\``,
      );
    throw new ScriptoriumError(
      'CHANGE_REFUSED',
      `a server is running, but refuses to say whether the cluster has been in use (${refusal.message}); ` +
        'nothing was formatted; set --tls to a directory with a certificate of this cluster',
      { cause: refusal },
    );
  }
  throw new ScriptoriumError(
    'CHANGE_REFUSED',
    `the cluster has been in use (${used.scribeId} at ${used.address} is in term ${used.term}), ` +
      `and ${scribeId} on a blank disk would have forgotten its votes and entries; ` +
      `start it as a non-voter with \`scribe --join\`, and then run \`members replace --id ${scribeId}\``,
  );
}
