/**
 * `repair`: shows how to repair the directory of a stopped scribe or an embedded log. Files change only with `--apply`.
 *
 * There are two repairs. A damaged segment header is restored from its second copy, which loses nothing. A cut ends the
 * journal before a damaged place, and loses everything after that place; the operator must name the cut with `--cut`.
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
  dir: directoryPath({ description: "A scribe's directory that no process has open." }),
  apply: toggle({ description: 'Carry out the listed repairs; without this flag nothing is changed.' }),
  cut: cutPlace({
    description:
      'Cut the log off at this place, which must be the place that `repair` lists together with what would be lost.',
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
    ...loses.cuts.map((sublog) => `a cut of the tail of sublog ${sublog}`),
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
      return 'the directory opens; the damaged batches can only be fetched from other scribes, while this scribe runs';
    return plan.headers.length > 0
      ? 'the directory opens; a header can be restored'
      : 'nothing: the directory opens as it is';
  }
  if (isOnlyCopy)
    return `restore a backup${plan.cut === null ? '' : ', or cut: that undoes writes that may have been acknowledged'}`;
  if (plan.cut === null)
    return 'this directory cannot be repaired: use a new directory; the other scribes of the cluster have the entries';
  return (
    'a scribe of a cluster is better replaced by a new one: ' + 'after a cut, only `unsafe-recover` takes its directory'
  );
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
    // After a cut, a scribe may lack entries that it has acknowledged. A mark in its directory keeps it from starting
    // again.
    const cutsScribe = place !== null && plan.identity?.scribeId !== DURABLE_LOG_OWNER;
    const repaired = await (cutsScribe ? withCutMark(dir, carryOut) : carryOut());
    if (cutsScribe) note('no scribe starts on this directory any more; `unsafe-recover` makes a new cluster from it');
    const after = await planRepair(dir);
    if (asJson) printJson({ ...planToJson(after), repaired });
    else {
      for (const segment of repaired.headers) print(`restored a header of ${segment}`);
      for (const name of repaired.setAside) print(`set aside what was cut off in ${name}`);
      printPlan(after);
    }
    return opens(after) ? EXIT.done : EXIT.foundWrong;
  },
});
