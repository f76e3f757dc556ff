/** The packs for a backup. The scribes are asked to delete none while it is made, and it is checked that they have not. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { PeriodicTask } from '../../../base/periodic-task.ts';
import type { Configuration } from '../../../core/types.ts';
import { ask, failure, gather, type ObjectLink, withLinks } from '../../../net/rpc/object-links.ts';
import { type FoundPack, findPacks, listPacks, newestCatalog } from '../../../net/rpc/pack-lists.ts';
import type { Access } from '../../../net/security.ts';

/** A hold lasts a minute. */
const RENEW_MILLIS = 5000;

/**
 * Finds the packs that a snapshot of the entries up to `index` may name; null if some may have been deleted since. Rejects if
 * too few scribes answer, with RANGE_GONE if a pack is lost, and with SNAPSHOT_REFUSED if one is only in the archive.
 */
export type PacksAt = (index: number) => Promise<readonly FoundPack[] | null>;

type Cold = Pick<Configuration, 'archive' | 'coldThrough'>;

/** `voters` is where packs are stored, as by `storageOf`. The packs can be read until `use` has ended. */
export function withHeldPacks<T>(
  access: Access,
  voters: Cold & { readonly scribes: readonly string[]; readonly quorum: number },
  use: (packsAt: PacksAt) => Promise<T>,
): Promise<T> {
  // So many scribes include one of each quorum.
  const enough = voters.scribes.length - voters.quorum + 1;
  return withLinks(access, voters.scribes, undefined, async (links) => {
    const hold = async (): Promise<void> =>
      void (await gather(links, enough, (link) => ask(link, { kind: 'holdPacks' }, 'packsNoted')));
    await hold();
    const renewal = new PeriodicTask(RENEW_MILLIS, hold, () => {});
    return await use((index) => packsAt(links, enough, index, voters)).finally(() => renewal.stop());
  });
}

async function packsAt(
  links: readonly ObjectLink[],
  enough: number,
  index: number,
  { archive, coldThrough = 0 }: Cold,
): ReturnType<PacksAt> {
  const { answers, failed } = await listPacks(links, enough);
  // A cluster without packs can be backed up from its last scribe.
  if (answers.length > 0 && answers.every(({ catalog, packs }) => catalog.index === 0 && packs.length === 0)) return [];
  if (answers.length < enough)
    throw failure(`it takes ${enough} of ${links.length} scribes to find all packs`, failed, 'not-executed');
  const complete = answers.filter(({ catalog }) => catalog.index <= index);
  if (complete.length < enough) return null;
  const { found, lost } = findPacks(answers, newestCatalog(complete));
  if (lost.length === 0) return found;
  if (complete.length < answers.length) return null;
  if (lost.some((id) => id <= coldThrough))
    throw new ScriptoriumError(
      'SNAPSHOT_REFUSED',
      `old records of named logs are only in the archive, so a file would lack them; the archive is the backup: copy ${archive?.url}, and restore with \`init --from\``,
    );
  throw new ScriptoriumError(
    'RANGE_GONE',
    `no scribe that answers has pack ${lost[0]}; a backup would lack its records`,
  );
}
