/**
 * Keeps a cluster that has lost all its disks from silently starting again empty. After such a loss, the blank scribes
 * form a new cluster automatically, and only the archive shows that there was an earlier one. An empty cluster would
 * answer as if nothing had ever been written, and a later restore would have to discard its new writes.
 */
import { isScriptoriumError } from '../../base/errors.ts';
import { clustersAt } from '../operator/archive/open.ts';

/**
 * Returns the reason why a new, empty cluster must not start, or null if it may. It must not start if its archive at
 * `url` cannot be read, or holds the history of a cluster that is not in `confirmed`.
 *
 * To start empty anyway, the operator lists the ids of the earlier clusters. A simple yes/no option would be unsafe: if
 * it were left in a configuration file, it would also apply to the next loss.
 *
 * @param confirmed The ids that the operator has listed.
 * @param restoring The command for a restore, which the returned message recommends.
 * @param confirming The name of the option that lists the ids, also for the returned message.
 */
export async function whyNotEmptyStart(
  url: string,
  confirmed: readonly string[],
  restoring = 'init --from',
  confirming = '--start-empty-beside',
): Promise<string | null> {
  try {
    const found = await clustersAt(url);
    const unconfirmed = found.filter((clusterId) => !confirmed.includes(clusterId));
    if (unconfirmed.length === 0) return null;
    return (
      `this cluster is new and empty, but ${url} has the history of ${unconfirmed.join(', ')}; restore it with ` +
      `\`${restoring}\`, or confirm the empty start with ${confirming} ${found.join()}`
    );
  } catch (error) {
    if (!isScriptoriumError(error) || error.code !== 'STORE_FAILED') throw error;
    return `this cluster is new and empty, and its archive cannot be checked for an earlier cluster: ${error.message}`;
  }
}
