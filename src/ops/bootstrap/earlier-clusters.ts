/**
 * When all disks are lost at once, only the archive still tells that there was a cluster. One that forms itself must then not
 * begin empty unasked: it would answer as if nothing had ever been written, and its own writes would stand against a restore.
 */
import { isScriptoriumError } from '../../base/errors.ts';
import { clustersAt } from '../operator/archive/open.ts';

/**
 * Why a new cluster that is to archive to `url` must not begin; null if it may. `confirmed`: the ids of the clusters that the
 * operator knows to be there. They are named, so that a confirmation which stays in a file does not cover the next loss.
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
