/** Repairs the journal directory of a stopped process. The log is cut off only if the caller asks for the cut. */
import { addon } from '../base/addon/addon.ts';
import type { Cut, CutPlace, Repaired } from '../base/addon/values.ts';
import { promising } from './journal-errors.ts';
import { type InspectReport, toReport } from './journal-inspect.ts';
import { afterLateWrites } from './late-writes.ts';

export type { Cut, CutPlace, Repaired } from '../base/addon/values.ts';

/** What a repair would do to a directory. */
export interface RepairPlan extends InspectReport {
  /** Segment files with a damaged header. Each file has two copies of its header, so a repair uses the good copy. */
  readonly headers: readonly string[];
  /** Where to cut off the log so that the directory can be opened. Null if a cut is not needed or would not help. */
  readonly cut: Cut | null;
}

/**
 * Plans the repair of a damaged directory, and reports which data the repair would lose. Writes nothing.
 * @example const { cut } = await planRepair('./orders');
 * @throws BAD_OPTION, NOT_FORMATTED. Damage is not thrown: it is the plan's `failure`.
 */
export function planRepair(directory: string): Promise<RepairPlan> {
  return promising(async () => {
    const { headers, cut, ...found } = await addon().planRepair(directory);
    return { ...toReport(found), headers, cut };
  });
}

/**
 * Restores damaged segment headers. If `cut` is not null, also removes the log data after it, which may include
 * acknowledged entries and votes: see `loses` in the plan first. The removed data is kept in files named
 * `….log.corrupt`.
 * @example const { setAside } = await repairDirectory('./orders', (await planRepair('./orders')).cut);
 * @throws BAD_OPTION, NOT_FORMATTED, LOCKED, READ_ONLY, IO_ERROR.
 */
export function repairDirectory(directory: string, cut: CutPlace | null): Promise<Repaired> {
  return promising(() => afterLateWrites(() => addon().repair(directory, cut)));
}
