/** Makes snapshots for tests of the operator's tools, and makes a scribe's log begin after a snapshot. */
import { OfflineJournal } from '../../../src/ops/operator/offline/offline-journal.ts';
import { BlockSums, type SnapshotSource } from '../../../src/wire/checked-blocks.ts';
import type { Snapshot } from '../../../src/wire/snapshot.ts';
import { SNAPSHOT } from '../../wire/samples.ts';

export const BLOCKS = ['first', 'second', 'third'].map((text) => Buffer.from(`${text} block`));

export function sourceOf(changed: Partial<Snapshot> = {}, blocks: readonly Uint8Array[] = BLOCKS): SnapshotSource {
  const sums = new BlockSums();
  for (const block of blocks) sums.add(block);
  return {
    snapshot: { ...SNAPSHOT, ...sums.totals, ...changed },
    async *blocks() {
      yield* blocks;
    },
  };
}

export async function allOf({ blocks }: SnapshotSource): Promise<Buffer> {
  const read: Uint8Array[] = [];
  for await (const block of blocks()) read.push(block);
  return Buffer.concat(read);
}

/** Stores a snapshot in the directory of a stopped scribe, and drops the log entries that it covers. */
export const coverStart = (directory: string, source: SnapshotSource): Promise<void> =>
  OfflineJournal.withAll([directory], true, async ([opened]) => opened!.beginWith(source));
