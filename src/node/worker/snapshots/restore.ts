/** Restores a new state machine from a snapshot on the scribes. */

import { type Described, readSnapshot } from '../../../net/rpc/snapshots.ts';
import type { Access } from '../../../net/security.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { namingCommand } from '../../machine/code.ts';
import type { StateHost } from '../running-worker.ts';

export interface SnapshotSource {
  readonly access: Access;
  readonly scribes: readonly string[];
  readonly signal?: AbortSignal;
}

/** Rejects with CODE_MISSING if the snapshot's code cannot run here, STATE_MACHINE_FAILED, or the error of `blocks`. */
export async function restoreBlocks(
  host: Pick<StateHost, 'upgradeCode' | 'restore'>,
  { id, code, machine }: Described,
  blocks: AsyncIterable<Uint8Array>,
): Promise<void> {
  // Without a name, any state machine that can read the state may go on.
  if (code !== null || machine !== '') await host.upgradeCode(namingCommand(machine, code ?? undefined), 0, id.index);
  await host.restore(id.index, blocks);
}

/**
 * The blocks pass `through` on their way, which may count or delay them. Rejects with CODE_MISSING, STATE_MACHINE_FAILED,
 * or the error of reading them.
 */
export function restoreFrom(
  { access, scribes, signal }: SnapshotSource,
  snapshot: Snapshot,
  host: Pick<StateHost, 'upgradeCode' | 'restore'>,
  through: (blocks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>,
): Promise<void> {
  return restoreBlocks(host, snapshot, through(readSnapshot(access, scribes, snapshot, signal)));
}
