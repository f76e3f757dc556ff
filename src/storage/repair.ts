/**
 * The ways out of a damaged directory. A `DurableLog` has no second copy from which damaged entries could be fetched, so
 * its user must give something up. There are three choices:
 *
 * - `markLost` gives up only the damaged entries. They keep their indexes, and readers are told about them.
 * - `truncate` removes each damaged log's entries from the first damaged one on, so that no log has a gap.
 * - `cut` is for a directory that does not open. It removes all that was written from the damaged block on.
 *
 * A plan states what each choice loses. A repair is refused unless it loses exactly that, and keeps a copy of what it
 * removes.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { ScriptoriumError } from '../base/errors.ts';
import { FUNCTION, optionsCheck, TEXT } from '../base/options.ts';
import { unfinishedFromOf } from '../wire/batch/batch-stage.ts';
import { readBatchHeader } from '../wire/batch/envelope.ts';
import { type BackupOptions, copyJournal } from './backup.ts';
import { codeOf } from './file-errors.ts';
import { Journal } from './journal.ts';
import {
  type CutPlace,
  type FileRepairs,
  type InspectReport,
  inspectDirectory,
  planFileRepairs,
  type Repaired,
  repairFiles,
} from './journal-tools.ts';
import { type DamagedRange, DURABLE_LOG_OWNER } from './journal-types.ts';
import { JournalView } from './journal-view.ts';
import type { EntryRange } from './log-reader.ts';
import { snapshotSublog } from './log-snapshots.ts';
import { TickCommit } from './tick-commit.ts';

/** One way to repair a `DurableLog` that opens, but has damaged entries. Pass it to `repairDirectory`. */
export interface EntryRepair {
  /** The name of this choice in the plan. */
  readonly kind: 'markLost' | 'truncate';
  /** The entries that are given up, in the order of their logs and indexes. */
  readonly loses: readonly EntryRange[];
}

/** What a repair would do to a directory. At most one of `cut`, `markLost` and `truncate` is needed. */
export interface RepairPlan extends FileRepairs {
  /**
   * Gives up the damaged entries, and keeps all others under their indexes. A reader that reaches such an entry throws
   * ENTRIES_LOST, unless it has the option `onLost`. Null unless a `DurableLog` opens and has damaged entries.
   */
  readonly markLost: EntryRepair | null;
  /**
   * Removes the first damaged entry of each log, the earlier entries of the same atomic append, and all later entries.
   * Later appends reuse their indexes. Null like `markLost`, and also if a snapshot is damaged.
   */
  readonly truncate: EntryRepair | null;
}

/** Options of `repairDirectory`, for `markLost` and `truncate`. */
export interface RepairOptions extends BackupOptions {
  /**
   * Where the whole log is copied before it is changed. The directory must be absent or empty.
   * @defaultValue a new folder `before-repair-N` in the log's directory
   */
  readonly copyTo?: string;
}

const checkRepairOptions = optionsCheck<RepairOptions>({ copyTo: TEXT, onProgress: FUNCTION });
const journalLogOf = ({ sublog, inSnapshot }: EntryRange): number => (inSnapshot ? snapshotSublog(sublog) : sublog);

/** Joins adjacent damaged batches, and leaves out their entries that were dropped anyway. */
function damagedEntries({ damage, logs }: InspectReport): EntryRange[] {
  const starts = new Map(logs.map(({ sublog, logStart }) => [sublog, logStart.index]));
  const ranges: EntryRange[] = [];
  for (const { segment, offset, ...range } of damage) {
    const before = ranges.at(-1);
    const isAdjacent =
      before !== undefined && journalLogOf(before) === journalLogOf(range) && before.to + 1 === range.from;
    if (isAdjacent) ranges[ranges.length - 1] = { ...before, to: range.to };
    else
      ranges.push(range.inSnapshot ? range : { ...range, from: Math.max(range.from, starts.get(range.sublog)! + 1) });
  }
  return ranges;
}

/** Returns where the atomic append begins that has the entry `index`, which is the first of its batch. */
async function startOfAppend(view: JournalView, sublog: number, index: number): Promise<number> {
  const { firstIndex } = view.logs.stateOf(sublog);
  for (let before = index - 1; before >= firstIndex; ) {
    const batch = await view.read(sublog, before, 0);
    const header = readBatchHeader(batch, 0);
    if (header.kind !== 'noop') return Math.max(firstIndex, unfinishedFromOf(batch) || index);
    // A placeholder does not say where appends end, so an append that goes on into it may go on behind it.
    before = header.firstIndex - 1;
  }
  return index;
}

/**
 * Returns the entries that `truncate` removes. Half of an atomic append must not remain, or a reader would apply it.
 * Returns null if the damage is in entries that a snapshot covers, because a log must not end before its snapshot.
 */
async function tailsFrom(directory: string, damaged: readonly EntryRange[]): Promise<EntryRange[] | null> {
  const view = await JournalView.open(directory);
  try {
    const tails: EntryRange[] = [];
    for (const { sublog, from } of damaged) {
      if (tails.at(-1)?.sublog === sublog) continue;
      if (from < view.logs.stateOf(sublog).firstIndex) return null;
      tails.push({ sublog, from: await startOfAppend(view, sublog, from), to: view.logs.stateOf(sublog).lastIndex });
    }
    return tails;
  } finally {
    view.close();
  }
}

/**
 * Reads the whole directory, and reports what is damaged and what each way to repair it would lose. Writes nothing.
 * @example const { markLost, truncate, cut } = await planRepair('./orders');
 * @throws BAD_OPTION, NOT_FORMATTED; OVERLOADED as for `inspectDirectory`. Damage is reported in the plan's `failure`
 * and `damage`, and is not thrown.
 */
export async function planRepair(directory: string): Promise<RepairPlan> {
  const found = await planFileRepairs(directory);
  if (found.identity?.scribeId !== DURABLE_LOG_OWNER || found.damage.length === 0)
    return { ...found, markLost: null, truncate: null };
  const damaged = damagedEntries(found);
  const tails = damaged.some(({ inSnapshot }) => inSnapshot) ? null : await tailsFrom(directory, damaged);
  return {
    ...found,
    markLost: { kind: 'markLost', loses: damaged },
    truncate: tails && { kind: 'truncate', loses: tails },
  };
}

/**
 * Restores damaged segment headers, which loses nothing. With a `choice` from the result of `planRepair`, also gives up
 * what its `loses` lists, which may be acknowledged entries. No process may have the directory open.
 *
 * The result's `setAside` names the copy. For `markLost` and `truncate`, that is a whole log, which you can open. For
 * `cut`, it is the segment files, under names that end in `.log.corrupt`.
 * @example const { setAside } = await repairDirectory('./orders', (await planRepair('./orders')).markLost);
 * @throws BAD_OPTION, also if the choice no longer fits the directory; NOT_FORMATTED, LOCKED, NOT_EMPTY, NO_SPACE,
 * READ_ONLY, IO_ERROR; WRONG_IDENTITY for a choice in the directory of a scribe; CORRUPT if `choice` is null, and the
 * `DurableLog` stays damaged.
 */
export async function repairDirectory(
  directory: string,
  choice: CutPlace | EntryRepair | null,
  options: RepairOptions = {},
): Promise<Repaired> {
  checkRepairOptions(options);
  if (typeof choice === 'object' && choice !== null && 'kind' in choice) {
    const { headers } = await repairFiles(directory, null);
    return { headers, setAside: [await repairEntries(directory, choice, options)] };
  }
  if (choice === null) {
    const repaired = await repairFiles(directory, null);
    const { identity, failure, damage } = await inspectDirectory(directory, 1);
    if (identity?.scribeId !== DURABLE_LOG_OWNER || (failure === null && damage.length === 0)) return repaired;
    const remedy = 'pass a choice that `planRepair` offers for it, or restore a backup';
    throw new ScriptoriumError('CORRUPT', `${directory} is still damaged, because the choice was null; ${remedy}`);
  }
  const owner = (await inspectDirectory(directory, 1)).identity?.scribeId;
  if (owner === undefined || owner === DURABLE_LOG_OWNER) return await repairFiles(directory, choice);
  throw new ScriptoriumError(
    'WRONG_IDENTITY',
    `${directory} belongs to scribe ${owner}, which must not vote after losing entries; nothing was cut. ` +
      'If the other scribes serve without it, replace its disk. Otherwise run `scriptorium repair`',
  );
}

function unusedFolderIn(directory: string): string {
  for (let number = 1; ; number++) {
    const path = join(directory, `before-repair-${number}`);
    if (!existsSync(join(path, 'IDENTITY'))) return path;
  }
}

/** Carries out `choice`, and resolves with the path of the copy. A crash leaves some of the damage unrepaired. */
async function repairEntries(directory: string, choice: EntryRepair, options: RepairOptions): Promise<string> {
  const commit = new TickCommit(() => journal, Number.POSITIVE_INFINITY);
  // The journal is opened first, because its lock keeps the directory as the plan finds it.
  await using journal: Journal = await Journal.open({
    directory,
    identity: { scribeId: DURABLE_LOG_OWNER },
    allowBuffered: true,
    scrubBytesPerSecond: 0,
    onDurable: (writeSequence) => commit.durable(writeSequence),
    onBlockedOnSpace: (shortage) => commit.rejectBlocked(shortage),
    onFailure: (error) => commit.fail(error),
  });
  journal.holdSegments(true);
  const plan = await planRepair(directory);
  if (!isDeepStrictEqual(plan[choice.kind], choice))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `${directory} is not as this choice was planned for; nothing was given up, so plan again`,
    );
  const { copyTo = unusedFolderIn(directory), onProgress } = options;
  const copy = await copyJournal(directory, copyTo, { ...(onProgress && { onProgress }) });
  if (!isDeepStrictEqual(damagedEntries(copy), plan.markLost?.loses))
    throw new ScriptoriumError(
      'IO_ERROR',
      `the copy in ${copyTo} has other damage than ${directory}; nothing was given up, so check both disks`,
    );
  if (choice.kind === 'truncate')
    for (const { sublog, from } of choice.loses) await commit.apply([{ sublog, truncateFrom: from }]);
  else for (const batch of plan.damage) await commit.whenDurable(await markLost(journal, batch));
  return copyTo;
}

/** The journal marks a batch as lost only after it has seen the damage itself. */
async function markLost(journal: Journal, batch: DamagedRange): Promise<number> {
  const sublog = journalLogOf(batch);
  await journal.read(sublog, batch.to, 0).catch((error: unknown) => {
    if (codeOf(error) !== 'CORRUPT') throw error;
  });
  return journal.markLost(sublog, batch.from);
}
