/**
 * `repair`: shows how to repair the directory of a stopped scribe or an embedded log. Files change only with `--apply`.
 *
 * There are two kinds of repair. A damaged segment header is restored from its second copy, which loses nothing. A
 * "cut" truncates the journal before the damage, and loses everything from there on. So the operator must request a cut
 * explicitly, with `--cut`.
 */
import { withCutMark } from '../../../storage/cut-mark.ts';
import {
  type Cut,
  type CutPlace,
  planRepair,
  type RepairPlan,
  repairAnyDirectory,
} from '../../../storage/journal-tools.ts';
import { DURABLE_LOG_OWNER } from '../../../storage/journal-types.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, cutPlace, directoryPath, toggle } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { formatTable, note, print, printJson } from '../../output.ts';
import { describeVerdict, failureToJson } from '../watch/inspect.ts';

const options = {
  dir: directoryPath({ description: 'Directory of a stopped scribe; no process may have it open.' }),
  apply: toggle({ description: 'Carry out the listed repairs; without this flag nothing is changed.' }),
  cut: cutPlace({
    description: 'Truncate the log at this place. It must be the place that `repair` lists, along with what is lost.',
  }),
  json,
};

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
      return 'the log opens, but its damaged entries cannot be read: drop those entries, or restore a backup';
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

export const repair = defineCommand({
  name: 'repair',
  examples: ['--dir data/a', '--dir data/a --apply'],
  options,
  async run({ dir, apply, cut, json: asJson }) {
    if (dir === undefined) throw badOption('--dir is needed');
    const plan = await planRepair(dir);
    const place = cut === undefined ? null : toPlace(cut);
    if (place !== null && (plan.cut === null || nameOf(plan.cut) !== nameOf(place)))
      throw badOption(`--cut: ${cut} is not a place where this log can be cut`);
    if (!apply) {
      if (asJson) printJson(planToJson(plan));
      else printPlan(plan);
      return opens(plan) ? EXIT.done : EXIT.foundWrong;
    }
    const carryOut = () => repairAnyDirectory(dir, place);
    // A cut may remove entries that the scribe has acknowledged, or votes that it has cast. So the scribe must never
    // rejoin its cluster. A mark in its directory prevents it from starting.
    const cutsScribe = place !== null && plan.identity?.scribeId !== DURABLE_LOG_OWNER;
    const repaired = await (cutsScribe ? withCutMark(dir, carryOut) : carryOut());
    if (cutsScribe) note('a scribe can no longer start on this directory; `unsafe-recover` makes a cluster from it');
    const after = await planRepair(dir);
    if (asJson) printJson({ ...planToJson(after), repaired });
    else {
      for (const segment of repaired.headers) print(`restored a header of ${segment}`);
      for (const name of repaired.setAside) print(`saved the data that was cut off as ${name}`);
      printPlan(after);
    }
    return opens(after) ? EXIT.done : EXIT.foundWrong;
  },
});
