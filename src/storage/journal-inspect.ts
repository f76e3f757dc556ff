/** Inspects a journal directory without changing it, and tells whether the directory can be opened. */
import { addon, type NativeInspection } from '../base/addon/addon.ts';
import type { ScriptoriumError } from '../base/errors.ts';
import { promising, toScriptoriumError } from './journal-errors.ts';
import type {
  DamagedRange,
  InspectedBlock,
  InspectedLog,
  InspectedSegment,
  JournalIdentity,
  RecoveryReport,
} from './journal-types.ts';

/** What a directory holds, and whether it can be opened. */
export interface InspectReport {
  /** Identity of the journal, or null if the directory is not a journal. */
  readonly identity: JournalIdentity | null;
  /** Segment files with a readable header, sorted by segment number. */
  readonly segments: readonly InspectedSegment[];
  /** What each log holds, by number. The list is empty if the directory cannot be opened. */
  readonly logs: readonly InspectedLog[];
  /** The newest valid blocks on disk, oldest first, at most `maxBlocks`. One block holds one group commit. */
  readonly blocks: readonly InspectedBlock[];
  /** What recovery of the journal found. If recovery failed, the report covers only the part before the failure. */
  readonly report: RecoveryReport;
  /** Log entries that the disk cannot read back. The list is empty if the directory cannot be opened. */
  readonly damage: readonly DamagedRange[];
  readonly verdict: 'clean' | 'torn' | 'refused';
  /** The error that prevents opening the directory, with file and offset if known; null if opening is possible. */
  readonly failure: { readonly error: ScriptoriumError; readonly file?: string; readonly offset?: number } | null;
}

/**
 * Inspects the directory of a closed `DurableLog` or a stopped scribe, and lists its newest `maxBlocks` blocks. Writes
 * nothing and takes no lock, so in an open directory, a write in progress looks like damage.
 * @example const { verdict, failure } = await inspectDirectory('./orders');
 * @throws BAD_OPTION. Why the directory cannot be opened is not thrown: it is the report's `failure`.
 */
export function inspectDirectory(directory: string, maxBlocks = 100): Promise<InspectReport> {
  return promising(async () => toReport(await addon().inspect(directory, maxBlocks)));
}

export function toReport({ failure, ...found }: NativeInspection): InspectReport {
  if (failure === null) return { ...found, verdict: found.report.tail, failure: null };
  const { file, offset } = failure;
  const error = toScriptoriumError(failure) as ScriptoriumError;
  const place = file === undefined || offset === undefined ? {} : { file, offset };
  return { ...found, verdict: 'refused', failure: { error, ...place } };
}
