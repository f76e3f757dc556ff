/** Carries out retention. It deletes nothing in favour of a snapshot that it has not just read to its end. */
import { isScriptoriumError } from '../../base/errors.ts';
import type { Archive } from './archive.ts';
import type { SnapshotName } from './format/names.ts';
import { type Base, DAY_MILLIS, planRetention, possibleBases } from './plan/retention.ts';
import type { Listing } from './plan/spans.ts';

export interface PruneOptions {
  /** Every time within so many days before `nowMillis` stays restorable. */
  readonly days: number;
  /** Milliseconds since 1970. */
  readonly nowMillis: number;
  readonly signal?: AbortSignal | undefined;
}

export interface Pruned {
  readonly deletedObjects: number;
  /** What is wrong with each snapshot that could have replaced older objects, and therefore has not. */
  readonly damage: readonly string[];
}

/** May run beside writers and another `prune`, and may be stopped at any time. Rejects like the methods of `Archive`. */
export async function prune(archive: Archive, { days, nowMillis, signal }: PruneOptions): Promise<Pruned> {
  const sinceMillis = nowMillis - days * DAY_MILLIS;
  const { snapshots } = await archive.list({ untilIndex: 0, signal });
  const candidates = possibleBases(snapshots, sinceMillis);
  const listing = await archive.list({ untilIndex: candidates[0]?.index ?? 0, signal });
  const damage: string[] = [];
  let steps = planRetention(listing, null, nowMillis);
  for (const name of candidates) {
    try {
      const { base, check } = await openBase(archive, listing, name, signal);
      const planned = planRetention(listing, base, nowMillis);
      if (planned.flat().length > steps.flat().length) await check();
      steps = planned;
      break;
    } catch (error) {
      if (!isScriptoriumError(error) || (error.code !== 'CORRUPT' && error.code !== 'RANGE_GONE')) throw error;
      damage.push(error.message);
    }
  }
  for (const keys of steps) await archive.delete(keys, signal);
  return { deletedObjects: steps.flat().length, damage };
}

async function openBase(archive: Archive, listing: Listing, name: SnapshotName, signal?: AbortSignal) {
  const { packs, blocks } = await archive.getSnapshot(name, signal);
  const base: Base = { name, packs };
  const check = async (): Promise<void> => {
    for await (const _ of blocks());
    // Fetching a pack that is not listed rejects with the error that names it.
    for (const id of packs.live) if (!listing.packs.has(id)) await archive.getPack(id, signal);
  };
  return { base, check };
}
