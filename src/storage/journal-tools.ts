/**
 * Tools that inspect a journal, repair the files of a stopped process, and measure the speed of a disk. A repair removes
 * log data only if the caller explicitly passes a "cut": the position at which to cut off the journal. repair.ts adds
 * the repairs of a `DurableLog` that opens, but has damaged entries.
 */

import { addon, type NativeDiskProbe, type NativeInspection } from '../base/addon/addon.ts';
import type { Cut, CutPlace, Repaired } from '../base/addon/values.ts';
import type { ScriptoriumError } from '../base/errors.ts';
import { toScriptoriumError, translateErrorsAsync } from './journal-errors.ts';
import type {
  DamagedRange,
  InspectedBlock,
  InspectedLog,
  InspectedSegment,
  JournalIdentity,
  RecoveryReport,
} from './journal-types.ts';
import { afterLateWrites } from './late-writes.ts';
import { asUserSees, hiddenStateOf, isHidden, snapshotSublog, visibleLogs } from './log-snapshots.ts';
import { makeScratchDirectory } from './scratch-directory.ts';

/** What a directory holds, and whether it can be opened. */
export interface InspectReport {
  /** Identity of the journal, or null if the directory is not a journal. */
  readonly identity: JournalIdentity | null;
  /** Segment files with a readable header, sorted by segment number. */
  readonly segments: readonly InspectedSegment[];
  /** What each log holds, sorted by log number. The list is empty if the directory cannot be opened. */
  readonly logs: readonly InspectedLog[];
  /** The newest valid blocks on disk, oldest first, at most `maxBlocks`. One block holds one group commit. */
  readonly blocks: readonly InspectedBlock[];
  /** What recovery of the journal found. If recovery failed, the report covers only the part before the failure. */
  readonly report: RecoveryReport;
  /** Log entries that the disk cannot read back. The list is empty if the directory cannot be opened. */
  readonly damage: readonly DamagedRange[];
  /** Entries of a `DurableLog` that a repair has marked as lost. */
  readonly lost: readonly DamagedRange[];
  /**
   * Whether the structure of the log is sound. Even then, `damage` may list entries that cannot be read.
   * - `clean`: it is.
   * - `torn`: it is, but opening drops unfinished writes, which were never acknowledged.
   * - `refused`: it is not, so the directory cannot be opened. `failure` says why.
   */
  readonly verdict: 'clean' | 'torn' | 'refused';
  /** The error that prevents opening the directory, with file and offset if known; null if opening is possible. */
  readonly failure: { readonly error: ScriptoriumError; readonly file?: string; readonly offset?: number } | null;
}

/**
 * Inspects the directory of a `DurableLog` or a scribe, and lists its newest `maxBlocks` blocks. Writes nothing and
 * takes no lock. Another process may be writing to the directory. The report then covers at least the writes that were
 * acknowledged before this call.
 * @example const { verdict, failure } = await inspectDirectory('./orders');
 * @throws BAD_OPTION; OVERLOADED if a writer replaces segment files faster than they can be read. If the directory
 * cannot be opened, the reason is in the report's `failure` and is not thrown.
 */
export function inspectDirectory(directory: string, maxBlocks = 100): Promise<InspectReport> {
  return translateErrorsAsync(async () => toReport(await addon().inspect(directory, maxBlocks)));
}

const NO_ENTRY = { index: 0, term: 0 };

/**
 * Lists the user's logs. The snapshot of each log is stored in a hidden log (log-snapshots.ts). Hidden logs are not
 * listed; their snapshot's size appears as `snapshotBytes` of the user's log.
 */
function toLogs(logs: NativeInspection['logs']): InspectedLog[] {
  const byNumber = new Map(logs.map((log) => [log.sublog, log]));
  return visibleLogs([...byNumber.keys()]).map((sublog) => {
    const { logStart = NO_ENTRY, tail = NO_ENTRY, bytes = 0 } = byNumber.get(sublog) ?? {};
    const hidden = byNumber.get(snapshotSublog(sublog));
    const snapshot = hidden && hiddenStateOf(hidden).snapshot;
    return { sublog, logStart, tail, bytes, ...(snapshot && { snapshotBytes: snapshot.bytes }) };
  });
}

/** Rewrites a cut so that losses in hidden logs appear as losses in the snapshots of the user's logs. */
function toCut({ keeps, loses, ...place }: Cut): Cut {
  const visible = (sublogs: readonly number[]): number[] => sublogs.filter((sublog) => !isHidden(sublog));
  // A cut can lose a snapshot without losing any batch. The hidden log's value (its metadata) says which snapshot is
  // valid, so losing a write of that value is enough. Report such a loss as the range 0 to 0.
  const unswitched = loses.values
    .filter((sublog) => isHidden(sublog) && !loses.batches.some((range) => range.sublog === sublog))
    .map((sublog) => ({ sublog, from: 0, to: 0 }));
  const batches = [...loses.batches, ...unswitched].map(asUserSees);
  return {
    ...place,
    keeps: keeps.filter(({ sublog }) => !isHidden(sublog)),
    loses: { ...loses, batches, values: visible(loses.values), cuts: visible(loses.cuts) },
  };
}

function toReport({ failure, ...native }: NativeInspection): InspectReport {
  const found = {
    ...native,
    logs: toLogs(native.logs),
    damage: native.damage.map(asUserSees),
    lost: native.lost.map(asUserSees),
  };
  if (failure === null) return { ...found, verdict: found.report.tail, failure: null };
  const { file, offset } = failure;
  const error = toScriptoriumError(failure) as ScriptoriumError;
  // This error is no verdict on the directory: the inspection could not keep up with a writer.
  if (error.code === 'OVERLOADED') throw error;
  const place = file === undefined || offset === undefined ? {} : { file, offset };
  return { ...found, verdict: 'refused', failure: { error, ...place } };
}

export type { Cut, CutPlace, Repaired } from '../base/addon/values.ts';

/** What a repair would do to the files of a directory. */
export interface FileRepairs extends InspectReport {
  /** Segment files in which one of the two copies of the header is damaged. A repair restores it from the other. */
  readonly headers: readonly string[];
  /** Where to cut off the log so that the directory can be opened. Null if a cut is not needed or would not help. */
  readonly cut: Cut | null;
}

/** Plans the repair of a directory's files, and reports which data the repair would lose. Writes nothing. */
export function planFileRepairs(directory: string): Promise<FileRepairs> {
  return translateErrorsAsync(async () => {
    const { headers, cut, ...found } = await addon().planRepair(directory);
    return { ...toReport(found), headers, cut: cut && toCut(cut) };
  });
}

/**
 * Restores damaged segment headers. If `cut` is not null, also removes the data after the cut, even from a scribe's
 * journal. Call it only after an operator has approved the plan.
 */
export function repairFiles(directory: string, cut: CutPlace | null): Promise<Repaired> {
  return translateErrorsAsync(() => afterLateWrites(() => addon().repair(directory, cut)));
}

/** The results of `probeDisk`. Each row is one test, with `inFlight` parallel writes of `bytes` bytes each. */
export type DiskProbe = NativeDiskProbe;

/** The arguments `writes` and `millis` for a quick `probeDisk`: a second or two, or longer on a slow disk. */
export const QUICK_PROBE = [200, 50] as const;

/**
 * Measures durable writes in a temporary directory inside `parent`. Each test makes `writes` writes (10 to 100,000). If
 * `millis` is not 0, a test stops early after about that time. Throws BAD_OPTION, READ_ONLY or NO_SPACE.
 */
export async function probeDisk(parent: string, writes = 500, millis = 0): Promise<DiskProbe> {
  await using directory = await makeScratchDirectory(parent, 'probe-disk');
  return await translateErrorsAsync(() => addon().probeDisk(directory.path, writes, millis));
}
