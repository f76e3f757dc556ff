/**
 * Keeps a cluster that has lost all its disks from silently starting again empty. After such a loss, the blank scribes
 * form a new cluster by themselves, and only the archive shows that there was an earlier one. An empty cluster would
 * answer as if nothing had ever been written, and a later restore would have to discard its new writes.
 */
import { isScriptoriumError } from '../../base/errors.ts';
import { clustersAt } from '../operator/archive/open.ts';

/**
 * Returns the reason why a new, empty cluster must not start, or null if it may. It must not start if its archive at
 * `url` cannot be read, or holds the history of a cluster that is not in `confirmed`.
 *
 * The operator confirms earlier clusters by their ids rather than by a yes, so that a confirmation left in a
 * configuration file does not also cover the next loss. `restoring` and `confirming` are the command and the option
 * that the message recommends.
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
      `this cluster is new and empty, but ${url} has the history of ${unconfirmed.join(', ')}: restore it with ` +
      `\`${restoring}\`, or confirm a new beginning with ${confirming} ${found.join()}`
    );
  } catch (error) {
    if (!isScriptoriumError(error) || error.code !== 'STORE_FAILED') throw error;
    return `this cluster is new and empty, and its archive does not tell whether there was one before: ${error.message}`;
  }
}
