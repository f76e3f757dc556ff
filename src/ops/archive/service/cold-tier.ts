/** Lends the archive that the log names to the named logs, on every worker. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { keepsStore } from '../../../core/membership.ts';
import type { ArchiveSetting } from '../../../core/types.ts';
import type { RunningWorker } from '../../../node/worker/running-worker.ts';
import type { ColdTier } from '../../../node/worker/service.ts';
import type { Archive } from '../archive.ts';
import { isGone } from './attempts.ts';
import { openArchive } from './open.ts';
import { whyNotShared } from './shared-folder.ts';

/** The store is opened when it is first read. */
export function coldTierOf(worker: RunningWorker): () => ColdTier | null {
  const { options, driver, members, signal } = worker;
  let opened: { readonly setting: ArchiveSetting; readonly archive: Archive } | null = null;
  signal.addEventListener('abort', () => opened?.archive.close());
  return () => {
    const { configuration } = driver.core.configuration;
    const { archive: setting, coldThrough = 0 } = configuration;
    if (setting === undefined) return null;
    const open = (): Archive => {
      signal.throwIfAborted();
      if (opened !== null && keepsStore(configuration, opened.setting)) return opened.archive;
      const archive = openArchive(setting, options);
      opened?.archive.close();
      opened = { setting, archive };
      return archive;
    };
    return {
      url: setting.url,
      through: coldThrough,
      read: async (id, offset, length) =>
        await open()
          .readPack(id, offset, length)
          .catch((error: unknown) => (isGone(error) ? null : Promise.reject(error))),
      evict: async (through) => {
        // The only copy of acknowledged records must not be on this host's own disk.
        const why = await whyNotShared(worker, setting, open());
        if (why !== null) throw new ScriptoriumError('STORE_FAILED', why);
        await members.change({ kind: 'archive', archive: setting, coldThrough: through });
      },
    };
  };
}
