/**
 * Rebuilds the state that a restored cluster starts with, in a temporary state machine, so that the command line can
 * query it after a restore. This replays the archived history, and so runs the code that is stored in the archive.
 */

import { lastIndex, type MachineCode } from '../../../core/types.ts';
import { MachineHost, type MachineOptions } from '../../../node/machine/host.ts';
import { CodeLibrary } from '../../../node/machine/programs/library.ts';
import { decodeBundle } from '../../../node/machine/programs/stored-bundle.ts';
import { machineBatch } from '../../../node/machine/tasks.ts';
import { restoreBlocks } from '../../../node/worker/snapshots/restore.ts';
import type { Archive } from '../../archive/archive.ts';
import { checkedBundle } from '../../archive/reading.ts';
import { along } from './history.ts';
import type { Restored } from './restore.ts';

/**
 * Calls `use` with a function that queries the restored state, and stops the state machine afterwards. Rejects with
 * CODE_MISSING, STATE_MACHINE_FAILED, or an error from reading the archive.
 * @param builtIn The state machine to run if the restored history names no code of its own.
 */
export async function withRestoredState<T>(
  archive: Archive,
  { cluster, snapshotIndex, reached, codes }: Restored,
  builtIn: MachineOptions,
  use: (read: (query: Uint8Array) => Promise<Uint8Array>) => Promise<T>,
): Promise<T> {
  const fetch = async ({ hash }: MachineCode) => decodeBundle(await checkedBundle(archive, hash), hash)!;
  const [code] = codes;
  const machine = code === undefined ? builtIn : { module: builtIn.module, name: code.file, bundle: await fetch(code) };
  const library = Object.assign(await CodeLibrary.open(machine), { fetch });
  const { start, batches } = await along(
    archive,
    await archive.lister().startFor({ index: snapshotIndex }),
    reached.index,
  );
  const skipped = [...(cluster.restored?.skipped ?? [])];
  for await (const batch of batches()) if (batch.skipped !== undefined) skipped.push(batch.skipped);
  const host = await MachineHost.start({ ...machine, library });
  try {
    if (start !== null) await restoreBlocks(host, start.snapshot, start.blocks());
    for await (const batch of batches()) {
      const left = skipped.filter((index) => batch.firstIndex <= index && index <= lastIndex(batch));
      if (batch.codeUpgrade !== undefined && left.length === 0)
        await host.upgradeCode(batch.codeUpgrade, batch.firstIndex);
      await host.apply([machineBatch(batch, false, left.length > 0 ? left : undefined)]);
    }
    return await use(async (query) => {
      const [answer] = await host.read([query]);
      return answer instanceof Uint8Array ? answer : Promise.reject(answer);
    });
  } finally {
    await host.stop();
  }
}
