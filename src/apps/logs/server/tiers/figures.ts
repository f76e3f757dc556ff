/** Where the records are, for `status`. */

import { decodeCatalog, encodeCatalogQuery } from '../../format/queries.ts';
import type { LogHost } from '../host.ts';
import type { LogsStatus } from '../status.ts';

export async function storageFigures(host: Pick<LogHost, 'readApplied' | 'coldTier'>): Promise<Partial<LogsStatus>> {
  const { tailBytes, packs } = decodeCatalog(await host.readApplied(encodeCatalogQuery()));
  const bytesThrough = (last: number): number =>
    packs.reduce((sum, { id, bytes }) => sum + (id <= last ? bytes : 0), 0);
  const storage = { tailBytes, packs: packs.length, packBytes: bytesThrough(Number.POSITIVE_INFINITY) };
  const coldBytes = bytesThrough(host.coldTier()?.through ?? 0);
  return { storage: coldBytes === 0 ? storage : { ...storage, coldBytes } };
}
