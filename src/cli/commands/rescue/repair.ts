/**
 * `repair`: shows how to repair the directory of a stopped scribe or an embedded log. Files change only with `--apply`.
 *
 * A damaged segment header is restored from its second copy, which loses nothing. All other repairs give entries up
 * (storage/repair.ts). So the operator must request one explicitly, with a value that only the plan shows.
 */
import { withCutMark } from '../../../storage/cut-mark.ts';
import { type Cut, type CutPlace, type Repaired, repairFiles } from '../../../storage/journal-tools.ts';
import { DURABLE_LOG_OWNER } from '../../../storage/journal-types.ts';
import { describeRange } from '../../../storage/log-reader.ts';
import { type EntryRepair, planRepair, type RepairPlan, repairDirectory } from '../../../storage/repair.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, cutPlace, directoryPath, integer, type Settings, toggle } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { formatTable, note, print, printJson, stepProgress, withProgress } from '../../output.ts';
import { describeVerdict, failureToJson } from '../watch/inspect.ts';

const options = {
  dir: directoryPath({ description: 'Directory of a stopped scribe or of a DurableLog; no process may have it open.' }),
  apply: toggle({ description: 'Carry out the listed repairs; without this flag nothing is changed.' }),
  cut: cutPlace({
    description: 'Truncate the log at this place. It must be the place that `repair` lists, along with what is lost.',
  }),
  markLost: integer({
    description:
      'Mark the damaged entries of a DurableLog as lost, and keep the rest. Give their count, as `repair` lists it.',
    minimum: 1,
    maximum: Number.MAX_SAFE_INTEGER,
  }),
  truncate: integer({
    description:
      'Remove the entries of a DurableLog from the first damaged one on. Give their count, as `repair` lists it.',
    minimum: 1,
    maximum: Number.MAX_SAFE_INTEGER,
  }),
  copyTo: directoryPath({
    description: 'Where --mark-lost and --truncate first copy the whole log. Default: a new folder in its directory.',
  }),
  json,
};

const FLAGS = { markLost: '--mark-lost', truncate: '--truncate' } as const;
/** At most this many ranges of entries are listed for a choice. `--json` has them all. */
const MAX_RANGES = 10;

const countOf = ({ loses }: EntryRepair): number => loses.reduce((sum, { from, to }) => sum + to - from + 1, 0);

function describeChoice(choice: EntryRepair): [string, string][] {
  const { kind, loses } = choice;
  const more = loses.length > MAX_RANGES ? `, and ${loses.length - MAX_RANGES} more ranges` : '';
  const effect =
    kind === 'markLost'
      ? 'keep all other entries; readers need `onLost` to pass the gap'
      : 'leave no gap, as `truncateSuffix` does';
  return [
    ['choice', `${FLAGS[kind]} ${countOf(choice)} --apply, to ${effect}`],
    ['', `loses ${loses.slice(0, MAX_RANGES).map(describeRange).join(', ')}${more}`],
  ];
}

/** Formats the place of a cut as `--cut` takes it. */
const nameOf = ({ segment, offset }: CutPlace): string => `${segment}:${offset}`;

function toPlace(given: string): CutPlace {
  const split = given.lastIndexOf(':');
  return { segment: given.slice(0, split), offset: Number(given.slice(split + 1)) };
}

/** Describes what a cut would remove from the journal, as far as that part can still be read. */
function describeLoss({ loses }: Cut): string {
  if (loses.segments.length === 0) return 'only data that is already missing from this directory';
  const batches = loses.batches.map(({ sublog, from, to, inSnapshot }) =>
    inSnapshot ? `a snapshot of sublog ${sublog}` : `entries ${from} to ${to} of sublog ${sublog}`,
  );
  const found = [
    ...batches,
    ...loses.values.map((sublog) => `a value of sublog ${sublog}`),
    ...loses.cuts.map((sublog) => `a truncation of the tail of sublog ${sublog}`),
    ...(loses.votes ? ['a term or vote'] : []),
  ];
  const read = found.length === 0 ? 'none of these bytes can be read' : `the readable part holds ${found.join(', ')}`;
  return `${loses.bytes} bytes in ${loses.segments.join(', ')}; ${read}`;
}

/**
 * Returns the advice for the operator. An embedded log (`DurableLog`) is the only copy of its data, whereas a scribe
 * can get its entries from the other scribes.
 */
function advise(plan: RepairPlan): string {
  const isOnlyCopy = plan.identity?.scribeId === DURABLE_LOG_OWNER;
  if (plan.verdict !== 'refused') {
    if (plan.damage.length > 0 && isOnlyCopy)
      return 'restore a backup, or give up the damaged entries; the log is copied first';
    if (plan.damage.length > 0)
      return 'the directory opens; start the scribe, so that it can fetch the damaged batches from other scribes';
    return plan.headers.length > 0
      ? 'the directory opens; restore its damaged segment header with --apply'
      : 'nothing: the directory opens as it is';
  }
  if (isOnlyCopy)
    return `restore a backup${plan.cut === null ? '' : ', or use --cut, which may undo acknowledged writes'}`;
  if (plan.cut === null)
    return 'this directory cannot be repaired: use a new directory; the other scribes of the cluster have the entries';
  return 'replace this scribe with a new one if you can: after a cut, only `unsafe-recover` accepts its directory';
}

function printPlan(plan: RepairPlan): void {
  const rows: [string, string][] = [
    ['verdict', describeVerdict(plan)],
    ['to do', advise(plan)],
  ];
  for (const segment of plan.headers) rows.push(['restore', `a header of ${segment}`]);
  for (const choice of [plan.markLost, plan.truncate]) if (choice !== null) rows.push(...describeChoice(choice));
  if (plan.cut !== null) {
    rows.push(['cut', `only on demand: --cut ${nameOf(plan.cut)} --apply`]);
    rows.push(['loses', describeLoss(plan.cut)]);
    for (const { sublog, tail } of plan.cut.keeps) rows.push(['keeps', `sublog ${sublog} through entry ${tail.index}`]);
  }
  print(formatTable(rows));
}

/** True if the directory opens, and has nothing left to repair. */
const opens = (plan: RepairPlan): boolean =>
  plan.verdict !== 'refused' && plan.damage.length === 0 && plan.headers.length === 0;

/** Returns the plan as `--json` prints it, without the list of blocks. */
const planToJson = ({ failure, blocks, ...plan }: RepairPlan): object => ({ ...plan, failure: failureToJson(failure) });

/** Returns the repair that the flags ask for. Throws BAD_OPTION unless the plan offers it, with the same loss. */
function choiceOf(plan: RepairPlan, settings: Settings<typeof options>): CutPlace | EntryRepair | null {
  const { cut } = settings;
  if ([cut, settings.markLost, settings.truncate].filter((given) => given !== undefined).length > 1)
    throw badOption('give only one of --cut, --mark-lost and --truncate');
  for (const kind of ['markLost', 'truncate'] as const) {
    const choice = plan[kind];
    if (settings[kind] === undefined) continue;
    if (choice === null) throw badOption(`${FLAGS[kind]} does not repair this directory; run \`repair\` without it`);
    if (countOf(choice) === settings[kind]) return choice;
    throw badOption(`${FLAGS[kind]} would lose ${countOf(choice)} entries, not ${settings[kind]}; nothing was changed`);
  }
  if (cut === undefined) return null;
  if (plan.cut !== null && nameOf(plan.cut) === nameOf(toPlace(cut))) return toPlace(cut);
  throw badOption(`--cut: ${cut} is not a place where this log can be cut`);
}

async function carryOut(
  dir: string,
  plan: RepairPlan,
  choice: CutPlace | EntryRepair | null,
  copyTo: string | undefined,
): Promise<Repaired> {
  if (choice !== null && 'kind' in choice) {
    const progress = stepProgress();
    return await repairDirectory(dir, choice, {
      ...(copyTo && { copyTo }),
      onProgress: (share) => progress('copying the log', share),
    });
  }
  if (choice === null || plan.identity?.scribeId === DURABLE_LOG_OWNER) return await repairFiles(dir, choice);
  // A cut may remove entries that the scribe has acknowledged, or votes that it has cast. So the scribe must never
  // rejoin its cluster. A mark in its directory prevents it from starting.
  const repaired = await withCutMark(dir, () => repairFiles(dir, choice));
  note('a scribe can no longer start on this directory; `unsafe-recover` makes a cluster from it');
  return repaired;
}

export const repair = defineCommand({
  name: 'repair',
  examples: ['--dir data/a', '--dir data/a --apply', '--dir data/stock --mark-lost 10 --apply'],
  options,
  async run(settings) {
    const { dir, apply, json: asJson } = settings;
    if (dir === undefined) throw badOption('--dir is needed');
    const plan = await withProgress('reading the directory', planRepair(dir));
    const choice = choiceOf(plan, settings);
    if (!apply) {
      if (asJson) printJson(planToJson(plan));
      else printPlan(plan);
      return opens(plan) ? EXIT.done : EXIT.foundWrong;
    }
    const repaired = await carryOut(dir, plan, choice, settings.copyTo);
    const after = await planRepair(dir);
    if (asJson) printJson({ ...planToJson(after), repaired });
    else {
      for (const segment of repaired.headers) print(`restored a header of ${segment}`);
      const saved = choice !== null && 'kind' in choice ? 'the log as it was in' : 'the data that was cut off as';
      for (const name of repaired.setAside) print(`saved ${saved} ${name}`);
      if (choice === null && repaired.headers.length === 0) print('nothing was changed');
      printPlan(after);
    }
    return opens(after) ? EXIT.done : EXIT.foundWrong;
  },
});
