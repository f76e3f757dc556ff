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

/**
 * Switches `host` to the code that the snapshot names, and restores its state from `blocks`. Rejects with CODE_MISSING
 * if that code cannot run here, with STATE_MACHINE_FAILED, or with an error from reading `blocks`.
 */
export async function restoreBlocks(
  host: Pick<StateHost, 'upgradeCode' | 'restore'>,
  { id, code, machine }: Described,
  blocks: AsyncIterable<Uint8Array>,
): Promise<void> {
  // If the snapshot names neither code nor a state machine, the host keeps the code that it has.
  if (code !== null || machine !== '') await host.upgradeCode(namingCommand(machine, code ?? undefined), 0, id.index);
  await host.restore(id.index, blocks);
}

/**
 * Like `restoreBlocks`, but reads the blocks from the scribes.
 * @param through Wraps the stream of blocks, for example to count or delay them.
 */
export function restoreFrom(
  { access, scribes, signal }: SnapshotSource,
  snapshot: Snapshot,
  host: Pick<StateHost, 'upgradeCode' | 'restore'>,
  through: (blocks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>,
): Promise<void> {
  return restoreBlocks(host, snapshot, through(readSnapshot(access, scribes, snapshot, signal)));
}
