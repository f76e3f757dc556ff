/** Where the records are, for `status`. */
import type { LogsStatus } from '../../../status/logs-status.ts';
import { decodeCatalog, encodeCatalogQuery } from '../../format/catalog.ts';
import type { Ask } from '../host.ts';

export async function storageFigures(ask: Ask): Promise<Partial<LogsStatus>> {
  const { tailBytes, packs } = decodeCatalog(await ask(encodeCatalogQuery()));
  return { storage: { tailBytes, packs: packs.length, packBytes: packs.reduce((sum, { bytes }) => sum + bytes, 0) } };
}
